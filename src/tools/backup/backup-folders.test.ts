import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import type { Dot } from '../../core/record/dot.ts';
import { encodeIntent } from '../../core/record/write-intent.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { createInitialRecord } from '../../core/cluster/cluster-record.ts';
import { actorChecksum } from '../../core/record/history.ts';
import { encodeLedger, ledgerKey } from '../../core/transactions/ledger.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { FileDisk } from '../../platform/disk/file-disk.ts';
import { SystemClock } from '../../platform/system-clock.ts';
import { SystemRandom } from '../../platform/system-random.ts';
import { zlibChecksum } from '../../platform/zlib-checksum.ts';
import { silentObserver } from '../../ports/observer.ts';
import { openLogStore } from '../../storage/log-store.ts';
import type { Store } from '../../storage/store.ts';
import { openBackup } from './backup-folders.ts';

const id = 'n1' as NodeId;
const clusterRecord = createInitialRecord(
  [{ id, weight: 1, zone: '', address: '127.0.0.1:7001', clients: '' }],
  {
    partitions: 1,
    replicas: 1,
  },
);
const ledger = ledgerKey('n1', 0);
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const at = (wallMs: number): Dot => ({ wallMs, counter: 0, actor: 'n1.a' });

function openStore(root: string): Promise<Store> {
  return openLogStore({
    disk: new FileDisk({ root: join(root, id) }),
    partitions: 1,
    checksum: zlibChecksum,
    clock: new SystemClock(),
    random: new SystemRandom(),
    observer: silentObserver,
    durability: { mode: 'always' },
  });
}

async function listBackup(root: string): Promise<readonly string[]> {
  await using records = await openBackup(root, [id], clusterRecord);
  const found: string[] = [];
  const decoder = new TextDecoder();
  for await (const page of records.readBatches(0)) {
    for (const { key, version } of page)
      found.push(`${decoder.decode(key)}: ${decoder.decode(version.value)}`);
  }
  return found.sort();
}

test('a backup has all of a multi-key transaction or none of it, as its transaction record says [slow]', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'backup-'));
  t.after(() => rm(root, { recursive: true }));
  const store = await openStore(root);
  const history = { ancestors: [], isComplete: true, isRewrite: false };
  for (const [dot, name] of [
    [at(7), 'done'],
    [at(8), 'open'],
  ] as const) {
    for (const key of [bytes(`${name} 1`), bytes(`${name} 2`)]) {
      const before = encodeRecord({ key, dot: at(5), value: bytes('old') }, zlibChecksum, murmur3);
      const after = encodeRecord({ key, dot, value: bytes('new'), history }, zlibChecksum, murmur3);
      await store.merge(
        encodeIntent({ key, token: murmurHash(key), dot }, { ledger, before, after }, zlibChecksum),
      );
    }
  }
  const value = encodeLedger([{ dot: at(7), isCommitted: true, keys: [] }]);
  await store.merge(encodeRecord({ key: ledger, dot: at(9), value, history }, zlibChecksum, murmur3));
  await store.close();
  assert.deepEqual(await listBackup(root), ['done 1: new', 'done 2: new', 'open 1: old', 'open 2: old']);
});

test('an intent in a backup is rolled back if its ledger is a tombstone', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'backup-'));
  t.after(() => rm(root, { recursive: true }));
  const store = await openStore(root);
  const key = bytes('open');
  const before = encodeRecord({ key, dot: at(5), value: bytes('old') }, zlibChecksum, murmur3);
  const after = encodeRecord({ key, dot: at(7), value: bytes('new') }, zlibChecksum, murmur3);
  await store.merge(
    encodeIntent({ key, token: murmurHash(key), dot: at(7) }, { ledger, before, after }, zlibChecksum),
  );
  const history = { ancestors: [], isComplete: true, isRewrite: true };
  await store.merge(
    encodeRecord({ key: ledger, dot: at(6), tombstone: true, history }, zlibChecksum, murmur3),
  );
  await store.close();
  assert.deepEqual(await listBackup(root), ['open: old']);
});

test('a backup has a hinted write or delete, although a later transaction holds the older value in an intent', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'backup-'));
  t.after(() => rm(root, { recursive: true }));
  const store = await openStore(root);
  for (const [name, content] of Object.entries({
    deleted: { tombstone: true },
    set: { value: bytes('hinted') },
  })) {
    const key = bytes(name);
    const before = encodeRecord({ key, dot: at(5), value: bytes('old') }, zlibChecksum, murmur3);
    const intent = { ledger, before, after: before };
    await store.merge(encodeIntent({ key, token: murmurHash(key), dot: at(7) }, intent, zlibChecksum));
    await store.putHint('n2' as NodeId, encodeRecord({ key, dot: at(6), ...content }, zlibChecksum, murmur3));
  }
  await store.close();
  assert.deepEqual(await listBackup(root), ['deleted: ', 'set: hinted']);
});

test("a backup has a hinted write of the new home region, although the region has adopted the former home's later write", async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'backup-'));
  t.after(() => rm(root, { recursive: true }));
  const store = await openStore(root);
  const takeover = { wallMs: 5, counter: 0, nodeSum: actorChecksum(id) };
  const history = { ancestors: [], isComplete: true, isRewrite: false, written: at(8), takeover };
  for (const [name, actor] of Object.entries({ 'new home': 'n1.a', 'former home': 'e1.a' })) {
    const key = bytes(name);
    await store.merge(
      encodeRecord({ key, dot: at(9), value: bytes('adopted'), history }, zlibChecksum, murmur3),
    );
    const hint = encodeRecord(
      { key, dot: { ...at(6), actor }, value: bytes('hinted') },
      zlibChecksum,
      murmur3,
    );
    await store.putHint('n2' as NodeId, hint);
  }
  await store.close();
  assert.deepEqual(await listBackup(root), ['former home: adopted', 'new home: hinted']);
});
