/**
 * A histogram of a cache's bytes by age (time since last use), from which the eviction age is chosen. Pure.
 *
 * Buckets (`steps`) are logarithmic, 256 per doubling. A day after a cache was filled within minutes, nearly all of its bytes lie
 * in one bucket, and would be evicted together. So a second pass splits each full bucket into 256 parts.
 */

/** The bytes from one age up to the age of the next piece. */
export type AgePiece = readonly [ageMs: number, bytes: number];

const stepBits = 8;
const steps = 2 ** stepBits;
/** Enough buckets for ages of 2^48 milliseconds, the range of timestamps. */
const stepsMax = steps * (48 - stepBits + 1);
/** A bucket with more than this share of all bytes is full, and is split in the second pass. */
const shareMax = 1 / 128;
/** Each piece but the last has at least this share of all bytes. */
const shareMin = 1 / 512;

export class AgeBytes {
  readonly #bytes = new Float64Array(stepsMax);
  /** The first and the last non-empty bucket. */
  #first = stepsMax;
  #last = -1;
  #total = 0;
  /** The parts of full buckets. */
  readonly #parts = new Map<number, Float64Array>();

  /** A negative age, caused by clock skew, counts as 0. */
  add(ageMs: number, bytes: number): void {
    const step = stepOf(ageMs);
    this.#bytes[step] = (this.#bytes[step] ?? 0) + bytes;
    this.#total += bytes;
    if (step < this.#first) this.#first = step;
    if (step > this.#last) this.#last = step;
  }

  /** Whether some buckets are full. If so, the caller makes a second pass with `addPart`. */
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
    // Parts begin at whole milliseconds.
    const part = Math.floor(((Math.floor(ageMs) - startOf(step)) / widthOf(step)) * steps);
    parts[part] = (parts[part] ?? 0) + bytes;
  }

  /** All counted bytes, the youngest first. */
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

/** The pieces of several nodes in one list. */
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
  // Bitwise operators work on 32 bits.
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
