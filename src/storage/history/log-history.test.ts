/** A store can be read as of any time since its history's start, and the history gives way to everything else. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  openTestStore,
  subdirectory,
  type TestOptions,
} from '../../../test/support/storage/log-store-harness.ts';
import { finishesBeforePowerCut } from '../../../test/support/storage/power-cut.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { keyToString } from '../../core/record/key-bytes.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import type { LogStore } from '../log-store.ts';
import type { HistoryPolicy } from './log-history.ts';

const options: TestOptions = {
  segmentBytesMax: 8_000,
  compactionDeadBytesMin: 0,
  checkpointAfterBytes: 8_000,
};
const firstMs = 1_000;

/** A store in which the key `hot` gets a version in every millisecond. Each value starts with its time. */
class Subject {
  readonly disk = new SimDisk();
  policy: Partial<HistoryPolicy> | undefined = {};
  nowMs = firstMs;
  store!: LogStore;
  #copyCount = 0;

  static async start(): Promise<Subject> {
    const subject = new Subject();
    await subject.open();
    await subject.write(1);
    await subject.tick();
    return subject;
  }

  get startMs(): number | undefined {
    return this.store.status().historyStartMs;
  }

  async open(): Promise<void> {
    this.store = await openTestStore(this.disk.session(), options);
    this.store.history.policy = () =>
      this.policy && { basis: 'a', nowMs: this.nowMs, retentionMs: 1_000_000, storeCount: 1, ...this.policy };
  }

  async write(count: number, key = 'hot'): Promise<void> {
    for (let index = 0; index < count; index++) {
      const wallMs = ++this.nowMs;
      await this.store.merge(createRecord({ key, value: `${wallMs} secret`.padEnd(900), wallMs }));
    }
  }

  /** Does what a heartbeat does, and waits for the maintenance. */
  async tick(): Promise<void> {
    await this.store.probeDisk();
    await this.store.checkpoint();
  }

  async copy(asOfMs: number): Promise<string> {
    const path = `copy ${this.#copyCount++}`;
    await this.store.copyPast(path, {
      asOfMs,
      selects: (key) => keyToString(key) === 'hot',
      importedAgeMsMax: 0,
    });
    return path;
  }

  /** The time in the value that `hot` had. */
  async read(asOfMs: number): Promise<number> {
    const path = await this.copy(asOfMs);
    const copy = await openTestStore(subdirectory(this.disk, path), options);
    const { key, token } = createRecord({ key: 'hot' });
    const value = new TextDecoder().decode((await copy.get(key, token))?.version.value);
    await copy.close();
    for (const file of this.list(`${path}/`)) this.disk.removeNow(file);
    return Number.parseInt(value);
  }

  async assertExact(step = 1): Promise<void> {
    const { startMs = Infinity } = this;
    for (let timeMs = startMs; timeMs <= this.nowMs; timeMs += step)
      assert.equal(await this.read(timeMs), timeMs);
  }

  list(part: string): readonly string[] {
    return this.disk.paths().filter((path) => path.includes(part));
  }

  sumBytes(part: string): number {
    return this.list(part).reduce((sum, path) => sum + (this.disk.readNow(path)?.length ?? 0), 0);
  }
}

test('every time since the start can be read after compactions and a restart, and no earlier one', async () => {
  const subject = await Subject.start();
  await subject.write(80);
  await subject.tick();
  assert.ok(subject.store.status().logBytes < 30_000, 'the log has been compacted');
  await subject.store.close();
  await subject.open();
  assert.equal(subject.startMs, firstMs + 1);
  assert.equal(subject.store.status().historyBytes, subject.sumBytes('.history'));
  await subject.assertExact();
  await assert.rejects(subject.read(firstMs), { code: 'NOT_FOUND' });
});

test('a copy has no other keys and no later versions, however long the history is', async () => {
  const subject = await Subject.start();
  const sizeOfCopy = async (): Promise<number> => subject.sumBytes(`${await subject.copy(firstMs + 1)}/`);
  const before = await sizeOfCopy();
  await subject.write(100, 'other');
  await subject.write(100);
  await subject.tick();
  assert.equal(await sizeOfCopy(), before);
});

test('files that are older than the retention are reused', async () => {
  const subject = await Subject.start();
  subject.policy = { retentionMs: 30 };
  await subject.write(200);
  await subject.tick();
  assert.equal(subject.startMs, subject.nowMs - 30);
  assert.ok(subject.sumBytes('.history') - subject.sumBytes('.spare') < 80_000);
  await subject.assertExact();
  subject.nowMs += 100;
  await subject.tick();
  assert.equal(subject.store.status().historyBytes, 0);
  assert.notDeepEqual(subject.list('.spare'), []);
});

