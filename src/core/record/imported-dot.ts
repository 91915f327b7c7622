/**
 * Chooses the dot of an imported version, for example one from a backup or an export.
 *
 * The version cannot keep its original dot, since replicas refuse new versions with old timestamps. Instead it gets a timestamp from a few
 * seconds ago. The low 26 bits of that timestamp encode the age of the value. A later import uses this age to decide which value is newer.
 *
 *   actor    the coordinator's writer id, followed by ~
 *   wallMs   the high bits select a block of 1,024 ms; the low 10 bits and the 16-bit counter together hold 2^26 - 1 - age
 *   age      the time from the original write to the end of the block, as a small floating-point number. It is exact up to
 *            an hour, and accurate to 41 ms at one day and to 15 s at one year
 *
 * Within a block, a value that was written later gets a greater dot. A write time in the first hour of 1970 is stored directly, not as an
 * age. Such times occur only in hand-written import files.
 */

import type { Timing } from '../config.ts';
import { compareTimes, nextTime, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import type { Dot } from './dot.ts';

const blockMs = 1_024;
const ageCodeCount = 2 ** 26;
/** The number of mantissa values per exponent in the age encoding. Ages below twice this number are encoded exactly. */
const mantissaCount = 2 ** 21;
/**
 * Write times below this limit are stored directly in the low 26 bits. An encoded age never sets those bits to a value below this limit.
 */
const literalMsMax = 2 ** 22;
/**
 * The suffix that marks an imported version's `actor`. An ordinary `actor` ends in a disk generation, which has only letters and digits.
 */
const importedSuffix = '~';
/**
 * The prefix of the `actor` of a version that directly follows the version it replaces. It sorts before letters and digits, so the version
 * loses to an ordinary write with the same timestamp, and never shares its dot.
 */
const successorPrefix = '-';

/** A write whose timestamp is at most this old may still be in flight. An imported version must not override such a write. */
export function inFlightMsMax({ requestTimeoutMs, clockSkewMsMax }: Timing): number {
  return 2 * requestTimeoutMs + clockSkewMsMax;
}

/** The maximum age of an imported version's timestamp when it arrives at a replica. */
export function importedAgeMsMax(timing: Timing): number {
  return inFlightMsMax(timing) + 2 * blockMs + timing.requestTimeoutMs;
}

/**
 * Returns the dot for an imported version whose original dot is `original`. The result is always greater than `stored`, the dot of the older
 * value that is being replaced. Unless `stored` forces a later time, the result is within the two seconds before `beforeMs`. If the original
 * timestamp is more recent than that, it is kept. If `stored` is more recent than that, the result directly follows `stored`.
 */
export function chooseImportedDot(
  original: Dot,
  options: { readonly stored: Dot | undefined; readonly beforeMs: number; readonly actor: string },
): Dot {
  const { stored, beforeMs, actor } = options;
  const time = originalWriteTime(original);
  const { wallMs, counter } = time;
  const blockStartMs = blockStart(Math.max(beforeMs - blockMs, stored?.wallMs ?? 0));
  if (wallMs >= blockStartMs && (stored === undefined || compareTimes(time, stored) > 0)) {
    return { wallMs, counter, actor };
  }
  const encoded = encodeInBlock(blockStartMs, wallMs);
  // `stored` is recent, so a place in its block could be later than writes that follow this one, or even lie in the future.
  if (stored !== undefined && !isImported(stored) && encoded.wallMs > beforeMs)
    return { ...nextTime(stored), actor: successorPrefix + actor };
  const isGreater = stored === undefined || compareTimes(encoded, stored) > 0;
  return { ...(isGreater ? encoded : nextTime(stored)), actor: actor + importedSuffix };
}

/** Compares the original write times of two values, to the precision of their dots. The result is negative if `stored` is earlier. */
export function compareWriteTimes(stored: Dot, original: Dot): number {
  const time = originalWriteTime(original);
  if (!isImported(stored)) return compareTimes(stored, time);
  const blockStartMs = blockStart(stored.wallMs);
  if (time.wallMs >= blockStartMs + blockMs) return -1;
  return compareTimes(stored, encodeInBlock(blockStartMs, time.wallMs));
}

/** The original write time of a value, to the precision of its dot. */
export function originalWriteTime(dot: Dot): HlcTime {
  if (!isImported(dot)) return { wallMs: dot.wallMs, counter: dot.counter };
  const blockStartMs = blockStart(dot.wallMs);
  const bits = (dot.wallMs - blockStartMs) * 2 ** 16 + dot.counter;
  const wallMs = bits < literalMsMax ? bits : blockStartMs + blockMs - decodeAge(ageCodeCount - 1 - bits);
  return { wallMs, counter: 0 };
}

/** Returns `dot` if `written` is its write time, and otherwise a dot with that write time. */
export function withWriteTime(dot: Dot, written: HlcTime): Dot {
  if (compareTimes(originalWriteTime(dot), written) === 0) return dot;
  const actor = isImported(dot) ? dot.actor.slice(0, -importedSuffix.length) : dot.actor;
  return { wallMs: written.wallMs, counter: written.counter, actor };
}

/** Whether an import chose this dot. The version was then stored up to `importedAgeMsMax` after its timestamp. */
export function isBackdated(dot: Dot): boolean {
  return isImported(dot) || dot.actor.startsWith(successorPrefix);
}

function isImported({ actor }: Dot): boolean {
  return actor.endsWith(importedSuffix);
}

function blockStart(wallMs: number): number {
  return wallMs - (wallMs % blockMs);
}

function encodeInBlock(blockStartMs: number, writtenMs: number): HlcTime {
  const bits =
    writtenMs < literalMsMax ? writtenMs : ageCodeCount - 1 - encodeAge(blockStartMs + blockMs - writtenMs);
  return { wallMs: blockStartMs + Math.floor(bits / 2 ** 16), counter: bits % 2 ** 16 };
}

/** Encodes an age, rounding it up. A greater age never gets a smaller code. */
function encodeAge(ageMs: number): number {
  const exponent = Math.max(0, Math.floor(Math.log2(ageMs / mantissaCount)));
  return exponent * mantissaCount + Math.ceil(ageMs / 2 ** exponent);
}

function decodeAge(code: number): number {
  const exponent = Math.max(0, Math.floor(code / mantissaCount) - 1);
  return (code - exponent * mantissaCount) * 2 ** exponent;
}
