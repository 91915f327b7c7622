/** Reads the words of a command as options and times, with the errors of Redis. */

import { wallMsMax } from '../../core/hybrid-logical-clock.ts';
import { ttlStartMs, type TimeBounds } from '../../core/time-bounds.ts';
import { integerOf, wholeNumberOf } from './numbers.ts';
import { CommandError } from './reply.ts';
import { fits64Bits } from '../values/whole-number.ts';

/** The words of a command, its name first. */
export type Words = readonly Buffer[];

/**
 * A client's bytes as an error repeats them: one character a byte, up to the
 * first zero, as Redis prints them.
 */
export function quotedOf(word: Buffer | undefined, bytesMax: number): string {
  return word?.toString('latin1', 0, bytesMax).replace(/\0[^]*/, '') ?? '';
}

export function wrongArguments(name: string): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${name}' command`);
}

/** An option or name in lower case; one too long to be valid is cut. */
export function optionOf(word: Buffer | undefined): string {
  return word === undefined ? '' : word.toString('latin1', 0, 64).toLowerCase();
}

export function syntaxError(): CommandError {
  return new CommandError('ERR syntax error');
}

/** The units and reference points of the options that set an expiry. */
export type ExpiryOption = 'ex' | 'px' | 'exat' | 'pxat';

export function isExpiryOption(option: string): option is ExpiryOption {
  return option === 'ex' || option === 'px' || option === 'exat' || option === 'pxat';
}

/**
 * The instant that an expiry option names, in wall milliseconds; it may be in the past. Throws
 * `CommandError` where Redis does: when the milliseconds exceed 64 bits. Instants beyond the store's
 * latest, in the year 10889, are set to that one.
 */
export function instantOf(
  option: ExpiryOption,
  word: Buffer | undefined,
  about: { readonly time: TimeBounds; readonly command: string },
): number {
  const amount = BigInt(wholeNumberOf(word));
  const milliseconds = option === 'ex' || option === 'exat' ? amount * 1_000n : amount;
  // A TTL that is not positive has passed on every clock.
  const isTtl = (option === 'ex' || option === 'px') && amount > 0n;
  const instantMs = isTtl ? BigInt(ttlStartMs(about.time)) + milliseconds : milliseconds;
  if (![milliseconds, instantMs].every(fits64Bits)) throw invalidExpiry(about.command);
  return Math.max(-wallMsMax, Math.min(Number(instantMs), wallMsMax));
}

/** `instantOf` for commands that accept only a positive amount. */
export function expiryOf(
  option: ExpiryOption,
  word: Buffer | undefined,
  about: { readonly time: TimeBounds; readonly command: string },
): number {
  if (integerOf(word) <= 0) throw invalidExpiry(about.command);
  return instantOf(option, word, about);
}

function invalidExpiry(command: string): CommandError {
  return new CommandError(`ERR invalid expire time in '${command}' command`);
}
