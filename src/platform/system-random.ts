/**
 * Random numbers from the operating system, drawn a page at a time: a call costs nanoseconds instead of
 * the microsecond of `crypto.randomInt`.
 */

import { randomFillSync } from 'node:crypto';
import { checkBound, type Random } from '../ports/random.ts';

const wordsPerDraw = 1024;
const wordValues = 0x1_0000_0000;

export class SystemRandom implements Random {
  readonly #words = new Uint32Array(wordsPerDraw);
  #next = wordsPerDraw;

  /** Unbiased by rejection sampling: words at or above the largest multiple of `bound` are discarded. */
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
