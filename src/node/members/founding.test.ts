/** An empty node serves nothing until it has met all listed nodes, or a member of an existing cluster. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  asInProduction,
  awaitOneCluster,
  increment,
  put,
  read,
  relist,
  single,
  start,
} from '../../../test/support/node/founding-helpers.ts';
import { id, newMember } from '../../../test/support/node/membership-helpers.ts';
import { bytes, withSimCluster } from '../../../test/support/node/sim-harness.ts';
import { baseLevel, latestLevel } from '../../core/cluster/cluster-level.ts';

const groups = ['jobs:'];

test('two empty disks serve nothing, name the node that they wait for, and then get its data', () =>
  withSimCluster({ ...asInProduction, groups }, async (harness) => {
    const clusterId = await awaitOneCluster(harness);
    await put(harness, 1, { invoice: '7000', 'jobs:1': 'queued' });
    await harness.machine(1).stop();
    for (const number of [2, 3]) harness.machine(number).replaceDisk();
    await start(harness, [2, 3], 30);

    const node = harness.node(2);
    const reason = /n2 has an empty disk, and waits for n1: /;
    for (const key of ['invoice', 'jobs:1'].map(bytes)) {
      const decide = () => ({ mutation: { kind: 'delete' }, result: 0 }) as const;
      for (const request of [
        node.get({ key }),
        node.put({ key, value: key, w: 1 }),
        node.update({ key, decide }),
      ])
        assert.match(JSON.stringify(await request), reason);
    }
    assert.equal((await node.scan({ from: { high: 0, low: 0 }, limit: 10 })).kind, 'unavailable');
    assert.match(JSON.stringify(node.readiness()), reason);

    await start(harness, [1]);
    assert.equal(await awaitOneCluster(harness), clusterId);
    assert.deepEqual([await increment(harness, 2), await read(harness, 3, 'jobs:1')], [7001, 'queued']);
  }));

test('a single node serves as soon as it has founded its cluster', () =>
  withSimCluster({ ...asInProduction, ...single }, async (harness) => {
    harness.machine(1).replaceDisk();
    await start(harness, [1], 0.5);
    await put(harness, 1, { invoice: '1' });
  }));

test('no change of the membership or the settings ends the wait', () =>
  withSimCluster({ ...asInProduction, started: 2 }, async (harness) => {
    const { members } = harness.node(1);
    const changes = [
      () => members.join([newMember(4)]),
      () => members.set({ groups }),
      () => members.wish(new Map([[id(3), { go: 'remove' }]])),
      () => members.forceRemove([id(3)]),
    ];
    for (const change of changes)
      await assert.rejects(change, { code: 'NOT_READY', message: /waits for n3/ });
    assert.equal(members.record.version, 1);
  }));

test('a list that has founded nothing yet may drop nodes that have met', () =>
  withSimCluster({ ...asInProduction, nodes: 5, started: 4 }, async (harness) => {
    relist(harness, [1, 2, 3]);
    await start(harness, [1, 2, 3]);
    await awaitOneCluster(harness);
    await put(harness, 1, { invoice: '1' });
  }));

test('an empty node serves as soon as it has met one member', () =>
  withSimCluster(asInProduction, async (harness) => {
    await awaitOneCluster(harness);
    await harness.machine(1).stop();
    harness.machine(3).replaceDisk();
    await start(harness, [3], 20);
    assert.equal((await harness.node(3).put({ key: bytes('a'), value: bytes('b'), w: 1 })).kind, 'stored');
  }));

for (const [upgrade, level] of [
  ['automatic', latestLevel],
  ['manual', baseLevel],
] as const) {
  test(`with ${upgrade} upgrades, one version of the record stores the id, the members, n and the groups`, () =>
    withSimCluster({ ...asInProduction, upgrade, groups }, async (harness) => {
      await awaitOneCluster(harness);
      const { record } = harness.node(3).members;
      assert.deepEqual(
        [record.version, record.level, record.followsFile, record.n, record.settings],
        [2, level, false, 3, { groups, wholeGroups: groups }],
      );
    }));
}
