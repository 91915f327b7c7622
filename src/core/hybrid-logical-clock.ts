/**
 * Hybrid logical clock: 48 bits of wall milliseconds and a 16-bit counter.
 *
 * Source: Kulkarni, Demirbas et al., "Logical Physical Clocks", 2014. Each reading is greater than all readings that were issued or
 * observed before. A reading too far in the future is refused: it would win over all later writes from nodes with correct clocks.
 *
 * Pure: the time and the limit are arguments. `replica/peers/node-clock.ts` supplies both, and makes the
 * clock survive a restart.
 */

/** One reading. Totally ordered by `compareTimes`. */
export interface HlcTime {
  /** Milliseconds since the Unix epoch, below 2^48. */
  readonly wallMs: number;
  /** Orders readings within one millisecond, below 2^16. */
  readonly counter: number;
}

export const zeroTime: HlcTime = { wallMs: 0, counter: 0 };

export const hlcCounterMax = 0xffff;
/** The maximum wall time that fits into 48 bits. */
export const wallMsMax = 2 ** 48 - 1;

/** Negative, zero or positive as `left` is before, equal to or after `right`. */
export function compareTimes(left: HlcTime, right: HlcTime): number {
  return left.wallMs - right.wallMs || left.counter - right.counter;
}

export class HybridLogicalClock {
  /** The greatest reading so far, as two numbers. Keeping the observed object would keep its whole record in memory. */
  #wallMs: number;
  #counter: number;

  constructor(start: HlcTime = zeroTime) {
    this.#wallMs = start.wallMs;
    this.#counter = start.counter;
  }

  /** The greatest reading so far. */
  get last(): HlcTime {
    return { wallMs: this.#wallMs, counter: this.#counter };
  }

  /** Wall milliseconds of `last`. */
  get lastMs(): number {
    return this.#wallMs;
  }

  /**
   * Returns a reading greater than all earlier readings. For `count` readings it returns the first; the others continue its counter within
   * the same millisecond. Returns undefined and changes nothing if it would lie past `limitMs`, where peers refuse it.
   */
  mint(nowMs: number, limitMs: number, count = 1): HlcTime | undefined {
    const first = this.#successor(nowMs, count);
    if (first.wallMs > limitMs) return undefined;
    this.#wallMs = first.wallMs;
    this.#counter = first.counter + count - 1;
    return first;
  }

  /** Adopts a reading from another node. Returns false and changes nothing if it lies past `limitMs`. */
  observe(seen: HlcTime, limitMs: number): boolean {
    const { wallMs, counter } = seen;
    if (wallMs > limitMs) return false;
    if (wallMs > this.#wallMs || (wallMs === this.#wallMs && counter > this.#counter)) {
      this.#wallMs = wallMs;
      this.#counter = counter;
    }
    return true;
  }

  /** The first of `count` readings after `last`. All of them fit into one millisecond. */
  #successor(nowMs: number, count: number): HlcTime {
    if (nowMs > this.#wallMs) return { wallMs: nowMs, counter: 0 };
    if (this.#counter + count <= hlcCounterMax) return { wallMs: this.#wallMs, counter: this.#counter + 1 };
    return { wallMs: this.#wallMs + 1, counter: 0 };
  }
}
