/**
 * Decides which log segments to compact next. Performs no I/O.
 *
 * A "collected" entry is a tombstone or expired value that garbage collection has removed from the index.
 *
 * Compaction rewrites a "run" of adjacent segments into one file, which preserves the log order. A rewrite is worthwhile if it keeps less
 * than half of the run, because it then frees more bytes than it writes. It is also worthwhile if it merges many small segments, such as
 * those left by restarts. The best run frees many bytes and copies few.
 *
 * Compaction waits until there are a few segments' worth of dead bytes (like Bitcask's merge triggers). If clients keep overwriting the
 * same keys, most entries are dead by then and never have to be copied.
 *
 * Collected entries must stay in the log as long as an older segment may hold the versions that they superseded. Once collected entries
 * make up a tenth of the log, segments are rewritten, oldest first, until those entries can be removed.
 */

import { storageLimits } from '../storage-limits.ts';

export interface CompactionCandidate {
  /** Length of the file. */
  readonly bytes: number;
  readonly liveBytes: number;
  /** An estimate of the live bytes that compaction frees by dropping expired values (expired-bytes-estimator.ts). Defaults to 0. */
  readonly expiredBytes?: number;
  readonly dropBytes: number;
  /** Bytes of collected entries. */
  readonly collectedBytes: number;
  /** No log entry before this sequence supersedes a version in this segment. */
  readonly cleanSequence: number;
  /** Sequence at the start of the next segment. */
  readonly endSequence: number;
  /** Whether the segment may hold hints. */
  readonly mayHoldHints: boolean;
  /** Whether the segment is a compaction output whose input files are still on disk, awaiting the next checkpoint. */
  readonly awaitsCheckpoint: boolean;
  /** Whether the segment can be compacted: it is sealed and readable, and its start and end sequences are known. */
  readonly isEligible: boolean;
}

/** A run of segments to compact. `from` and `to` are the positions of its first and last segment in the list. */
export interface CompactionRun {
  readonly from: number;
  readonly to: number;
  /** Whether drops must be kept, because an older segment may hold the entries that they removed. */
  readonly keepsDrops: boolean;
  /** Collected entries before this sequence may be removed, because no older segment holds the versions that they superseded. */
  readonly cleanSequence: number;
}

export interface CompactionLimits {
  readonly segmentBytesMax: number;
  /** Minimum number of dead bytes, over all segments, before compaction starts to reclaim them. */
  readonly deadBytesMin: number;
  /** Whether too many replaced files await deletion. If so, no segment is rewritten just to remove collected entries. */
  readonly isLowOnSpace?: boolean;
}

/** A run is rewritten if less than this fraction of it would be kept. `fullDiskRetainedRatioMax` applies instead when the disk is full. */
const retainedRatioMax = 0.5;
const fullDiskRetainedRatioMax = 63 / 64;
/** The fixed overhead of an output file. It counts as kept bytes, since an empty output would otherwise be compacted endlessly. */
const overheadBytes = 128;
/**
 * A run is preferred if the bytes that it frees exceed this multiple of the bytes that it keeps. This postpones compacting the newest
 * segment, which holds most live versions of frequently written keys. Those versions will soon be dead too.
 */
const retainedWeight = 4;
/** A segment is left out of a mostly dead run if more than this fraction of the segment would be kept. */
const segmentRetainedRatioMax = 0.75;
/** When collected entries exceed this fraction of the log, old segments are rewritten so that those entries can be removed. */
const collectedRatioMax = 0.1;
/** Minimum number of small adjacent segments to merge. Their total size must not exceed half the maximum segment size. */
const smallSegmentsMin = 8;

