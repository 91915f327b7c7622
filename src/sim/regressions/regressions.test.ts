/** Scenarios that once violated a guarantee, each run with its seed and the next seed; see README.md. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, test } from 'node:test';
import { parseScenario } from '../../cli/simulate/scenario-file.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { runSeed } from '../plans/run-seed.ts';
import { sweep } from '../../../test/support/sweeps.ts';

/** Under some plans, many seeds acknowledge no write. Further seeds then run until one does. */
const seedsMax = 30;
const folder = import.meta.dirname;
const files = readdirSync(folder).filter((name) => name.endsWith('.json'));

describe('bugs that the simulator once found stay fixed', () => {
  test('every scenario is listed with its reason', () => {
    const list = readFileSync(path.join(folder, 'README.md'), 'utf8');
    assert.deepEqual(
      Array.from(list.matchAll(/^\| `([\w-]+\.json)`/gm), ([, name]) => name),
      files,
    );
  });

  for (const file of files) {
    const { why, seed, plan } = parseScenario(readFileSync(path.join(folder, file), 'utf8'), file);
    test(`${file}: ${why} [slow]`, async () => {
      assert.ok((why ?? '').length > 20, 'a scenario says why it is kept');
      let writes = 0;
      const seedsMin = sweep([seed, seed + 1]).length;
      for (let next = seed; next < seed + (writes > 0 ? seedsMin : seedsMax); next++) {
        const { violations, acknowledged } = await inMacrotask(() => runSeed(next, { plan }));
        assert.deepEqual(violations, [], `npx mini-dynamo simulate --scenario ${file} --seed ${next}`);
        writes += acknowledged;
      }
      assert.ok(writes > 0, 'nothing was written');
    });
  }
});
