import assert from 'node:assert/strict';
import {
  mkdirSync,
  readdirSync,
  readlinkSync,
  rmdirSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { withoutPosix } from '../../../test/support/skips.ts';
import type { NodeId } from '../../core/config.ts';
import { latestLevel } from '../../core/cluster/cluster-level.ts';
import { createInitialRecord } from '../../core/cluster/cluster-record.ts';
import { lockDirectory } from '../../platform/disk/directory-lock.ts';
import { currentProcessIdentity } from '../../platform/disk/process-identity.ts';
import { beginManifest, recordNodeFolder, writeManifest } from './backup-manifest.ts';
import { BackupSeries } from './backup-series.ts';
import { removeInterruptedBackup } from './interrupted-backup.ts';

const [shop, staging] = ['a'.repeat(32), 'b'.repeat(32)];
const day = (number: number): string => `2026-12-0${number}T030000Z`;

async function begin(folder: string, name: string): Promise<string> {
  const backup = join(folder, name);
  mkdirSync(join(backup, 'n1'), { recursive: true });
  await beginManifest(backup);
  await recordNodeFolder(backup, 'n1' as NodeId);
  return backup;
}

async function finish(backup: string, head: { readonly id?: string }): Promise<void> {
  const address = 'n1:9001';
  const member = { id: 'n1' as NodeId, zone: '', weight: 1, address, clients: address };
  const record = createInitialRecord([member], { partitions: 4, replicas: 1, level: latestLevel, ...head });
  await writeManifest(backup, { made: '', replicas: 1, record, nodes: [{ id: member.id, files: [] }] });
}

test(
  'a series keeps its last finished backups, and touches nothing else',
  { skip: withoutPosix },
  async (context) => {
    const folder = await temporaryFolder(context);
    const foreign = ['monday', `${day(1)}-n2`, `${day(1)}.copy`];
    for (const name of [...foreign, day(2), day(3), day(5)])
      await finish(await begin(folder, name), { id: shop });
    // Unfinished ones don't count, and may still be running.
    for (const name of [day(1), day(4)]) await begin(folder, name);
    const { removed } = await new BackupSeries(folder, undefined).rotate(day(5), 2);
    assert.deepEqual(removed, [join(folder, day(2))]);
    assert.deepEqual(
      readdirSync(folder).toSorted(),
      [...foreign, day(1), day(3), day(4), day(5), 'latest'].toSorted(),
    );
    assert.equal(readlinkSync(join(folder, 'latest')), day(5));
  },
);

test('the new backup is kept although the clock was set back, and gets a free name', async (context) => {
  const folder = await temporaryFolder(context);
  const series = new BackupSeries(folder, undefined);
  for (const name of [day(1), day(9)]) await finish(await begin(folder, name), { id: shop });
  const next = await series.begin(Date.parse('2026-12-01T03:00:00.5Z'));
  assert.equal(basename(next), '2026-12-01T030001Z');
  rmdirSync(next);
  await series.rotate(day(1), 1);
  assert.deepEqual(readdirSync(folder).toSorted(), [day(1), 'latest']);
});

test('backups with another cluster id, without one, or with an unreadable manifest are kept and listed', async (context) => {
  const folder = await temporaryFolder(context);
  const clusters = [{ id: shop }, { id: staging }, {}, { id: shop }, { id: shop }, { id: shop }];
  for (const [index, cluster] of clusters.entries())
    await finish(await begin(folder, day(index + 1)), cluster);
  writeFileSync(join(folder, day(4), 'backup.json'), '{');
  const { removed, retained } = await new BackupSeries(folder, undefined).rotate(day(6), 2);
  assert.deepEqual(removed, [join(folder, day(1))]);
  assert.match(
    retained.map((other) => `${basename(other.folder)} ${other.reason}`).join('\n'),
    /^2026-12-04.* cannot be read\n2026-12-03.* no cluster id.*\n2026-12-02.* cluster id b{32}: .*$/,
  );
});

test('a cluster without an id prunes nothing, since it cannot tell its own backups', async (context) => {
  const folder = await temporaryFolder(context);
  const clusters = [{}, { id: shop }, {}];
  for (const [index, cluster] of clusters.entries())
    await finish(await begin(folder, day(index + 1)), cluster);
  const { removed } = await new BackupSeries(folder, undefined).rotate(day(3), 1);
  assert.deepEqual(removed, []);
});

test('an unfinished backup is removed only once its writer is gone', async (context) => {
  const folder = await temporaryFolder(context);
  const { pid, realm } = currentProcessIdentity();
  const [killed, running, finished] = [
    await begin(folder, day(1)),
    await begin(folder, day(2)),
    await begin(folder, day(3)),
  ];
  // An earlier release took no lock, so nothing is known about this writer.
  await begin(folder, day(4));
  await finish(finished, { id: shop });
  for (const backup of [killed, finished]) writeFileSync(join(backup, `lock-${pid}-1-${realm}`), '');
  const release = await lockDirectory(running);
  assert.deepEqual(await new BackupSeries(folder, undefined).removeInterruptedBackups(), [killed]);
  await release();
  assert.deepEqual(readdirSync(folder).toSorted(), [day(2), day(3), day(4)]);
});

test('the empty folder of a backup that was killed before it copied anything is removed, once it is old', async (context) => {
  const folder = await temporaryFolder(context);
  const series = new BackupSeries(folder, undefined);
  const [killed, waiting] = [await series.begin(0), await series.begin(0)];
  const finished = await begin(folder, day(1));
  await finish(finished, { id: shop });
  for (const backup of [killed, finished]) utimesSync(backup, 1, 1);
  context.mock.method(Date, 'now', () => statSync(waiting).mtimeMs + 1_000);
  assert.deepEqual(await series.removeInterruptedBackups(), [killed]);
  assert.deepEqual(readdirSync(folder).toSorted(), [basename(waiting), day(1)]);
});

test('a frozen writer on another machine cannot finish a backup that was removed, and other files stay', async (context) => {
  const backup = await begin(await temporaryFolder(context), 'monday');
  for (const name of ['lock-1-5-deadbeef-4-other-host', 'notes.txt']) writeFileSync(join(backup, name), '');
  mkdirSync(join(backup, 'tuesday'));
  assert.ok(await removeInterruptedBackup(backup, { staleAfterMs: 10 }));
  await assert.rejects(finish(backup, { id: shop }), { code: 'ENOENT' });
  assert.deepEqual(readdirSync(backup).toSorted(), ['notes.txt', 'tuesday']);
});

test('backups that begin in the same second get their own folders, and do not prune each other', async (context) => {
  const folder = await temporaryFolder(context);
  await finish(await begin(folder, day(1)), { id: shop });
  const runs = await Promise.all(
    [0, 1].map(async () => {
      const series = new BackupSeries(folder, undefined);
      return { series, name: basename(await series.begin(Date.UTC(2026, 11, 2))) };
    }),
  );
  assert.notEqual(runs[0]?.name, runs[1]?.name);
  for (const { name } of runs) await finish(await begin(folder, name), { id: shop });
  const removed: string[] = [];
  for (const { series, name } of runs) removed.push(...(await series.rotate(name, 1)).removed);
  assert.deepEqual(removed, [join(folder, day(1))]);
});
