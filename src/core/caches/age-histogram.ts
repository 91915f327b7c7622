/**
 * A histogram of a cache's bytes by age (time since last use), used to choose the age at which keys are evicted.
 *
 * Buckets are logarithmic, with 256 per doubling of age, so they get wider as ages grow. Suppose that a cache is filled in a few
 * minutes. A day later, nearly all its bytes are in one bucket and would be evicted together. To prevent this, a second pass splits each
 * overfull bucket into 256 sub-buckets.
 */

/** One bar of the histogram: the bytes whose age is at least `ageMs` and below the `ageMs` of the next bin. */
export type AgeBin = readonly [ageMs: number, bytes: number];

const bucketBits = 8;
const bucketsPerDoubling = 2 ** bucketBits;
/** Enough buckets for ages of 2^48 milliseconds, the range of timestamps. */
const bucketsMax = bucketsPerDoubling * (48 - bucketBits + 1);
/** A bucket with more than this fraction of all bytes is overfull, and is split in the second pass. */
const bucketFractionMax = 1 / 128;
/** Adjacent buckets are merged until each `AgeBin` except the last has at least this fraction of all bytes. */
const binFractionMin = 1 / 512;

export class AgeHistogram {
  readonly #bucketBytes = new Float64Array(bucketsMax);
  /** The first and the last non-empty bucket. */
  #firstBucket = bucketsMax;
  #lastBucket = -1;
  #totalBytes = 0;
  /** The sub-buckets of each overfull bucket. */
  readonly #subBuckets = new Map<number, Float64Array>();

  /** Adds bytes in the first pass. A negative age, caused by clock skew, counts as 0. */
  add(ageMs: number, bytes: number): void {
    const bucket = bucketIndex(ageMs);
    this.#bucketBytes[bucket] = (this.#bucketBytes[bucket] ?? 0) + bytes;
    this.#totalBytes += bytes;
    if (bucket < this.#firstBucket) this.#firstBucket = bucket;
    if (bucket > this.#lastBucket) this.#lastBucket = bucket;
  }

  /**
   * Allocates sub-buckets for the overfull buckets, and returns whether there are any. If so, the caller makes a second pass with
   * `addToSubBucket`.
   */
  splitOverfullBuckets(): boolean {
    const bytesMax = this.#totalBytes * bucketFractionMax;
    for (let bucket = this.#firstBucket; bucket <= this.#lastBucket; bucket++) {
      if ((this.#bucketBytes[bucket] ?? 0) > bytesMax && bucketWidth(bucket) > 1)
        this.#subBuckets.set(bucket, new Float64Array(bucketsPerDoubling));
    }
    return this.#subBuckets.size > 0;
  }

  addToSubBucket(ageMs: number, bytes: number): void {
    const bucket = bucketIndex(ageMs);
    const subBuckets = this.#subBuckets.get(bucket);
    if (subBuckets === undefined) return;
    // Sub-buckets start at whole milliseconds.
    const subBucket = Math.floor(
      ((Math.floor(ageMs) - bucketStart(bucket)) / bucketWidth(bucket)) * bucketsPerDoubling,
    );
    subBuckets[subBucket] = (subBuckets[subBucket] ?? 0) + bytes;
  }

  /** Returns the histogram in ascending order of age. */
  bins(): AgeBin[] {
    const bytesMin = this.#totalBytes * binFractionMin;
    const bins: AgeBin[] = [];
    const addBin = (ageMs: number, bytes: number): void => {
      const last = bins.at(-1);
      if (bytes === 0) return;
      if (last !== undefined && last[1] < bytesMin) bins[bins.length - 1] = [last[0], last[1] + bytes];
      else bins.push([ageMs, bytes]);
    };
    for (let bucket = this.#firstBucket; bucket <= this.#lastBucket; bucket++) {
      const bytes = this.#bucketBytes[bucket] ?? 0;
      if (bytes === 0) continue;
      const subBuckets = this.#subBuckets.get(bucket);
      if (subBuckets === undefined) addBin(bucketStart(bucket), bytes);
      else
        for (let subBucket = 0; subBucket < bucketsPerDoubling; subBucket++)
          addBin(subBucketStart(bucket, subBucket), subBuckets[subBucket] ?? 0);
    }
    return bins;
  }
}

/** Merges the histograms of several nodes. */
export function mergeBins(histograms: readonly (readonly AgeBin[])[]): AgeBin[] {
  return histograms.flat().toSorted(([left], [right]) => left - right);
}

export function totalBytes(bins: readonly AgeBin[]): number {
  return bins.reduce((sum, [, bytes]) => sum + bytes, 0);
}

/** The cutoff age: evicting all keys of this age or older leaves at most `bytesMax`. Undefined if all keys fit. */
export function findCutoffAge(bins: readonly AgeBin[], bytesMax: number): number | undefined {
  let keptBytes = 0;
  for (const [ageMs, bytes] of bins) {
    keptBytes += bytes;
    if (keptBytes > bytesMax) return ageMs;
  }
  return undefined;
}

/** The bucket of an age. Each age up to 255 ms has its own bucket. */
function bucketIndex(ageMs: number): number {
  if (ageMs < bucketsPerDoubling) return Math.max(0, Math.floor(ageMs));
  // Scale large ages down, because bitwise operators work on only 32 bits.
  if (ageMs >= 2 ** 31) return bucketIndex(ageMs / 2 ** 16) + 16 * bucketsPerDoubling;
  const doublings = 31 - Math.clz32(ageMs) - bucketBits;
  return bucketsPerDoubling * doublings + (ageMs >>> doublings);
}

/** The lowest age in a bucket. */
function bucketStart(bucket: number): number {
  return bucket < bucketsPerDoubling
    ? bucket
    : (bucketsPerDoubling + (bucket % bucketsPerDoubling)) * bucketWidth(bucket);
}

function subBucketStart(bucket: number, subBucket: number): number {
  return Math.ceil(bucketStart(bucket) + (subBucket * bucketWidth(bucket)) / bucketsPerDoubling);
}

function bucketWidth(bucket: number): number {
  return bucket < bucketsPerDoubling ? 1 : 2 ** (Math.floor(bucket / bucketsPerDoubling) - 1);
}
