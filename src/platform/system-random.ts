/**
 * Random numbers from the operating system, fetched in 4 KiB batches. A call takes nanoseconds, whereas `crypto.randomInt` takes a
 * microsecond.
 */

import { randomFillSync } from 'node:crypto';
import { checkBound, type Random } from '../ports/random.ts';

const wordsPerDraw = 1024;
const wordValues = 0x1_0000_0000;

export class SystemRandom implements Random {
  readonly #words = new Uint32Array(wordsPerDraw);
  #next = wordsPerDraw;

  /** Avoids modulo bias by rejection sampling: discards random 32-bit values at or above the largest multiple of `bound` that fits. */
  below(bound: number): number {
    checkBound(bound);
    const fairBelow = wordValues - (wordValues % bound);
    for (;;) {
      const word = this.#nextWord();
      if (word < fairBelow) return word % bound;
    }
  }

  #nextWord(): number {
    if (this.#next === wordsPerDraw) {
      randomFillSync(this.#words);
      this.#next = 0;
    }
    return this.#words[this.#next++] ?? 0;
  }
}
