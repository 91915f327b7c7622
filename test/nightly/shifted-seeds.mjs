/**
 * Changes every draw of the simulator's generator, as an unrelated change of the product changes the draws of a run. A test that then fails
 * passes only by the luck of its seed, unless it pins a run on purpose, as golden stories and recorded plans do. Each `SEED_SHIFT` gives
 * other draws:
 *
 *     SEED_SHIFT=1 NODE_OPTIONS=--import=./test/nightly/shifted-seeds.mjs node scripts/test/run-tests.mjs FILE...
 */

import assert from 'node:assert/strict';
import { registerHooks } from 'node:module';

const shift = Number(process.env['SEED_SHIFT'] ?? 1);
assert.ok(Number.isInteger(shift), 'SEED_SHIFT must be an integer');
const initialCounter = '#counter = 1;';

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    if (!url.endsWith('/sim/kernel/sim-random.ts')) return loaded;
    const source =
      typeof loaded.source === 'string' ? loaded.source : new TextDecoder().decode(loaded.source);
    assert.ok(source.includes(initialCounter), `${url} no longer contains "${initialCounter}"`);
    return { ...loaded, source: source.replace(initialCounter, `#counter = 1 + ${shift};`) };
  },
});
