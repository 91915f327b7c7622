import assert from 'node:assert/strict';
import { test } from 'node:test';

import { until } from '../../test/support/node/membership-helpers.ts';
import { bytes, kill, someValue, withSimCluster } from '../../test/support/node/sim-harness.ts';
import { takeBackup, takeConsistentBackup } from './sim-backup.ts';

test('a simulated backup may lack one node, but not while another is being rebuilt', () =>
  withSimCluster({}, async (harness) => {
    const [n1, , n3] = harness.nodes;
    const context = { ...harness, plan: { quorum: { n: 3, w: 2 } } };
    const countRecords = async (): Promise<unknown> => [
      (await takeBackup(context))?.length,
      (await takeConsistentBackup(context, n3))?.length,
    ];
    await until(harness, () => harness.nodes.every(({ api }) => api?.storage().lossReason === false));
    await harness.node(1).put({ key: bytes('key'), value: someValue });
    kill(n3);
    assert.deepEqual(await countRecords(), [1, 1]);
    kill(n1);
    n1.replaceDisk();
    harness.cluster.start(n1);
    await until(harness, () => n1.isServing);
    assert.deepEqual(await countRecords(), [undefined, undefined]);
  }));

test('the workers of a node count as one missing copy', () =>
  withSimCluster({ nodes: 6, workers: 2 }, async (harness) => {
    await until(harness, () => harness.nodes.every(({ api }) => api?.storage().lossReason === false));
    await harness.node(1).put({ key: bytes('key'), value: someValue });
    for (const worker of harness.nodes.slice(4)) kill(worker);
    assert.equal((await takeBackup({ ...harness, plan: { quorum: { n: 3, w: 2 } } }))?.length, 1);
  }));
