import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { pageLimits } from '../../core/btree/btree.ts';
import { compareDots } from '../../core/record/dot.ts';
import { exactTime } from '../../core/clock/time-bounds.ts';
import { toCurrentValue } from '../consensus/key-state.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import type {
  UpdateOutcome,
  UpdateRequest,
  CurrentValue,
  UpdateInput,
} from '../requests/api/update-request.ts';
import { GroupTree } from './group-tree.ts';
import type { RecordRequests } from '../transactions/record-requests.ts';
import { KeyMigration } from './key-migration.ts';

const group = Buffer.from('{shop}');
const key = Buffer.from('{shop}a');

test('a slow attempt to migrate a key does not restore an old value', async () => {
  const record = createRecord({ key: '{shop}a', value: 'old', wallMs: 1_000 });
  const asked = { answered: 2, required: 2 };
  let outside = { kind: 'found', version: record.version, record, ...asked } as ReadOutcome;
  let held: CurrentValue | undefined;
  let counter = 0;
  let isTakenIn = false;
  const treeOf = (value: CurrentValue | undefined): GroupTree => GroupTree.open(value, group, pageLimits);
  const change = <Answer>(request: UpdateRequest<Answer>): Promise<UpdateOutcome<Answer>> => {
    const isGroup = group.equals(request.key);
    // The group's last update is older than the key's.
    const wallMs = isGroup && request.needsLatestTimestamp !== true && !isTakenIn ? 500 : 2_000;
    const dot = { wallMs, counter: ++counter, actor: 'n1.a' };
    const lying = outside.kind === 'found' ? toCurrentValue(outside.record, 5) : undefined;
    const run = request.decide(isGroup ? held : lying, exactTime(5), dot);
    assert.ok(run !== 'unfinished');
    const { mutation: made, result } = run;
    if (!isGroup && made.kind === 'delete') outside = { kind: 'missing', fingerprint: undefined, ...asked };
    else if (made.kind === 'put-trees') {
      const { trees, contentType } = made;
      held = { value: new Uint8Array(0), trees, contentType, expiresAtMs: 0, dot, isVersion: () => true };
    }
    return Promise.resolve({ kind: 'done', result, dot, acknowledged: 2, required: 2 });
  };
  let letGo = (): void => {};
  let reads = 0;
  const slowRead = async (): Promise<ReadOutcome> => {
    const seen = outside;
    // The second read of the slower attempt is delayed.
    if (++reads === 2) await new Promise<void>((resolve) => (letGo = resolve));
    return seen;
  };
  const updateRecords: RecordRequests['updateRecords'] = (request) =>
    change({
      ...request,
      decide: (value, ...now) => {
        const run = request.decide(() => value, ...now);
        return run === 'unfinished'
          ? run
          : { mutation: run.mutations[0]?.mutation ?? { kind: 'keep' }, result: run.result };
      },
    });
  const records = {
    updateRecords,
    pagesOf: () => undefined,
    wallNow: () => 5,
  } as unknown as RecordRequests;
  const options = {
    records,
    limits: () => pageLimits,
    valueBytesMax: () => 100,
    openTree: (of: UpdateInput) => treeOf(of(group)),
  };
  const late = new KeyMigration({ ...options, read: slowRead }).migrate(group, key);
  while (reads < 2) await Promise.resolve();
  await new KeyMigration({ ...options, read: () => Promise.resolve(outside) }).migrate(group, key);
  const textNow = (): string => Buffer.from(treeOf(held).get(key, 5)?.value ?? []).toString();
  assert.equal(textNow(), 'old');
  const { dot } = treeOf(held).get(key, 5) ?? {};
  assert.ok(dot && held && compareDots(held.dot, dot) > 0, 'its next version is a later one');
  isTakenIn = true;
  const put = { key, mutation: { kind: 'put', value: Buffer.from('new') } } as const;
  await change({
    key: group,
    decide: (value, { nowMs }, dot) => ({
      mutation: treeOf(value).applyMutations([put], { dot, nowMs }),
      result: undefined,
    }),
    client: undefined,
  });
  letGo();
  assert.equal(await late, undefined);
  assert.equal(textNow(), 'new');
});
