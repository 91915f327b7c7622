import assert from 'node:assert/strict';
import { test } from 'node:test';
import { id } from '../../../test/support/replica/membership-helpers.ts';
import { numbersTo } from '../../../test/support/replica/older-data.ts';
import { runWith, withFastFloors } from '../../../test/support/replica/shrunk-cluster.ts';
import { ClusterFile } from '../../storage/node-files/cluster-file.ts';

for (const size of [1, 2]) {
  test(`a proposal from before an edit of the node list, from 3 nodes to ${size}, does not undo the edit`, () =>
    withFastFloors({}, async (harness) => {
      const before = harness.node(1).members.record;
      const ballot = { round: 1, node: id(1), incarnation: 1 };
      const accepted = { ballot, record: { ...before, version: before.version + 1 } };
      const file = await ClusterFile.open(harness.machine(1).disk.session());
      await file.update((state) => ({ ...state, vote: { promised: ballot, accepted } }));
      await runWith(harness, size, 10);

      const after = await harness.node(1).members.set({ groups: ['{}'] });
      assert.equal(after.version, before.version + 2);
      assert.deepEqual(
        after.members.map((member) => member.id),
        numbersTo(size).map(id),
      );
    }));
}