/** Picks the next run to compact. `segments` must list all segments in log order. Returns undefined if no run is worthwhile. */
export function planCompaction(
  segments: readonly CompactionCandidate[],
  { segmentBytesMax, deadBytesMin, isLowOnSpace = false }: CompactionLimits,
): CompactionRun | undefined {
  const isDueForDeadBytes = sumDeadBytes(segments) >= deadBytesMin;
  // Try the weighted gain first, so that runs that copy much and free little come last. If `deadBytesMin` is 0, rank by freed bytes only.
  const weights = deadBytesMin > 0 ? [retainedWeight, 0] : [0];
  const runs = weights.map((weight) =>
    findSparsestRun(segments, { segmentBytesMax, weight, retainedRatioMax }),
  );
  return (
    (isDueForDeadBytes ? runs.find((run) => run !== undefined) : undefined) ??
    findSmallSegmentRun(segments, segmentBytesMax / 2) ??
    (isLowOnSpace ? undefined : findPurgeRun(segments))
  );
}

/** Picks the run to compact when the disk is full. The output must fit into `availableBytes`, the space reserved for this case. */
export function planForFullDisk(
  segments: readonly CompactionCandidate[],
  availableBytes: number,
): CompactionRun | undefined {
  const limits = { segmentBytesMax: availableBytes, retainedRatioMax: fullDiskRetainedRatioMax };
  const withoutEstimates = segments.map((segment) => ({ ...segment, expiredBytes: 0 }));
  // Prefer runs that copy little, because no space is freed until the copy is complete. A run that relies on the estimate of expired bytes
  // comes last, because its output may turn out not to fit.
  return (
    findSparsestRun(withoutEstimates, { ...limits, weight: retainedWeight }) ??
    findSparsestRun(withoutEstimates, { ...limits, weight: 0 }) ??
    findSparsestRun(segments, { ...limits, weight: 0 })
  );
}

/**
 * The fraction of event loop time that compaction may use. The fraction is small while compaction keeps up, and reaches its maximum when
 * the log has three times the normal amount of dead bytes. The normal amount is `deadBytesMin` plus the number of live bytes, because a
 * segment is not compacted until half of it is dead.
 */
export function compactionTimeFraction(
  segments: readonly CompactionCandidate[],
  { deadBytesMin }: Pick<CompactionLimits, 'deadBytesMin'>,
): number {
  const { maintenanceCpuFraction: fractionMin, maintenanceCpuFractionMax: fractionMax } = storageLimits;
  let normalBytes = Math.max(1, deadBytesMin);
  for (const segment of segments) normalBytes += bytesToCopy(segment);
  const backlog = (sumDeadBytes(segments) / normalBytes - 1.5) / 1.5;
  return Math.min(fractionMax, Math.max(fractionMin, fractionMin + backlog * (fractionMax - fractionMin)));
}

/** Finds the run with the highest gain, defined as freed bytes minus `weight` times kept bytes. */
function findSparsestRun(
  segments: readonly CompactionCandidate[],
  limits: { readonly segmentBytesMax: number; readonly weight: number; readonly retainedRatioMax: number },
): CompactionRun | undefined {
  const { segmentBytesMax, weight } = limits;
  const segmentRatioMax = Math.max(segmentRetainedRatioMax, limits.retainedRatioMax);
  let best: CompactionRun | undefined;
  let bestGain = 0;
  let keepsDrops = false;
  let cleanSequence = Number.MAX_SAFE_INTEGER;
  for (const from of segments.keys()) {
    const previous = segments[from - 1];
    keepsDrops ||= previous?.mayHoldHints === true;
    cleanSequence = Math.min(cleanSequence, previous?.cleanSequence ?? cleanSequence);
    let bytes = 0;
    let retainedBytes = overheadBytes;
    let expiredBytes = 0;
    for (let to = from; to < segments.length; to++) {
      const segment = segments[to];
      if (segment?.isEligible !== true) break;
      const keepsCollected = segment.endSequence > cleanSequence;
      const segmentRetainedBytes =
        bytesToCopy(segment) +
        (keepsDrops ? segment.dropBytes : 0) +
        (keepsCollected ? segment.collectedBytes : 0);
      bytes += segment.bytes;
      retainedBytes += segmentRetainedBytes;
      if (segmentRetainedBytes > segment.bytes * segmentRatioMax || retainedBytes > segmentBytesMax) break;
      // The estimate of expired bytes may be too high, so it must not let several segments exceed the size limit together.
      expiredBytes += segment.liveBytes - bytesToCopy(segment);
      if (to > from && retainedBytes + expiredBytes > segmentBytesMax) break;
      const gain = bytes - retainedBytes - weight * retainedBytes;
      if (retainedBytes < bytes * limits.retainedRatioMax && gain > bestGain) {
        best = { from, to, keepsDrops, cleanSequence };
        bestGain = gain;
      }
    }
  }
  return best;
}

