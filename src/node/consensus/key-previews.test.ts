/** Update functions that compute with keys which they have not declared. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { bytes, second, withSimCluster, type SimHarness } from '../../../test/support/node/sim-harness.ts';
import { RequestTimeline } from '../../core/latency/request-timeline.ts';
import type { UpdateInput } from '../requests/api/update-request.ts';

const keyCount = 60;

/** Stores a chain of keys, each of which holds the name of the next. */
async function storeChain({ node, world }: SimHarness, nameOf: (index: number) => string): Promise<void> {
  for (let index = 0; index < keyCount; index++)
    await node(1).put({
      key: bytes(nameOf(index)),
      value: bytes(index + 1 < keyCount ? nameOf(index + 1) : 'end'),
    });
  await world.sleep(100_000);
}

function readText(values: UpdateInput, name: string): string {
  return new TextDecoder().decode((values(bytes(name)) ?? assert.fail(`${name} is absent`)).value);
}

for (const [title, nodes, nameOf, roundsMax] of [
  ['on three nodes', 3, (index: number) => `link${index}`, 2],
  ['in key groups', 3, (index: number) => `{group${index}}link`, 2],
  ['on five nodes', 5, (index: number) => `link${index}`, 3],
] as const) {
  for (const keysPerSlice of [Infinity, 10]) {
    const slicing = keysPerSlice === Infinity ? 'at once' : 'in time slices';
    test(`a chain of undeclared keys ${title}, read ${slicing}, takes at most ${roundsMax} rounds [slow]`, () =>
      withSimCluster({ nodes, groups: ['{}'] }, async (harness) => {
        // Until the new groups are known to hold all their keys, an update may run twice.
        await harness.world.sleep(20 * second);
        await storeChain(harness, nameOf);
        const timeline = new RequestTimeline(() => 0, 'execution');
        let run = { fingerprint: '' as string | undefined, name: '', count: 0 };
        const key = bytes(nameOf(0));
        const outcome = await harness.node(1).updateKeys({
          key,
          timeline,
          decide: (values) => {
            const fingerprint = values.fingerprint?.();
            if (fingerprint !== run.fingerprint) run = { fingerprint, name: nameOf(0), count: 0 };
            while (run.name !== 'end') {
              run.name = readText(values, run.name);
              if (++run.count % keysPerSlice === 0) return 'unfinished';
            }
            return { mutations: [{ key, mutation: { kind: 'delete' } }], result: run.count };
          },
        });
        assert.deepEqual(outcome.kind === 'done' ? outcome.result : outcome, keyCount);
        assert.ok(timeline.rounds >= 1 && timeline.rounds <= roundsMax, `${timeline.rounds} rounds`);
      }));
  }
}

test('a stale preview decides nothing, not even an error in a later time slice', () =>
  withSimCluster({ antiEntropy: false, hintedHandoff: false }, async ({ node, machine, cluster, world }) => {
    await node(1).put({ key: bytes('price'), value: bytes('old') });
    await world.sleep(100_000);
    cluster.network.partition([machine(1).id], [machine(2).id, machine(3).id]);
    await node(2).put({ key: bytes('price'), value: bytes('new') });
    await world.sleep(100_000);
    cluster.network.heal();
    const prices: string[] = [];
    let fingerprint: string | undefined;
    const outcome = await node(1).updateKeys({
      key: bytes('order'),
      decide: (values) => {
        if (fingerprint !== values.fingerprint?.()) {
          fingerprint = values.fingerprint?.();
          prices.push(readText(values, 'price'));
          return 'unfinished';
        }
        assert.equal(prices.at(-1), 'new');
        return { mutations: [], result: undefined };
      },
    });
    assert.deepEqual([prices[0], outcome.kind], ['old', 'done']);
  }));
