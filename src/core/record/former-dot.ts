/**
 * Chooses the dot (version id: timestamp and writer) of an imported version, for example one from a backup or an export.
 *
 * The version cannot keep its original dot, since replicas refuse new versions with old timestamps. So it gets a timestamp of a few
 * seconds ago, whose last 26 bits encode the age of the value. A later import compares values by this age:
 *
 *   actor    the coordinator's actor, followed by ~
 *   wallMs   begins with a block of 1,024 ms; its last 10 bits and the counter are 2^26 - 1 - age
 *   age      from the first write of the value to the end of the block, as a short floating-point number: exact up to
 *            an hour, to 41 ms after a day and to 15 s after a year
 *
 * Within a block, the dot of a value that was written later is greater. Times of the first hour of
 * 1970 only occur in hand-written files, and are kept unchanged.
 */

import type { Timing } from '../config.ts';
import { compareTimes, type HlcTime } from '../hybrid-logical-clock.ts';
import type { Dot } from './dot.ts';

const blockMs = 1_024;
const ageCodes = 2 ** 26;
/** Half of the ages that are stored without an exponent. */
const mantissas = 2 ** 21;
/** Greater than the code of any age. */
const earlyMs = 2 ** 22;
/** The suffix of an imported version's actor. No node's actor ends with it: a disk generation has only letters and digits. */
const mark = '~';

/** Writes that may still be in flight have timestamps younger than this. An imported version must not replace them. */
export function underWayMs({ requestTimeoutMs, clockSkewMsMax }: Timing): number {
  return 2 * requestTimeoutMs + clockSkewMsMax;
}

/** The maximum age of an imported version's timestamp when it arrives at a replica. */
export function formerMsMax(timing: Timing): number {
  return underWayMs(timing) + 2 * blockMs + timing.requestTimeoutMs;
}

/**
 * The dot for importing a version whose original dot is `written`. The result is greater than `held`, the dot of the older value that
 * it replaces. Subject to that, it lies up to two seconds before `beforeMs`. A value written more recently keeps its timestamp.
 */
export function formerDot(
  written: Dot,
  options: { readonly held: Dot | undefined; readonly beforeMs: number; readonly actor: string },
): Dot {
  const { held, beforeMs, actor } = options;
  const time = writtenTime(written);
  const { wallMs, counter } = time;
  const blockStartMs = blockOf(Math.max(beforeMs - blockMs, held?.wallMs ?? 0));
  if (wallMs >= blockStartMs && (held === undefined || compareTimes(time, held) > 0)) {
    return { wallMs, counter, actor };
  }
  const place = timeInBlock(blockStartMs, wallMs);
  const isGreater = held === undefined || compareTimes(place, held) > 0;
  return { ...(isGreater ? place : successorOf(held)), actor: actor + mark };
}

/** Compares the times at which two values were first written, to the precision of their dots: negative if `held` is earlier. */
export function compareWritten(held: Dot, written: Dot): number {
  const time = writtenTime(written);
  if (!isFormer(held)) return compareTimes(held, time);
  const blockStartMs = blockOf(held.wallMs);
  if (time.wallMs >= blockStartMs + blockMs) return -1;
  return compareTimes(held, timeInBlock(blockStartMs, time.wallMs));
}

/** The time at which a value was first written, to the precision of its dot. */
export function writtenTime(dot: Dot): HlcTime {
  if (!isFormer(dot)) return { wallMs: dot.wallMs, counter: dot.counter };
  const blockStartMs = blockOf(dot.wallMs);
  const bits = (dot.wallMs - blockStartMs) * 2 ** 16 + dot.counter;
  const wallMs = bits < earlyMs ? bits : blockStartMs + blockMs - ageOf(ageCodes - 1 - bits);
  return { wallMs, counter: 0 };
}

function isFormer({ actor }: Dot): boolean {
  return actor.endsWith(mark);
}

function blockOf(wallMs: number): number {
  return wallMs - (wallMs % blockMs);
}

function timeInBlock(blockStartMs: number, writtenMs: number): HlcTime {
  const bits = writtenMs < earlyMs ? writtenMs : ageCodes - 1 - codeOf(blockStartMs + blockMs - writtenMs);
  return { wallMs: blockStartMs + Math.floor(bits / 2 ** 16), counter: bits % 2 ** 16 };
}

function successorOf({ wallMs, counter }: HlcTime): HlcTime {
  return counter < 0xffff ? { wallMs, counter: counter + 1 } : { wallMs: wallMs + 1, counter: 0 };
}

/** Codes grow with the age, which is rounded up. */
function codeOf(ageMs: number): number {
  const exponent = Math.max(0, Math.floor(Math.log2(ageMs / mantissas)));
  return exponent * mantissas + Math.ceil(ageMs / 2 ** exponent);
}

function ageOf(code: number): number {
  const exponent = Math.max(0, Math.floor(code / mantissas) - 1);
  return (code - exponent * mantissas) * 2 ** exponent;
}
