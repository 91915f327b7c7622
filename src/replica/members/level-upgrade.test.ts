/** The compatibility level of a cluster rises while it runs, and its nodes file may still change the members. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { firstLevel, latestLevel } from '../../core/ring/cluster-level.ts';
import {
  assertAllFound,
  id,
  join,
  newMember,
  until,
  writeAll,
} from '../../../test/support/replica/membership-helpers.ts';
import { withSimCluster, second, type SimHarness } from '../../../test/support/replica/sim-harness.ts';

/** Version and level of the record that each running node serves. */
function heads({ cluster }: SimHarness): string[] {
  return cluster.nodes.flatMap(({ api }) => {
    const record = api?.members.record;
    return record === undefined ? [] : [`${record.version} at level ${record.level}`];
  });
}

function allHave(harness: SimHarness, head: string): () => boolean {
  return () => heads(harness).every((each) => each === head);
}

test('after only the compatibility level has risen, the nodes file can still change the members [slow]', () =>
  withSimCluster({ foundingLevel: firstLevel }, async (harness) => {
    const { cluster } = harness;
    await until(harness, allHave(harness, `2 at level ${latestLevel}`));
    await writeAll(harness, 1);
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    cluster.changeMembers([1, 2, 3, 4].map(newMember));
    assert.equal(await cluster.startAll(10 * second), true);
    await until(harness, () => harness.node(4).readiness().read && heads(harness).length === 4);
    await until(harness, allHave(harness, `2 at level ${latestLevel}`));
    assert.equal(harness.node(4).members.record.members.length, 4);
    await harness.world.sleep(30 * second);
    await assertAllFound(harness, [1, 2, 3, 4]);
    await join(harness, 5);
    await until(harness, allHave(harness, `3 at level ${latestLevel}`));
  }));

test('a node that was down, or has lost its disk, learns that the level has risen', () =>
  withSimCluster({ foundingLevel: firstLevel }, async (harness) => {
    const { cluster } = harness;
    await until(harness, allHave(harness, `2 at level ${latestLevel}`));
    await writeAll(harness, 1);
    harness.machine(3).replaceDisk();
    cluster.start(harness.machine(3));
    await until(harness, () => heads(harness).length === 3);
    await until(harness, allHave(harness, `2 at level ${latestLevel}`));
    // With an empty disk, the node needs both other replicas for a read.
    await until(harness, () => harness.machine(3).api?.readiness().read === true);
    await assertAllFound(harness, [1, 2, 3]);
    assert.equal(harness.node(1).members.record.members[2]?.id, id(3));
  }));
