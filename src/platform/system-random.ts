/**
 * Random numbers from the operating system, fetched in 4 KiB batches. A call takes nanoseconds, whereas `crypto.randomInt` takes a
 * microsecond.
 */

import { randomFillSync } from 'node:crypto';
import { checkBound, type Random } from '../ports/random.ts';

const wordsPerBatch = 1024;
const wordRange = 0x1_0000_0000;

export class SystemRandom implements Random {
  readonly #words = new Uint32Array(wordsPerBatch);
  #nextIndex = wordsPerBatch;

  /** Avoids modulo bias by rejection sampling: discards random 32-bit values at or above the largest multiple of `bound` that fits. */
  below(bound: number): number {
    checkBound(bound);
    const unbiasedLimit = wordRange - (wordRange % bound);
    for (;;) {
      const word = this.#nextWord();
      if (word < unbiasedLimit) return word % bound;
    }
  }

  #nextWord(): number {
    if (this.#nextIndex === wordsPerBatch) {
      randomFillSync(this.#words);
      this.#nextIndex = 0;
    }
    return this.#words[this.#nextIndex++] ?? 0;
  }
}