for (const storeCount of [1, 2]) {
  test(`the history of one of ${storeCount} stores keeps to its share of a quarter of the free space`, async () => {
    const subject = await Subject.start();
    subject.policy = { storeCount };
    subject.disk.capacityBytes = subject.disk.usedBytes + 400_000;
    await subject.write(300);
    await subject.tick();
    await subject.tick();
    const { historyBytes, sharedHistoryBytes } = subject.store.status();
    const share = sharedHistoryBytes / ((await subject.disk.availableBytes()) + sharedHistoryBytes);
    assert.ok(share > 0.1 && share <= 0.25, `${historyBytes} bytes are ${share}`);
    assert.ok((subject.startMs ?? 0) > firstMs + 100);
    await subject.assertExact(5);
  });
}

test('a disk that fills up ends the history, and refuses no write, whether in a segment or at its end', async () => {
  for (let count = 60; count < 70; count++) {
    const subject = await Subject.start();
    await subject.write(count);
    await subject.tick();
    subject.disk.capacityBytes = subject.disk.usedBytes;
    await subject.write(12);
    assert.equal(subject.store.status().state, 'open');
    assert.equal(subject.startMs, undefined);
    assert.deepEqual(subject.list('.history'), []);
    subject.disk.capacityBytes = Infinity;
    await subject.tick();
    assert.equal(subject.startMs, subject.nowMs);
  }
});

test('after a power cut at any operation, the history is exact or has ended [slow]', async () => {
  let keptCount = 0;
  for (let at = 0, isDone = false; !isDone; at++) {
    const subject = await Subject.start();
    subject.policy = { retentionMs: 14 };
    await subject.write(20);
    await subject.tick();
    isDone = await finishesBeforePowerCut(subject.disk, at, () =>
      subject.write(12).then(() => subject.tick()),
    );
    if (isDone) subject.disk.crash();
    subject.policy = {};
    await subject.open();
    const { key, token } = createRecord({ key: 'hot' });
    subject.nowMs = (await subject.store.get(key, token))?.wallMs ?? 0;
    if (subject.startMs !== undefined) keptCount++;
    await subject.assertExact(3);
  }
  assert.ok(keptCount > 50);
});

const endings: Readonly<Record<string, (subject: Subject) => Promise<unknown>>> = {
  'a full compaction': ({ store }) => store.compactNow(),
  'the end of a rebuild': ({ store }) => store.recordLoss('damaged').then(() => store.clearLoss()),
  'a policy without history': (subject) => ((subject.policy = undefined), subject.tick()),
  'another basis': (subject) => ((subject.policy = { basis: 'b' }), subject.tick()),
  'a file that somebody deletes': async (subject) => {
    await subject.store.close();
    subject.disk.removeNow(subject.list('.history')[1] ?? '');
    await subject.open();
  },
  'a corrupt history.json': async (subject) => {
    await subject.store.close();
    subject.disk.corrupt('history.json', 50, 1);
    await subject.open();
  },
};
for (const [cause, end] of Object.entries(endings)) {
  test(`${cause} ends the history, and deletes its files`, async () => {
    const subject = await Subject.start();
    await subject.write(60);
    await subject.tick();
    await end(subject);
    await assert.rejects(subject.read(subject.nowMs - 1), { code: 'NOT_FOUND' });
    assert.deepEqual(subject.list('.history'), []);
  });
}

test('a full compaction erases the overwritten values from all files', async () => {
  const subject = await Subject.start();
  await subject.write(60);
  await subject.tick();
  const findOld = (): readonly string[] =>
    subject.list('').filter((path) => Buffer.from(subject.disk.readNow(path) ?? []).includes('1005 secret'));
  assert.notDeepEqual(findOld(), []);
  await subject.store.compactNow();
  assert.deepEqual(findOld(), []);
});

test('a history that starts in the future of a corrected clock starts again', async () => {
  const subject = await Subject.start();
  subject.policy = { basis: 'b', nowMs: 10_000_000 };
  await subject.tick();
  subject.policy = { basis: 'b' };
  await subject.tick();
  assert.equal(subject.startMs, subject.nowMs);
});

test('a backup has nothing of the history', async () => {
  const subject = await Subject.start();
  await subject.write(60);
  await subject.store.backup('backup');
  assert.notDeepEqual(subject.list('.history'), []);
  assert.deepEqual(
    subject.list('backup/').filter((path) => path.includes('history')),
    [],
  );
});

test('a corrupt file of the history is refused, and so is a copy that would fill the disk', async () => {
  const subject = await Subject.start();
  await subject.write(60);
  await subject.tick();
  subject.disk.capacityBytes = subject.disk.usedBytes + 20_000;
  await assert.rejects(subject.read(firstMs + 1), { code: 'DISK_FULL' });
  subject.disk.capacityBytes = Infinity;
  subject.disk.corrupt(subject.list('.history')[0] ?? '', 5_000, 1);
  await assert.rejects(subject.read(firstMs + 1), { code: 'LOG_CORRUPT' });
});