function sumDeadBytes(segments: readonly CompactionCandidate[]): number {
  let total = 0;
  for (const segment of segments) if (segment.isEligible) total += segment.bytes - bytesToCopy(segment);
  return total;
}

/** The live bytes that a compaction of the segment is expected to copy. */
function bytesToCopy({ liveBytes, expiredBytes = 0 }: CompactionCandidate): number {
  return liveBytes - expiredBytes;
}

function findSmallSegmentRun(
  segments: readonly CompactionCandidate[],
  bytesMax: number,
): CompactionRun | undefined {
  for (const from of segments.keys()) {
    let bytes = 0;
    let to = from;
    while (segments[to]?.isEligible === true && bytes + (segments[to]?.bytes ?? 0) <= bytesMax) {
      bytes += segments[to]?.bytes ?? 0;
      to++;
    }
    if (to - from >= smallSegmentsMin) {
      return createCompactionRun(segments, from, to - 1);
    }
  }
  return undefined;
}

/**
 * If collected entries take up too much of the log, picks the oldest segment that must be rewritten so that those entries can be removed.
 */
function findPurgeRun(segments: readonly CompactionCandidate[]): CompactionRun | undefined {
  const firstIneligible = segments.findIndex((segment) => !segment.isEligible);
  const eligibleSegments = firstIneligible < 0 ? segments : segments.slice(0, firstIneligible);
  const collectedBytes = eligibleSegments.reduce((sum, segment) => sum + segment.collectedBytes, 0);
  const bytes = segments.reduce((sum, segment) => sum + segment.bytes, 0);
  if (collectedBytes <= bytes * collectedRatioMax) return undefined;
  const lastIndex = eligibleSegments.findLastIndex((segment) => segment.collectedBytes > 0);
  const endSequence = eligibleSegments[lastIndex]?.endSequence ?? 0;
  // Collected entries after this sequence can't be removed until the next checkpoint.
  let cleanSequence = Number.MAX_SAFE_INTEGER;
  for (const [position, segment] of eligibleSegments.slice(0, lastIndex + 1).entries()) {
    if (segment.awaitsCheckpoint) {
      cleanSequence = Math.min(cleanSequence, segment.cleanSequence);
      continue;
    }
    const freesSpace = segment.collectedBytes > 0 && segment.endSequence <= cleanSequence;
    const blocksPurge = position < lastIndex && segment.cleanSequence < endSequence;
    if (blocksPurge || freesSpace) return createCompactionRun(segments, position, position);
  }
  return undefined;
}

/** Builds a run. The segments before the run determine which drops and collected entries must be kept. */
export function createCompactionRun(
  segments: readonly CompactionCandidate[],
  from: number,
  to: number,
): CompactionRun {
  return {
    from,
    to,
    keepsDrops: mayHoldHintsBefore(segments, from),
    cleanSequence: cleanSequenceBefore(segments, from),
  };
}

/** The lowest `cleanSequence` among the segments before `position`. */
function cleanSequenceBefore(segments: readonly CompactionCandidate[], position: number): number {
  return segments
    .slice(0, position)
    .reduce((lowest, segment) => Math.min(lowest, segment.cleanSequence), Number.MAX_SAFE_INTEGER);
}

function mayHoldHintsBefore(segments: readonly CompactionCandidate[], position: number): boolean {
  return segments.slice(0, position).some((segment) => segment.mayHoldHints);
}
