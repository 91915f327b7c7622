/** Reads of large records, through replicas and through other nodes. The client's memory is asked before the record is fetched. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apiOf, bytes, withSimCluster } from '../../../../test/support/replica/sim-harness.ts';
import { createRead } from '../api/client-request.ts';
import type { ReadMemoryBudget, ReadOutcome } from '../api/request-outcomes.ts';
import { murmur3 } from '../../../core/ring/partitioner.ts';

const sizes = { small: 100, large: 100_000, larger: 200_000, '{g}large': 150_000, '{g}small': 200 };
const refusal = { code: 'OVERLOADED', message: 'no memory' } as const;

test('on every node, a batch fetches a large value only if its client admits the size, and small values regardless', () =>
  withSimCluster({ nodes: 5, groups: ['{}'], valueBytesMax: 1 << 20 }, async ({ cluster }) => {
    const apis = cluster.nodes.map(apiOf);
    for (const [name, size] of Object.entries(sizes))
      assert.equal(
        (await apis[0]?.put({ key: bytes(name), value: new Uint8Array(size), w: 3 }))?.kind,
        'stored',
      );
    for (const api of apis) {
      for (const admits of [false, true]) {
        const asked = new Map<string, number>();
        const outcomes = await new Promise<readonly ReadOutcome[]>((resolve) => {
          const all: ReadOutcome[] = [];
          let missing = Object.keys(sizes).length;
          const reads = Object.keys(sizes).map((name, at) => {
            const memory: ReadMemoryBudget = {
              admit: (_, size) => (asked.set(name, size), admits ? undefined : refusal),
            };
            return createRead(murmur3, { key: bytes(name), memory }, (outcome) => {
              all[at] = outcome;
              if (--missing === 0) resolve(all);
            });
          });
          api.requests.get(reads);
        });
        assert.deepEqual(
          outcomes.map((outcome) =>
            outcome.kind === 'found'
              ? outcome.version.value.length
              : outcome.kind === 'unavailable' && outcome.message,
          ),
          Object.values(sizes).map((size) => (admits || size < 1_000 ? size : refusal.message)),
          `through ${api.id}`,
        );
        for (const [name, size] of Object.entries(sizes))
          assert.equal(Math.floor((asked.get(name) ?? 0) / 50_000), Math.floor(size / 50_000), name);
      }
    }
  }));
