/** Parses command arguments as options and expiry times, with the error messages of Redis. */

import { wallMsMax } from '../../core/hybrid-logical-clock.ts';
import { ttlStartMs, type TimeBounds } from '../../core/time-bounds.ts';
import { integerOf, wholeNumberOf } from './numbers.ts';
import { CommandError } from './reply.ts';
import { fits64Bits } from '../values/whole-number.ts';

/** The words of a request: the command name, then its arguments. */
export type Words = readonly Buffer[];

/** Client input for an error message: one character per byte, up to the first zero byte, as Redis prints it. */
export function quotedOf(word: Buffer | undefined, bytesMax: number): string {
  return word?.toString('latin1', 0, bytesMax).replace(/\0[^]*/, '') ?? '';
}

export function wrongArguments(name: string): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${name}' command`);
}

/** An option or name in lower case, truncated if it is too long to be valid. */
export function optionOf(word: Buffer | undefined): string {
  return word === undefined ? '' : word.toString('latin1', 0, 64).toLowerCase();
}

export function syntaxError(): CommandError {
  return new CommandError('ERR syntax error');
}

/** The options that set an expiry: relative or absolute, in seconds or milliseconds. */
export type ExpiryOption = 'ex' | 'px' | 'exat' | 'pxat';

export function isExpiryOption(option: string): option is ExpiryOption {
  return option === 'ex' || option === 'px' || option === 'exat' || option === 'pxat';
}

/**
 * The time that an expiry option specifies, in wall-clock milliseconds; it may be in the past. Like Redis, throws `CommandError` if the
 * milliseconds exceed 64 bits. Times are capped at the store's maximum, in the year 10889.
 */
export function instantOf(
  option: ExpiryOption,
  word: Buffer | undefined,
  about: { readonly time: TimeBounds; readonly command: string },
): number {
  const amount = BigInt(wholeNumberOf(word));
  const milliseconds = option === 'ex' || option === 'exat' ? amount * 1_000n : amount;
  // A zero or negative TTL has expired on every clock.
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
