/**
 * Checks that the rules of docs/internals/consensus.md keep its guarantees in every state of each
 * small configuration, and that each rule is needed.
 */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { SimRandom } from '../../src/sim/kernel/sim-random.ts';
import {
  allDirectCommitFaults,
  directCommits,
  parseDirectCommits,
  registers,
  searchConfiguration,
  transactions,
} from './configurations.ts';
import { directCommitModel } from './direct-commit-model.ts';
import { removals, searchWithout } from './removed-rules.ts';
import { walk } from './search.ts';

describe('with all rules, every reachable state keeps the guarantees', () => {
  for (const text of [registers, transactions, directCommits].flatMap((group) => Object.values(group))) {
    it(text, (t) => {
      const { states, counterExample } = searchConfiguration(text);
      if (counterExample !== undefined) assert.fail(`\n${counterExample}`);
      assert.ok(states > 1_000, `only ${states} states: the clients make no progress`);
      t.diagnostic(`${states} states`);
    });
  }
});

it('random walks through direct commits with all faults together keep the guarantees', (t) => {
  const random = new SimRandom(1);
  const { states, counterExample } = walk(
    directCommitModel(parseDirectCommits(allDirectCommitFaults)),
    10_000,
    (limit) => random.below(limit),
  );
  if (counterExample !== undefined) assert.fail(`\n${counterExample}`);
  t.diagnostic(`${states} states`);
});

describe('without a rule, the search finds a violation', () => {
  for (const removal of removals) {
    it(removal.fault, (t) => {
      const { states, counterExample } = searchWithout(removal);
      assert.ok(counterExample !== undefined, `all ${states} states of "${removal.in}" keep the guarantees`);
      t.diagnostic(`\n${counterExample}`);
    });
  }

  it('every rule of the specification is removed once', () => {
    const specification = readFileSync(new URL('../../docs/internals/consensus.md', import.meta.url), 'utf8');
    // The shortcuts T8 and T9 depend on what the model lacks: batched reads and histories. The simulator tests them.
    const specified = [...specification.matchAll(/^\| ([APFWCD]\d|T[1-7]) \|/gm)].map(([, id]) => id);
    assert.deepEqual([...new Set(removals.map(({ fault }) => fault.slice(0, 2)))], specified);
  });
});
