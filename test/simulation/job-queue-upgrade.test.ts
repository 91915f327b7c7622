/** During a rolling upgrade, updates that compute their key names are served through old and new nodes alike. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { test } from 'node:test';

import type { NodeApi } from '../../src/replica/node-api.ts';
import { loadPreviousRelease, withoutRelease } from '../support/releases/previous-release.ts';
import { bytes, kill, second, withSimCluster, type SimHarness } from '../support/replica/sim-harness.ts';

const release = { commit: '9ba9293b', level: 6 };
/** At about this load, three nodes of that release still serve all their clients. */
const pauseMicrosMax = 20_000;

/** Increments a counter, and writes a key that is named after it. Resolves to the number of times that the update function ran. */
async function addJob(node: NodeApi): Promise<number> {
  let runCount = 0;
  const { kind } = await node.updateKeys({
    key: bytes('id'),
    keys: [],
    decide: (values) => {
      runCount++;
      const id = String(Number(new TextDecoder().decode(values(bytes('id'))?.value)) + 1);
      values(bytes(`job${id}`));
      const mutation = { kind: 'put', value: bytes(id) } as const;
      return {
        mutations: ['id', `job${id}`].map((key) => ({ key: bytes(key), mutation })),
        result: undefined,
      };
    },
  });
  assert.equal(kind, 'done', `an update through ${node.id}`);
  return runCount;
}

/** Restarts nodes until exactly `oldNumbers` run the earlier release. A node picks its release at random. */
async function runEarlierReleaseOn(
  { cluster, world }: SimHarness,
  oldNumbers: readonly number[],
): Promise<void> {
  for (const [index, machine] of cluster.nodes.entries()) {
    while (machine.runsEarlierRelease !== oldNumbers.includes(index + 1)) {
      kill(machine);
      await cluster.startAll(10 * second, [machine]);
    }
  }
  await world.sleep(3 * second);
}

test(
  'new nodes do not starve old ones, and let undeclared keys join a round once no old node is up',
  { skip: withoutRelease(release) },
  async (t) => {
    const { nodes: earlierRelease, folder } = await loadPreviousRelease(release);
    t.after(() => rm(folder, { recursive: true, force: true }));
    await withSimCluster({ earlierRelease }, async (harness) => {
      const { world, node } = harness;
      for (const oldNumbers of [[2, 3], [3]]) {
        await runEarlierReleaseOn(harness, oldNumbers);
        const endMicros = world.scheduler.nowMicros + 4 * second;
        const addJobs = async (number: number): Promise<void> => {
          while (world.scheduler.nowMicros < endMicros) {
            await addJob(node(number));
            await world.sleep(world.random.below(pauseMicrosMax));
          }
        };
        await Promise.all([1, 2, 3, 1, 2, 3].map(addJobs));
      }
      await runEarlierReleaseOn(harness, []);
      assert.equal(await addJob(node(1)), 1);
      await runEarlierReleaseOn(harness, [3]);
      assert.equal(await addJob(node(1)), 2);
      kill(harness.machine(3));
      await world.sleep(5 * second);
      assert.equal(await addJob(node(1)), 1);
    });
  },
);
