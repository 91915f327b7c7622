/**
 * Store contract tests for data loss tracking. A store "vouches" for its data if it has lost no acknowledged write. After any restart, it
 * must know whether it may be missing acknowledged writes, and why.
 *
 * A node that forgot about a data loss would reply "not found" for acknowledged writes.
 */

import assert from 'node:assert/strict';

import { recordOf } from './store-contract-records.ts';
import type { WithStore } from './with-store.ts';
import type { LossReason, Store } from '../../../src/storage/store.ts';

function causeOf(store: Store): false | LossReason {
  return store.status().lossReason;
}

export function contractOfVouching(withStore: WithStore): void {
  withStore(
    'a store on an empty disk is fresh, and stays so until it is vouched for',
    async (store, harness) => {
      assert.equal(causeOf(store), 'fresh');
      const crashed = await harness.crash();
      assert.equal(causeOf(crashed), 'fresh');
      await crashed.merge(recordOf({ key: 'a' }));
      assert.equal(causeOf(await harness.reopen()), 'fresh');
      const again = await harness.crash();
      assert.equal(causeOf(again), 'fresh');
      await again.clearLoss();
      assert.equal(causeOf(again), false);
    },
  );

  withStore('a store remembers that it vouches again, even if it is empty', async (store, harness) => {
    await store.clearLoss();
    assert.equal(causeOf(store), false);
    const crashed = await harness.crash();
    assert.equal(causeOf(crashed), false);
    assert.equal(causeOf(await harness.reopen()), false);
  });

  for (const cause of ['lost', 'rolled-back', 'damaged'] as const) {
    withStore(
      `a store that stopped vouching (${cause}) still does not vouch after a crash and a reopen`,
      async (store, harness) => {
        await store.recordLoss(cause);
        assert.equal(causeOf(store), cause);
        const crashed = await harness.crash();
        assert.equal(causeOf(crashed), cause);
        await crashed.merge(recordOf({ key: 'a' }));
        const reopened = await harness.reopen();
        assert.equal(causeOf(reopened), cause);
        await reopened.clearLoss();
        assert.equal(causeOf(await harness.crash()), false);
      },
    );
  }

  withStore(
    'a loss that a full or failing disk did not note is noted at the next attempt',
    async (store, harness) => {
      await store.clearLoss();
      harness.disk.failNext({ operation: 'makeDirectory', code: 'DISK_FULL' });
      await store.recordLoss('rolled-back');
      assert.equal(causeOf(await harness.crash()), 'rolled-back');
      const healed = await harness.crash();
      await healed.clearLoss();
      harness.disk.failNext({ operation: 'makeDirectory' });
      await assert.rejects(healed.recordLoss('lost'));
      await healed.recordLoss('lost');
      assert.equal(causeOf(await harness.crash()), 'lost');
    },
  );

  withStore(
    'a store is vouched for again although somebody has removed its quarantine',
    async (store, { disk }) => {
      await store.recordLoss('damaged');
      disk.failNext({ operation: 'syncDirectory', pathIncludes: 'quarantine', code: 'DISK_NOT_FOUND' });
      await store.clearLoss();
      assert.equal(causeOf(store), false);
    },
  );

  withStore('the first loss is remembered', async (store, harness) => {
    await store.clearLoss();
    await store.recordLoss('rolled-back');
    for (const later of ['fresh', 'lost', 'damaged'] as const) await store.recordLoss(later);
    assert.equal(causeOf(store), 'rolled-back');
    assert.equal(causeOf(await harness.crash()), 'rolled-back');
  });
}
