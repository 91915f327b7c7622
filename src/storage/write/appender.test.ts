import assert from 'node:assert/strict';
import { test } from 'node:test';

import { crc32 } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { encodeVersionId } from '../../core/btree/page-id.ts';
import { formatTreeName } from '../../core/btree/tree-name.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import { HomeRegions } from '../../core/cluster/home-regions.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { testClock } from '../../../test/support/storage/log-store-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { TombstoneFloors } from '../floor/tombstone-floors.ts';
import { LogIndex } from '../index/log-index.ts';
import { EntryReader } from '../log/entry-reader.ts';
import { GroupCommit } from '../log/group-commit.ts';
import { SegmentTable } from '../log/segment.ts';
import { Appender } from './appender.ts';
import { HeldKeys } from './held-keys.ts';
import { SpaceFreeingPolicy } from './space-freeing-policy.ts';
import type { StagedCommitter } from './staging.ts';

test('a full disk leaves no state in memory for new trees that it refused', async () => {
  const reader = new EntryReader({ checksum: crc32, partitioner: murmur3, onCorruption: () => undefined });
  const index = new LogIndex({ segments: new SegmentTable(), reader, partitions: 4 });
  const committer: StagedCommitter = new GroupCommit({
    reserve: { isInUse: false },
    clock: testClock,
    checksum: crc32,
    syncsEachBatch: true,
    segmentBytesMax: 2 ** 20,
    write: () => Promise.reject(new StoreError('DISK_FULL', 'no space')),
    onDurable: () => undefined,
    onFailed: (batch, error) => appender.onFailed(batch, error),
  });
  const appender = new Appender({
    reserve: { isInUse: false },
    spaceFreeingPolicy: new SpaceFreeingPolicy({ index, entryReader: reader }),
    diskFullError: () => new StoreError('DISK_FULL', 'no space'),
    index,
    committer,
    heldKeys: new HeldKeys(testClock),
    floors: new TombstoneFloors({ partitions: 4 }),
    checksum: crc32,
    siblingKeys: new SiblingKeys(),
    homes: new HomeRegions(),
    recordBytesMax: 1_000,
    hintBytesPerTargetMax: 0,
    hintBytesMax: 0,
    retryRead: () => undefined,
  });
  const { token } = createRecord({ key: 'list' });
  for (let wallMs = 1; wallMs < 4; wallMs++) {
    const tree = formatTreeName(token, encodeVersionId({ wallMs, counter: 0, actor: 'n1.a' }));
    const pages = [1, 2].map((page) => ({ tree, record: createRecord({ key: `page ${page}`, wallMs }) }));
    const [outcome] = await appender.addPages(buildRun([], crc32, pages));
    assert.ok(outcome instanceof StoreError);
  }
  assert.equal(index.trees.size, 0);
});
