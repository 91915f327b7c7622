/** Backups of five nodes, of which some are up but cannot make a copy. */

import assert from 'node:assert/strict';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { snapshotsFolder } from '../../src/platform/disk/backup-snapshots.ts';
import { formatStatus, hasStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { readManifest } from '../../src/tools/backup/backup-manifest.ts';
import { eachInParallel } from './load.ts';
import { runCommand, type CommandResult } from './run-command.ts';
import { patientTiming } from './wait-timeout.ts';

test('a backup skips a node whose copy fails twice, but never W nodes, and has every acknowledged write', async (t) => {
  const cluster = await TemporaryCluster.create({ nodes: 5, settings: { timing: patientTiming } });
  const target = await TemporaryCluster.create({
    nodes: 1,
    settings: { n: 1, r: 1, w: 1, timing: patientTiming },
  });
  t.after(() => Promise.all([cluster.remove(), target.remove()]));
  await Promise.all([cluster.start(), target.start()]);
  const keys = Array.from({ length: 100 }, (_, index) => `key ${index}`);
  await eachInParallel(keys, 16, async (key) => {
    const reply = await cluster.client('n3').put(key, key);
    assert.ok(hasStatus(reply, 204), formatStatus(reply));
  });
  const series = join(cluster.folder, 'series');
  const backUp = (retries: number): Promise<CommandResult> =>
    runCommand([
      'backup',
      series,
      '--keep',
      '1',
      '--retries',
      String(retries),
      '--config',
      cluster.local.configPath,
    ]);
  /** Puts a file where the node wants to create the folder of its copy. */
  const breakCopies = async (id: string): Promise<void> => {
    const path = join(cluster.dataDirectory(id), snapshotsFolder);
    await rm(path, { recursive: true, force: true });
    await writeFile(path, '');
  };

  await breakCopies('n3');
  const skipping = await backUp(4);
  assert.equal(skipping.code, 0, skipping.stderr);
  assert.match(skipping.stderr, /n3: .*Trying again.*n3: .*Starting again without n3\./s);
  assert.match(skipping.stdout, /is a backup of 4 nodes \(not included: n3\)/);
  const latest = join(series, 'latest');
  assert.equal((await readManifest(latest)).isComplete, true);
  const backups = await readdir(series);

  await breakCopies('n4');
  assert.equal((await backUp(2)).code, 1);
  await cluster.kill('n4');
  const withOneDown = await backUp(2);
  assert.equal(withOneDown.code, 1);
  assert.doesNotMatch(withOneDown.stderr, /Starting again/);
  assert.deepEqual(await readdir(series), backups);

  const merge = await runCommand(['restore', latest, '--merge', '--config', target.local.configPath]);
  assert.equal(merge.code, 0, merge.stderr);
  await eachInParallel(keys, 16, async (key) => {
    const reply = await target.client('n1').get(key);
    assert.equal(reply.kind === 'answered' && reply.body.toString(), key);
  });
});
