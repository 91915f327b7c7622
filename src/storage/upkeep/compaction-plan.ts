/**
 * Decides which segments to rewrite next. Pure.
 *
 * A "forgotten" entry is a tombstone or expired value that garbage collection has removed from the index. A "drop" is a log entry that
 * removes a key from this store only, such as a delivered hint. A "sequence" is a log sequence number: the count of entries appended before
 * a given point.
 *
 * A run of adjacent segments becomes one file, which keeps the log order. A rewrite is worthwhile if less than half of the run
 * would be kept, so that it frees more than it writes, or if it joins many small segments, such as restarts leave. The best run
 * frees the most bytes and copies few.
 *
 * Compaction waits until dead bytes fill a few segments (like Bitcask's merge triggers). Where clients
 * overwrite the same keys again and again, live data soon dies and need never be copied.
 *
 * Forgotten entries must stay in the log while an older segment may hold the versions that they superseded. Once they take a tenth of the
 * log, segments are rewritten, oldest first, until these entries can be removed.
 */

import { storageLimits } from '../storage-limits.ts';

export interface CompactionCandidate {
  /** Length of the file. */
  readonly bytes: number;
  readonly liveBytes: number;
  readonly dropBytes: number;
  /** Bytes of forgotten entries. */
  readonly collectedBytes: number;
  /** No entry of this segment was superseded by an entry before this sequence. */
  readonly cleanSequence: number;
  /** Sequence at the start of the next segment. */
  readonly endSequence: number;
  /** Whether it may hold hints. */
  readonly mayHoldHints: boolean;
  /** Whether a compaction wrote it, and the files that it replaced await a checkpoint. */
  readonly isPending: boolean;
  /** Whether the segment is finished and intact, and its successor is known. */
  readonly isEligible: boolean;
}

/** Positions of the first and last segment of a run. */
export interface CompactionRun {
  readonly from: number;
  readonly to: number;
  /** Whether drops must stay, because an older segment may hold the entries that they removed. */
  readonly keepsDrops: boolean;
  /** Forgotten entries before this sequence may be removed: no older segment holds the versions that they superseded. */
  readonly cleanSequence: number;
}

export interface CompactionLimits {
  readonly segmentBytesMax: number;
  /** While all segments together have fewer dead bytes than this, none is rewritten to free them. */
  readonly deadBytesMin: number;
  /** Whether so many replaced files await a checkpoint that no segment is rewritten only for forgotten entries. */
  readonly isShortOfSpace?: boolean;
}

/** A run is rewritten if less than this share of it would be kept. The second value is for a full disk. */
const keptShareMax = 0.5;
const keptShareOfFullMax = 63 / 64;
/** The fixed overhead of an output file. If it were not counted, an empty output would be rewritten again and again. */
const overheadBytes = 128;
/**
 * Prefers runs that free this many times more than they keep. The latest segment holds nearly all live versions of frequently
 * written keys, and these will soon be dead too. Other runs follow when no preferred run is left.
 */
const keptWeight = 4;
/** A segment that keeps more than this share is not joined to a sparse run. */
const keptShareOfOneMax = 0.75;
/** Forgotten entries may take this share of the log before older segments are rewritten for them. */
const collectedShareMax = 0.1;
/** This many adjacent segments are joined if together they fill less than half of a segment. */
const smallSegmentsMin = 8;

/** Picks the run to compact from all segments in log order; undefined if none is worthwhile. */
export function planCompaction(
  segments: readonly CompactionCandidate[],
  { segmentBytesMax, deadBytesMin, isShortOfSpace = false }: CompactionLimits,
): CompactionRun | undefined {
  const isDueForDeadBytes = deadBytes(segments) >= deadBytesMin;
  // Runs that copy much and free little come last. If `deadBytesMin` is 0, only the freed bytes count.
  const weights = deadBytesMin > 0 ? [keptWeight, 0] : [0];
  const runs = weights.map((weight) => sparsestRun(segments, { segmentBytesMax, weight, keptShareMax }));
  return (
    (isDueForDeadBytes ? runs.find((run) => run !== undefined) : undefined) ??
    smallRun(segments, segmentBytesMax / 2) ??
    (isShortOfSpace ? undefined : collectingRun(segments))
  );
}

/** Picks the run that frees the most on a full disk. Its result must fit into the reserved space. */
export function planForRoom(
  segments: readonly CompactionCandidate[],
  roomBytes: number,
): CompactionRun | undefined {
  const limits = { segmentBytesMax: roomBytes, keptShareMax: keptShareOfFullMax };
  // A longer run copies more before it frees anything.
  return (
    sparsestRun(segments, { ...limits, weight: keptWeight }) ??
    sparsestRun(segments, { ...limits, weight: 0 })
  );
}

/**
 * The share of the event loop's time for compaction. It is small while compaction keeps up, and reaches its maximum when the log
 * has three times the usual dead bytes. The usual amount is `deadBytesMin` plus the number of live bytes, because half-live
 * segments are not compacted.
 */
