/**
 * Judges the requests of a trial. A cell is one activity during one sickness. It is bad if:
 *
 * - through a healthy node, a request fails or takes over 2 s, or the median is over 50 ms and over five times the baseline;
 * - for a client that chooses its node, a request that starts 5 s or more after the onset fails or takes over 1 s.
 */

import { computeSpread } from '../../test/support/figures/spread.ts';

export type Activity = `${'healthy' | 'routed' | 'sick'}/${string}`;

export interface Sample {
  readonly activity: Activity;
  /** For `judgeCells`, the time since the onset of the sickness. */
  readonly startMs: number;
  readonly durationMs: number;
  /** An error code and a message, if the request failed. */
  readonly failure?: string;
}

export interface Cell {
  readonly activity: Activity;
  readonly isBad: boolean;
  /** Whether it was still bad in the last 5 s of the sickness. */
  readonly lacksRecovery: boolean;
  readonly requests: number;
  readonly suffered: number;
  /** The codes of the failures. */
  readonly failures: readonly string[];
  readonly baselineMs: number;
  readonly medianMs: number;
  readonly worstMs: number;
}

/** The increments of a counter, by outcome, and what its keys hold in the end. */
export interface Counter {
  readonly name: string;
  readonly acknowledged: number;
  readonly unknown: number;
  /** How often the client sent an increment again. */
  readonly resent: number;
  /** One value for each of the keys that are incremented together. */
  readonly finalValues: readonly number[];
  readonly repeatedReplies: number;
}

/** The time before the onset in which the usual latencies are measured. */
export const baselineMs = 4_000;
const graceMs = 5_000;
const lastPartMs = 5_000;

/** Whether the request failed or took too long. Requests through the sick node may. */
export function violatesLimit(sample: Sample): boolean {
  return !sample.activity.startsWith('sick/') && suffers(sample);
}

/** Returns one cell for each activity, sorted by name. */
export function judgeCells(samples: readonly Sample[], healedMs: number): readonly Cell[] {
  return [...new Set(samples.map(({ activity }) => activity))].sort().map((activity) => {
    const own = samples.filter((sample) => sample.activity === activity);
    return judgeCell(activity, own, healedMs);
  });
}

/** Whether no acknowledged increment was lost, none applied twice, and keys that are incremented together are equal. */
export function isCounterRight({
  acknowledged,
  unknown,
  resent,
  finalValues,
  repeatedReplies,
}: Counter): boolean {
  const [value = NaN] = finalValues;
  const isInRange = value >= acknowledged && value <= acknowledged + unknown + resent;
  return isInRange && repeatedReplies === 0 && finalValues.every((other) => other === value);
}

function judgeCell(activity: Activity, samples: readonly Sample[], healedMs: number): Cell {
  const baseline = samples.filter(
    ({ startMs, durationMs }) => startMs >= -baselineMs && startMs + durationMs < 0,
  );
  const medianMsMax = activity.startsWith('healthy/')
    ? Math.max(50, 5 * computeMedianMs(baseline))
    : Infinity;
  // Requests that are in flight at the onset count too, and so do those after the healing.
  const counted = samples.filter(({ startMs, durationMs }) =>
    activity.startsWith('routed/') ? startMs >= graceMs : startMs + durationMs >= 0,
  );
  const whileSick = counted.filter(({ startMs }) => startMs < healedMs);
  const lastPart = whileSick.filter(({ startMs }) => startMs >= healedMs - lastPartMs);
  const isBad = counted.some(violatesLimit) || computeMedianMs(whileSick) > medianMsMax;
  return {
    activity,
    isBad,
    lacksRecovery: isBad && (lastPart.some(violatesLimit) || computeMedianMs(lastPart) > medianMsMax),
    requests: counted.length,
    suffered: counted.filter(suffers).length,
    failures: [...new Set(counted.flatMap(({ failure }) => failure?.split(' ', 1) ?? []))],
    baselineMs: Math.round(computeMedianMs(baseline)),
    medianMs: Math.round(computeMedianMs(whileSick)),
    worstMs: Math.round(Math.max(0, ...counted.map(({ durationMs }) => durationMs))),
  };
}

function suffers({ activity, durationMs, failure }: Sample): boolean {
  return failure !== undefined || durationMs > (activity.startsWith('routed/') ? 1_000 : 2_000);
}

function computeMedianMs(samples: readonly Sample[]): number {
  return computeSpread(samples.map(({ durationMs }) => durationMs))?.median ?? 0;
}
