import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { inMacrotask } from '../../sim/kernel/drain.ts';
import { runSeed, derivePlan } from '../../sim/plans/run-seed.ts';
import type { SwarmPlan } from '../../sim/plans/swarm-plan.ts';
import { formatScenario, parseScenario } from './scenario-file.ts';

const plan = derivePlan(7);

function parseErrorOf(change: (plan: SwarmPlan) => unknown): string {
  const text = JSON.stringify({ seed: 7, plan: change(plan) });
  try {
    parseScenario(text, 'plan.json');
  } catch (error) {
    assert.ok(error instanceof Error);
    return error.message;
  }
  return '';
}

describe('a scenario file', () => {
  test('holds any plan that a seed draws, and returns it unchanged', () => {
    for (let seed = 1; seed <= 200; seed++) {
      const scenario = { seed, plan: derivePlan(seed) };
      assert.deepEqual(parseScenario(formatScenario(scenario), 'plan.json'), scenario);
    }
  });

  test('runs as its seed does [slow]', async () => {
    const { seed, plan: read } = parseScenario(formatScenario({ seed: 7, plan }), 'plan.json');
    const drawn = await inMacrotask(() => runSeed(7));
    const given = await inMacrotask(() => runSeed(seed, { plan: read }));
    assert.equal(given.traceHash, drawn.traceHash);
  });

  test('a problem names the file, the field, its value and the allowed values', () => {
    assert.equal(
      parseErrorOf((plan) => ({ ...plan, nodes: 0 })),
      'plan.json: plan.nodes is 0, but must be an integer from 1 to 20',
    );
    assert.match(
      parseErrorOf((plan) => ({ ...plan, faults: { kils: true } })),
      /^plan\.json: plan\.faults\.kils is not a known setting; the allowed settings are kills, powerLosses, /,
    );
    assert.match(
      parseErrorOf((plan) => ({ ...plan, workload: undefined })),
      /^plan\.json: plan\.workload is missing; it must be an object with clients, /,
    );
    assert.match(
      parseErrorOf((plan) => ({ ...plan, partitions: 3 })),
      /partitions is 3, but must be a power of two/,
    );
    assert.throws(() => parseScenario('{', 'plan.json'), /^StoreError: plan\.json is not valid JSON/);
    assert.throws(() => parseScenario('{"seed":1,"seed":2}', 'plan.json'), /seed is given twice/);
    assert.throws(() => parseScenario('7', 'plan.json'), /plan\.json: the file is 7, but must be an object/);
  });

  test('fields that contradict each other are refused', () => {
    const withQuorum = (n: number, r: number, w: number): string =>
      parseErrorOf((plan) => ({ ...plan, nodes: 3, quorum: { n, r, w } }));
    assert.equal(withQuorum(3, 2, 2), '');
    assert.match(withQuorum(4, 4, 4), /n is 4, but there are 3 nodes/);
    assert.match(withQuorum(3, 1, 2), /r \+ w is 3, but must be above n, which is 3/);
    assert.match(withQuorum(2, 3, 2), /must not be above n, which is 2/);
  });

  test('a kind of fault that is missing is off', () => {
    const read = parseScenario(JSON.stringify({ seed: 1, plan: { ...plan, faults: {} } }), 'plan.json');
    assert.deepEqual([...new Set(Object.values(read.plan.faults))], [false]);
  });
});
