import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { withoutPosix } from '../../../test/support/skips.ts';
import { BackupSeries } from './backup-series.ts';

function backupIn(folder: string, name: string, file = 'backup.json'): void {
  mkdirSync(join(folder, name));
  writeFileSync(join(folder, name, file), '');
}

const day = (number: number): string => `2026-12-0${number}T030000Z`;

test(
  'a series keeps its last finished backups, and touches nothing else',
  { skip: withoutPosix },
  async (context) => {
    const folder = await temporaryFolder(context);
    const foreign = ['monday', `${day(1)}-n2`, `${day(1)}.copy`];
    for (const name of [...foreign, day(2), day(3), day(5)]) backupIn(folder, name);
    // Unfinished ones don't count, and a recent one may still be running.
    for (const name of [day(1), day(4), day(6)]) backupIn(folder, name, 'backup.json.tmp');
    const removed = await new BackupSeries(folder, undefined).advance(day(5), 2);
    assert.deepEqual(
      removed.map((path) => basename(path)),
      [day(2), day(1)],
    );
    assert.deepEqual(
      readdirSync(folder).toSorted(),
      [...foreign, day(3), day(4), day(5), day(6), 'latest'].toSorted(),
    );
    assert.equal(readlinkSync(join(folder, 'latest')), day(5));
  },
);

test(
  'the new backup is kept although the clock was set back, and gets a free name',
  { skip: withoutPosix },
  async (context) => {
    const folder = await temporaryFolder(context);
    const series = new BackupSeries(folder, undefined);
    for (const name of [day(1), day(9)]) backupIn(folder, name);
    assert.equal(basename(series.nextFolder(Date.parse('2026-12-01T03:00:00.5Z'))), '2026-12-01T030001Z');
    await series.advance(day(1), 1);
    assert.deepEqual(readdirSync(folder).toSorted(), [day(1), 'latest']);
  },
);
