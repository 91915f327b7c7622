/** Earlier releases coordinate at most 1,000 keys, but take part in the wider transactions of this one. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { test } from 'node:test';

import { loadPreviousRelease, withoutRelease } from '../support/releases/previous-release.ts';
import { supportedReleases } from '../support/releases/release-list.ts';
import { bytes, keyOf, kill, readText, second, withSimCluster } from '../support/replica/sim-harness.ts';

const release = supportedReleases.toSorted((left, right) => right.level - left.level)[0] ?? assert.fail();

test(
  'nodes of the last release store a wide transaction, and resolve it after its coordinator is killed',
  { skip: withoutRelease(release) },
  async (context) => {
    const { nodes: earlierRelease, folder } = await loadPreviousRelease(release);
    context.after(() => rm(folder, { recursive: true, force: true }));
    await withSimCluster(
      { earlierRelease, valueBytesMax: 500_000 },
      async ({ cluster, nodes, node, world }) => {
        for (const machine of nodes.toReversed()) {
          while (machine.runsEarlierRelease === (machine === nodes[0])) {
            kill(machine);
            await cluster.startAll(10 * second, [machine]);
          }
        }
        await world.sleep(10 * second);
        const keys = Array.from({ length: 5_000 }, (_, index) => keyOf(index));
        const mutations = keys.map((key) => ({
          key,
          mutation: { kind: 'put', value: bytes('new') } as const,
        }));
        const outcome = await node(1).updateKeys({
          key: keyOf(0),
          keys,
          decide: () => ({ mutations, result: undefined }),
        });
        assert.equal(outcome.kind, 'done');
        kill(nodes[0]);
        for (const key of keys.filter((_, index) => index % 500 === 499)) {
          assert.equal(readText(await node(2).get({ key })), 'new');
          const removal = await node(3).update({
            key,
            decide: (current) => ({
              mutation: { kind: 'delete' },
              result: new TextDecoder().decode(current?.value),
            }),
          });
          assert.equal(removal.kind === 'done' && removal.result, 'new');
        }
      },
    );
  },
);
