/**
 * Checks that the rules of docs/internals/consensus.md keep its guarantees in every state of each
 * small configuration, and that each rule is needed.
 */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { SimRandom } from '../../src/sim/kernel/sim-random.ts';
import {
  allConfigurations,
  allDirectCommitFaults,
  parseDirectCommits,
  parseQuery,
  queries,
  searchConfiguration,
} from './configurations.ts';
import { directCommitModel } from './direct-commit-model.ts';
import { removals, searchWithout } from './removed-rules.ts';
import { search, walk } from './search.ts';
import { timestampQueryModel } from './timestamp-query-model.ts';

describe('with all rules, every reachable state keeps the guarantees', () => {
  for (const text of allConfigurations) {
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

it('skipping the query before a round (Q2) only saves a round trip: the guarantees also hold with the query', () => {
  const { counterExample } = search(timestampQueryModel(parseQuery(queries['query, round']), 'Q2 skip'));
  assert.equal(counterExample, undefined);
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
    // Q4 and Q5 depend on what the model lacks: the order of a connection, and timeouts. The simulator tests them.
    const specified = [...specification.matchAll(/^\| ([APFWCTD]\d|Q[1-3]) \|/gm)].map(([, id]) => id);
    assert.deepEqual([...new Set(removals.map(({ fault }) => fault.slice(0, 2)))], specified);
  });
});
