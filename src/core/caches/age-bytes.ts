/**
 * A histogram of a cache's bytes by age (time since last use), used to choose the age at which keys are evicted.
 *
 * Buckets (`steps`) are logarithmic, with 256 per doubling of age, so they get wider as ages grow. Suppose that a cache is filled in a few
 * minutes. A day later, nearly all its bytes are in one bucket and would be evicted together. To prevent this, a second pass splits each
 * overfull bucket into 256 sub-buckets (`parts`).
 */

/** One bar of the histogram: the bytes whose age is at least `ageMs` and below the `ageMs` of the next piece. */
export type AgePiece = readonly [ageMs: number, bytes: number];

const stepBits = 8;
const steps = 2 ** stepBits;
/** Enough buckets for ages of 2^48 milliseconds, the range of timestamps. */
const stepsMax = steps * (48 - stepBits + 1);
/** A bucket with more than this fraction of all bytes is overfull, and is split in the second pass. */
const shareMax = 1 / 128;
/** Adjacent buckets are merged until each `AgePiece` except the last has at least this fraction of all bytes. */
const shareMin = 1 / 512;

export class AgeBytes {
  readonly #bytes = new Float64Array(stepsMax);
  /** The first and the last non-empty bucket. */
  #first = stepsMax;
  #last = -1;
  #total = 0;
  /** The sub-buckets of each overfull bucket. */
  readonly #parts = new Map<number, Float64Array>();

  /** Adds bytes in the first pass. A negative age, caused by clock skew, counts as 0. */
  add(ageMs: number, bytes: number): void {
    const step = stepOf(ageMs);
    this.#bytes[step] = (this.#bytes[step] ?? 0) + bytes;
    this.#total += bytes;
    if (step < this.#first) this.#first = step;
    if (step > this.#last) this.#last = step;
  }

  /**
   * Allocates sub-buckets for the overfull buckets, and returns whether there are any. If so, the caller makes a second pass with
   * `addPart`.
   */
  hasFullSteps(): boolean {
    const most = this.#total * shareMax;
    for (let step = this.#first; step <= this.#last; step++) {
      if ((this.#bytes[step] ?? 0) > most && widthOf(step) > 1)
        this.#parts.set(step, new Float64Array(steps));
    }
    return this.#parts.size > 0;
  }

  addPart(ageMs: number, bytes: number): void {
    const step = stepOf(ageMs);
    const parts = this.#parts.get(step);
    if (parts === undefined) return;
    // Sub-buckets start at whole milliseconds.
    const part = Math.floor(((Math.floor(ageMs) - startOf(step)) / widthOf(step)) * steps);
    parts[part] = (parts[part] ?? 0) + bytes;
  }

  /** Returns the histogram in ascending order of age. */
  pieces(): AgePiece[] {
    const least = this.#total * shareMin;
    const pieces: AgePiece[] = [];
    const add = (ageMs: number, bytes: number): void => {
      const last = pieces.at(-1);
      if (bytes === 0) return;
      if (last !== undefined && last[1] < least) pieces[pieces.length - 1] = [last[0], last[1] + bytes];
      else pieces.push([ageMs, bytes]);
    };
    for (let step = this.#first; step <= this.#last; step++) {
      const bytes = this.#bytes[step] ?? 0;
      if (bytes === 0) continue;
      const parts = this.#parts.get(step);
      if (parts === undefined) add(startOf(step), bytes);
      else for (let part = 0; part < steps; part++) add(partStartOf(step, part), parts[part] ?? 0);
    }
    return pieces;
  }
}

/** Merges the histograms of several nodes. */
export function joinedPieces(all: readonly (readonly AgePiece[])[]): AgePiece[] {
  return all.flat().toSorted(([left], [right]) => left - right);
}

export function bytesOfPieces(pieces: readonly AgePiece[]): number {
  return pieces.reduce((sum, [, bytes]) => sum + bytes, 0);
}

/** The cutoff age: evicting all keys of this age or older leaves at most `bytesMax`. Undefined if all keys fit. */
export function ageToKeep(pieces: readonly AgePiece[], bytesMax: number): number | undefined {
  let kept = 0;
  for (const [ageMs, bytes] of pieces) {
    kept += bytes;
    if (kept > bytesMax) return ageMs;
  }
  return undefined;
}

/** The bucket of an age. Each age up to 255 ms has its own bucket. */
function stepOf(ageMs: number): number {
  if (ageMs < steps) return Math.max(0, Math.floor(ageMs));
  // Scale large ages down, because bitwise operators work on only 32 bits.
  if (ageMs >= 2 ** 31) return stepOf(ageMs / 2 ** 16) + 16 * steps;
  const doublings = 31 - Math.clz32(ageMs) - stepBits;
  return steps * doublings + (ageMs >>> doublings);
}

/** The lowest age in a bucket. */
function startOf(step: number): number {
  return step < steps ? step : (steps + (step % steps)) * widthOf(step);
}

function partStartOf(step: number, part: number): number {
  return Math.ceil(startOf(step) + (part * widthOf(step)) / steps);
}

function widthOf(step: number): number {
  return step < steps ? 1 : 2 ** (Math.floor(step / steps) - 1);
}