export function compactionShare(
  segments: readonly CompactionCandidate[],
  { deadBytesMin }: Pick<CompactionLimits, 'deadBytesMin'>,
): number {
  const { maintenanceShare: least, maintenanceShareMax: most } = storageLimits;
  let usualBytes = Math.max(1, deadBytesMin);
  for (const { liveBytes } of segments) usualBytes += liveBytes;
  const behind = (deadBytes(segments) / usualBytes - 1.5) / 1.5;
  return Math.min(most, Math.max(least, least + behind * (most - least)));
}

/** The run with the greatest gain: freed bytes minus `weight` times the kept ones. */
function sparsestRun(
  segments: readonly CompactionCandidate[],
  limits: { readonly segmentBytesMax: number; readonly weight: number; readonly keptShareMax: number },
): CompactionRun | undefined {
  const { segmentBytesMax, weight } = limits;
  const keptOfOneMax = Math.max(keptShareOfOneMax, limits.keptShareMax);
  let best: CompactionRun | undefined;
  let bestGain = 0;
  let keepsDrops = false;
  let cleanSequence = Number.MAX_SAFE_INTEGER;
  for (const from of segments.keys()) {
    const before = segments[from - 1];
    keepsDrops ||= before?.mayHoldHints === true;
    cleanSequence = Math.min(cleanSequence, before?.cleanSequence ?? cleanSequence);
    let bytes = 0;
    let kept = overheadBytes;
    for (let to = from; to < segments.length; to++) {
      const segment = segments[to];
      if (segment?.isEligible !== true) break;
      const keepsCollected = segment.endSequence > cleanSequence;
      const keptOfOne =
        segment.liveBytes +
        (keepsDrops ? segment.dropBytes : 0) +
        (keepsCollected ? segment.collectedBytes : 0);
      bytes += segment.bytes;
      kept += keptOfOne;
      if (keptOfOne > segment.bytes * keptOfOneMax || kept > segmentBytesMax) break;
      const gain = bytes - kept - weight * kept;
      if (kept < bytes * limits.keptShareMax && gain > bestGain) {
        best = { from, to, keepsDrops, cleanSequence };
        bestGain = gain;
      }
    }
  }
  return best;
}

function deadBytes(segments: readonly CompactionCandidate[]): number {
  let dead = 0;
  for (const { bytes, liveBytes, isEligible } of segments) if (isEligible) dead += bytes - liveBytes;
  return dead;
}

function smallRun(segments: readonly CompactionCandidate[], bytesMax: number): CompactionRun | undefined {
  for (const from of segments.keys()) {
    let bytes = 0;
    let to = from;
    while (segments[to]?.isEligible === true && bytes + (segments[to]?.bytes ?? 0) <= bytesMax) {
      bytes += segments[to]?.bytes ?? 0;
      to++;
    }
    if (to - from >= smallSegmentsMin) {
      return runOf(segments, from, to - 1);
    }
  }
  return undefined;
}

/** The oldest segment that keeps forgotten entries on the disk, once these take too much of the log. */
function collectingRun(segments: readonly CompactionCandidate[]): CompactionRun | undefined {
  const fixed = segments.findIndex((segment) => !segment.isEligible);
  const rewritable = fixed < 0 ? segments : segments.slice(0, fixed);
  const collected = rewritable.reduce((sum, segment) => sum + segment.collectedBytes, 0);
  const bytes = segments.reduce((sum, segment) => sum + segment.bytes, 0);
  if (collected <= bytes * collectedShareMax) return undefined;
  const last = rewritable.findLastIndex((segment) => segment.collectedBytes > 0);
  const endSequence = rewritable[last]?.endSequence ?? 0;
  // Entries after this sequence can't be removed before the next checkpoint.
  let cleanSequence = Number.MAX_SAFE_INTEGER;
  for (const [position, segment] of rewritable.slice(0, last + 1).entries()) {
    if (segment.isPending) {
      cleanSequence = Math.min(cleanSequence, segment.cleanSequence);
      continue;
    }
    const frees = segment.collectedBytes > 0 && segment.endSequence <= cleanSequence;
    const isInTheWay = position < last && segment.cleanSequence < endSequence;
    if (isInTheWay || frees) return runOf(segments, position, position);
  }
  return undefined;
}

/** Builds a run, and derives from the earlier segments which drops and forgotten entries it must keep. */
export function runOf(segments: readonly CompactionCandidate[], from: number, to: number): CompactionRun {
  return {
    from,
    to,
    keepsDrops: mayHoldHintsBefore(segments, from),
    cleanSequence: cleanSequenceBefore(segments, from),
  };
}

/** The lowest clean sequence of all segments before a position. */
function cleanSequenceBefore(segments: readonly CompactionCandidate[], position: number): number {
  return segments
    .slice(0, position)
    .reduce((least, segment) => Math.min(least, segment.cleanSequence), Number.MAX_SAFE_INTEGER);
}

function mayHoldHintsBefore(segments: readonly CompactionCandidate[], position: number): boolean {
  return segments.slice(0, position).some((segment) => segment.mayHoldHints);
}
