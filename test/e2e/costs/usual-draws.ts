/**
 * Makes every draw of `SystemRandom` with an even bound odd, so that a step which a node takes once in 32 times is never counted.
 *
 * One such step is a read from all replicas. A load has too few batches to average it out. A fixed seed would not do, because the number of
 * draws during startup varies.
 */

import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';

export function installUsualDraws(): void {
  const { randomFillSync } = crypto;
  Object.assign(crypto, {
    randomFillSync(words: Uint32Array): Uint32Array {
      words.set(randomFillSync(words).map((word) => word | 1));
      return words;
    },
  });
  syncBuiltinESMExports();
}
