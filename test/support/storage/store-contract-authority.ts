/**
 * Store contract tests for data loss tracking. A store is authoritative if it has lost no acknowledged write. After any restart, it
 * must know whether it may be missing acknowledged writes, and why.
 *
 * A node that forgot about a data loss would reply "not found" for acknowledged writes.
 */

import assert from 'node:assert/strict';

import { createRecord } from './store-contract-records.ts';
import type { WithStore } from './with-store.ts';
import type { LossReason, Store } from '../../../src/storage/store.ts';

function lossReasonOf(store: Store): false | LossReason {
  return store.status().lossReason;
}

export function testAuthorityContract(withStore: WithStore): void {
  withStore('a store on an empty disk is fresh until it is marked authoritative', async (store, harness) => {
    assert.equal(lossReasonOf(store), 'fresh');
    const crashed = await harness.crash();
    assert.equal(lossReasonOf(crashed), 'fresh');
    await crashed.merge(createRecord({ key: 'a' }));
    assert.equal(lossReasonOf(await harness.reopen()), 'fresh');
    const again = await harness.crash();
    assert.equal(lossReasonOf(again), 'fresh');
    await again.clearLoss();
    assert.equal(lossReasonOf(again), false);
  });

  withStore(
    'a store remembers that it is authoritative again, even if it is empty',
    async (store, harness) => {
      await store.clearLoss();
      assert.equal(lossReasonOf(store), false);
      const crashed = await harness.crash();
      assert.equal(lossReasonOf(crashed), false);
      assert.equal(lossReasonOf(await harness.reopen()), false);
    },
  );

  for (const cause of ['lost', 'rolled-back', 'damaged'] as const) {
    withStore(
      `a store that has lost data (${cause}) is still not authoritative after a crash and a reopen`,
      async (store, harness) => {
        await store.recordLoss(cause);
        assert.equal(lossReasonOf(store), cause);
        const crashed = await harness.crash();
        assert.equal(lossReasonOf(crashed), cause);
        await crashed.merge(createRecord({ key: 'a' }));
        const reopened = await harness.reopen();
        assert.equal(lossReasonOf(reopened), cause);
        await reopened.clearLoss();
        assert.equal(lossReasonOf(await harness.crash()), false);
      },
    );
  }

  withStore(
    'a loss that a full or failing disk could not record is recorded at the next attempt',
    async (store, harness) => {
      await store.clearLoss();
      harness.disk.failNext({ operation: 'makeDirectory', code: 'DISK_FULL' });
      await store.recordLoss('rolled-back');
      assert.equal(lossReasonOf(await harness.crash()), 'rolled-back');
      const healed = await harness.crash();
      await healed.clearLoss();
      harness.disk.failNext({ operation: 'makeDirectory' });
      await assert.rejects(healed.recordLoss('lost'));
      await healed.recordLoss('lost');
      assert.equal(lossReasonOf(await harness.crash()), 'lost');
    },
  );

  withStore(
    'a store can become authoritative again although its quarantine was removed',
    async (store, { disk }) => {
      await store.recordLoss('damaged');
      disk.failNext({ operation: 'syncDirectory', pathIncludes: 'quarantine', code: 'DISK_NOT_FOUND' });
      await store.clearLoss();
      assert.equal(lossReasonOf(store), false);
    },
  );

  withStore('the first loss is remembered', async (store, harness) => {
    await store.clearLoss();
    await store.recordLoss('rolled-back');
    for (const later of ['fresh', 'lost', 'damaged'] as const) await store.recordLoss(later);
    assert.equal(lossReasonOf(store), 'rolled-back');
    assert.equal(lossReasonOf(await harness.crash()), 'rolled-back');
  });
}
