/** Parses command arguments as options and expiry times, using the same error messages as Redis. */

import { wallMsMax } from '../../core/clock/hybrid-logical-clock.ts';
import { ttlStartMs, type TimeBounds } from '../../core/clock/time-bounds.ts';
import { parseInteger, parseInt64 } from '../protocol/numbers.ts';
import { CommandError } from '../protocol/reply.ts';
import { fits64Bits } from '../../values/int64.ts';
import { toBinaryText } from '../../values/text-codec.ts';

const nameBytesMax = 64;

/** A parsed request: the command name, followed by its arguments. */
export type Args = readonly Buffer[];

/** Formats client input for an error message as Redis does: one character per byte, up to the first zero byte. */
export function formatForError(arg: Buffer | undefined, bytesMax: number): string {
  return arg?.toString('latin1', 0, bytesMax).replace(/\0[^]*/, '') ?? '';
}

export function arityError(name: string): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${name}' command`, undefined, 'arity');
}

/** Converts an option or command name to lower case. Input longer than any valid name is truncated. */
export function toKeyword(arg: Buffer | undefined): string {
  return toName(arg).toLowerCase();
}

/** Like `toKeyword`, but keeps the case. */
export function toName(arg: Buffer | undefined): string {
  if (arg === undefined) return '';
  return toBinaryText(arg.length > nameBytesMax ? arg.subarray(0, nameBytesMax) : arg);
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
 * Converts an expiry option and its argument to a wall-clock time in milliseconds, which may be in the past. Like Redis, throws
 * `CommandError` if that time overflows 64 bits. The result is capped at the store's maximum time, in the year 10889.
 */
export function parseExpiryMs(
  option: ExpiryOption,
  arg: Buffer | undefined,
  context: { readonly time: TimeBounds; readonly command: string },
): number {
  const amount = BigInt(parseInt64(arg));
  const milliseconds = option === 'ex' || option === 'exat' ? amount * 1_000n : amount;
  // A zero or negative TTL is not added to the current time, so the key expires immediately, regardless of clock skew.
  const isTtl = (option === 'ex' || option === 'px') && amount > 0n;
  const expiresAtMs = isTtl ? BigInt(ttlStartMs(context.time)) + milliseconds : milliseconds;
  if (![milliseconds, expiresAtMs].every(fits64Bits)) throw invalidExpiryError(context.command);
  return Math.max(-wallMsMax, Math.min(Number(expiresAtMs), wallMsMax));
}

/** Like `parseExpiryMs`, but throws `CommandError` unless the argument is positive. */
export function parsePositiveExpiryMs(
  option: ExpiryOption,
  arg: Buffer | undefined,
  context: { readonly time: TimeBounds; readonly command: string },
): number {
  if (parseInteger(arg) <= 0) throw invalidExpiryError(context.command);
  return parseExpiryMs(option, arg, context);
}

function invalidExpiryError(command: string): CommandError {
  return new CommandError(`ERR invalid expire time in '${command}' command`);
}
