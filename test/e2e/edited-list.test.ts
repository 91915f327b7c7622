/** What `up` and `serve` do after an edit of the node list that the stored membership overrules. */

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { checkReadiness } from '../../src/program/api-client/health-check.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { runCommand } from './run-command.ts';
import { serveArgs, ServeProcess } from './serve-process.ts';

test('up prints the command that joins a listed node, and more workers or partitions are refused', async (t) => {
  const cluster = await TemporaryCluster.create({ nodes: 2, settings: { n: 2, r: 1, w: 2 } });
  t.after(() => cluster.remove());
  await cluster.start();
  await cluster.waitUntilSettled();
  const { configPath, dataRoot } = cluster.local;
  const file = JSON.parse(await readFile(configPath, 'utf8')) as { readonly nodes: readonly object[] };
  const relist = (...nodes: readonly unknown[]): Promise<void> =>
    writeFile(configPath, JSON.stringify({ ...file, nodes }));

  await relist(...file.nodes, { id: 'n3', addr: '127.0.0.1:1' });
  const up = await runCommand(['up', '--config', configPath, '--data-dir', dataRoot]);
  assert.match(up.stdout + up.stderr, /To add n3, run: .*start n3 --join/);
  assert.equal(existsSync(join(dataRoot, 'n3')), false);

  await cluster.stop('n1');
  await cluster.start('n1');
  const log = await readFile(join(dataRoot, 'n1', 'node.log'), 'utf8');
  assert.match(log, /lists n1, n2, n3, but the members are n1, n2\./);

  await cluster.stop('n1');
  await relist({ ...file.nodes[0], peerAddr: '127.0.0.1:2', workers: 2 }, file.nodes[1]);
  const { code, stderr } = await runCommand(serveArgs(cluster, 'n1'));
  assert.equal(code, 2, stderr);
  assert.match(stderr, /the worker count of n1 is 1 in the cluster, and can't change to 2\. Undo the edit/);
  assert.equal(existsSync(join(dataRoot, 'n1', 'worker-2')), false);

  await writeFile(configPath, JSON.stringify({ ...file, vnodes: 8 }));
  const repartitioned = await runCommand(serveArgs(cluster, 'n1'));
  assert.equal(repartitioned.code, 2, repartitioned.stderr);
  assert.match(repartitioned.stderr, /128 partitions, not 16: the partition count is fixed/);
});

test('a listed node joins as it advises, and the longer list restores a backup onto empty disks', async (t) => {
  const cluster = await TemporaryCluster.create({ nodes: 2, settings: { n: 2, r: 1, w: 2 } });
  t.after(() => cluster.remove());
  await cluster.start();
  await cluster.waitUntilSettled();
  const { configPath, dataRoot } = cluster.local;
  const file = JSON.parse(await readFile(configPath, 'utf8')) as { readonly nodes: readonly object[] };
  const [port] = await findFreePorts(1);
  const nodes = [...file.nodes, { id: 'n3', addr: `127.0.0.1:${port}` }];
  await writeFile(configPath, JSON.stringify({ ...file, nodes }));

  const folder = join(dataRoot, 'n3');
  const args = serveArgs(cluster, 'n3', folder);
  const listed = await runCommand(args);
  const advice = /move its data directory away, start it with "mini-dynamo serve --id n3 --join ([^"]+)"/;
  const [, seed = ''] = advice.exec(listed.stdout + listed.stderr) ?? assert.fail(listed.stderr);
  await rm(folder, { recursive: true });
  const joined = new ServeProcess([...args, '--join', seed]);
  t.after(() => joined.end('SIGKILL'));
  const isReady = async (): Promise<boolean> =>
    (await checkReadiness({ host: '127.0.0.1', port: port ?? 0 })).kind === 'ok';
  await joined.waitUntil(isReady);

  const run = async (...words: readonly string[]): Promise<void> => {
    const { code, stderr } = await runCommand([...words, '--config', configPath]);
    assert.equal(code, 0, stderr);
  };
  const backup = join(cluster.folder, 'backup');
  await run('backup', backup);
  await run('down', '--data-dir', dataRoot);
  await rm(dataRoot, { recursive: true });
  await run('restore', backup, '--data-dir', dataRoot);
  await run('up', '--data-dir', dataRoot);
});
