/** A replica does not acknowledge a record that loses to an unreadable version, since that version may be dropped. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { errorCodeOf } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { encodeRun } from '../../../test/support/core/encode-run.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { LogStoreHarness } from '../../../test/support/storage/log-store-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import type { Replica } from './replica.ts';
import { createConfig, createNodeClock, createReplica } from '../../../test/support/node/replica-harness.ts';

const n2 = 'n2' as NodeId;
const config = createConfig({ n: 2, r: 1, w: 2 });
const older = createRecord({ key: 'k', value: 'older', wallMs: 1_500 });

/** A replica that knows that its newer version of the key is corrupt. */
async function createCorruptReplica(): Promise<Replica> {
  const harness = new LogStoreHarness();
  const newer: StoredRecord = createRecord({ key: 'k', value: 'newer', wallMs: 1_600 });
  await (await harness.open()).merge(newer);
  const store = await harness.corrupt(newer);
  await assert.rejects(
    Promise.resolve(store.get(newer.key, newer.token)),
    (error) => errorCodeOf(error) === 'RECORD_CORRUPT',
  );
  return createReplica(store, { config, clock: createNodeClock(new ManualClock(2_000)) });
}

for (const path of ['write', 'read', 'handoff'] as const) {
  test(`a ${path} that loses to an unreadable version is not acknowledged`, async () => {
    const replica = await createCorruptReplica();
    const refusals = await replica.put(encodeRun([older]), {
      origin: replica.arrivals.encodeOrigin(path, n2),
    });
    assert.equal(refusals[0]?.code, 'RECORD_CORRUPT');
  });
}

test('a record from anti-entropy that loses to an unreadable version is no error', async () => {
  const replica = await createCorruptReplica();
  const origin = replica.arrivals.encodeOrigin('anti-entropy', n2);
  assert.deepEqual(await replica.put(encodeRun([older]), { origin }), []);
});

test('a newer version replaces the unreadable one, and is acknowledged', async () => {
  const replica = await createCorruptReplica();
  const newest = createRecord({ key: 'k', value: 'newest', wallMs: 1_700 });
  const origin = replica.arrivals.encodeOrigin('write', n2);
  assert.deepEqual(await replica.put(encodeRun([newest]), { origin }), []);
});
