/** `restore --as-of` on real nodes with workers, in two regions, after a whole restore, and after a rollback to the last release. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { findFreePortRange, findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { extractPreviousProgram, withoutRelease } from '../support/releases/previous-release.ts';
import { lastRelease } from '../support/releases/release-list.ts';
import { until } from '../support/wait.ts';
import { markTime, restoreAsOf } from './as-of-commands.ts';
import { mainPath, runCommand } from './run-command.ts';
import { linkRegions, runCli, startRegion } from './small-region.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';

const keys = Array.from({ length: 10 }, (_, index) => `key/${index}`);

async function setAll(cluster: TemporaryCluster, value: string): Promise<void> {
  for (const key of keys) await cluster.client(cluster.ids[0] ?? '').put(key, value);
}

async function readAll(cluster: TemporaryCluster): Promise<string> {
  const replies = await Promise.all(keys.map((key) => cluster.client(cluster.ids[0] ?? '').get(key)));
  return [
    ...new Set(replies.map((reply) => (reply.kind === 'answered' ? reply.body.toString() : ''))),
  ].join();
}

async function run(cluster: TemporaryCluster, main: string, ...words: readonly string[]): Promise<void> {
  const { configPath, dataRoot } = cluster.local;
  const location = [
    '--config',
    configPath,
    ...(['backup', 'upgrade'].includes(words[0] ?? '') ? [] : ['--data-dir', dataRoot]),
  ];
  const { code, stderr } = await runCommand([...words, ...location], { main });
  assert.equal(code, 0, stderr);
}

/** Shows that the history works from now on, but not for `earlierTime`. */
async function assertStartsAfter(cluster: TemporaryCluster, earlierTime: string): Promise<void> {
  await setAll(cluster, 'good');
  const time = await markTime(cluster);
  await setAll(cluster, 'bad');
  assert.match((await restoreAsOf(cluster, earlierTime, '--all')).stderr, /The earliest time that works is/);
  const { code, stderr } = await restoreAsOf(cluster, time, '--all');
  assert.equal(code, 0, stderr);
  assert.equal(await readAll(cluster), 'good');
}

test('it reads the history of every worker, and a whole restore starts that history again', async (t) => {
  const [port = 0] = await findFreePorts(1);
  const nodes = [
    { id: 'n1', addr: `127.0.0.1:${port}`, peerAddr: `127.0.0.1:${await findFreePortRange(2)}`, workers: 2 },
  ];
  const cluster = await TemporaryCluster.create({
    nodes: 1,
    settings: { nodes, n: 1, r: 1, w: 1, timing: patientTiming },
  });
  t.after(() => cluster.remove());
  await cluster.start();
  await assertStartsAfter(cluster, '1h ago');
  const folder = join(cluster.folder, 'backup');
  await run(cluster, mainPath, 'backup', folder);
  await setAll(cluster, 'not in the backup');
  const time = await markTime(cluster);
  await run(cluster, mainPath, 'down');
  await run(cluster, mainPath, 'restore', folder, '--replace');
  await cluster.start();
  await assertStartsAfter(cluster, time);
});

test('only the home region restores a key, and the other region follows', async (t) => {
  const [eu, us] = [await startRegion('e1'), await startRegion('u1')];
  t.after(() => Promise.all([eu.remove(), us.remove()]));
  await Promise.all([eu.start(), us.start()]);
  const unlinkedTime = await markTime(eu);
  await linkRegions(eu, us);
  assert.doesNotMatch(await runCli(eu, 'settings', '--home', 'free/=any'), /^exit code/);
  // Each phase of the move starts the history again.
  for (const region of [eu, us])
    await until(
      async () => /"is_open": ?true/.test(await runCli(region, 'settings', '--json')),
      'free/ is still moving',
    );
  await assertStartsAfter(eu, unlinkedTime);
  await until(async () => (await readAll(us)) === 'good', 'the recovery does not replicate');
  await markTime(us);
  const time = await markTime(eu);
  await setAll(eu, 'bad');
  await eu.client('e1').put('free/1', 'bad');
  await until(async () => (await readAll(us)) === 'bad', 'the writes do not replicate');
  const remote = await restoreAsOf(us, time, '--prefix', 'key/');
  assert.equal(remote.code, 1);
  assert.match(remote.stdout, /^10 keys not restored, at home in another region/m);
  assert.match((await restoreAsOf(eu, time, '--all')).stdout, /^1 key not restored, active-active/m);
  assert.equal(await readAll(eu), 'good');
});

test(
  'the history starts only once a rollback to the last release is impossible',
  { skip: withoutRelease(lastRelease) },
  async (t) => {
    const { main: former, folder } = await extractPreviousProgram(lastRelease);
    t.after(() => rm(folder, { recursive: true, force: true }));
    const settings = { n: 1, r: 1, w: 1, upgrade: 'manual', timing: patientTiming };
    const cluster = await TemporaryCluster.create({ nodes: 1, settings });
    t.after(() => cluster.remove());
    for (const [index, main] of [former, mainPath, former, mainPath].entries()) {
      if (index > 0) await run(cluster, main, 'down');
      await run(cluster, main, 'up', '--wait', String(waitTimeoutMs / 1_000));
      await setAll(cluster, `release ${index}`);
      assert.match(
        (await restoreAsOf(cluster, '0s ago', '--all')).stderr,
        / has no history\nNo time works at present/,
      );
    }
    const time = new Date().toISOString();
    await run(cluster, mainPath, 'upgrade');
    await assertStartsAfter(cluster, time);
  },
);
