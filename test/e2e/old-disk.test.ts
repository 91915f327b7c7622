/** Real nodes that come back with an older copy of their disk, with an empty one, or beside a copy of themselves. */

import assert from 'node:assert/strict';
import { cp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { hasStatus, formatStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { until } from '../support/wait.ts';
import { waitTimeoutMs } from './wait-timeout.ts';
import { runCommand } from './run-command.ts';
import { serveArgs, serveNode } from './serve-process.ts';

let cluster: TemporaryCluster;
before(async () => {
  cluster = await TemporaryCluster.create({ nodes: 3 });
  await cluster.start();
});
after(() => cluster.remove());

async function put(id: string, key: string): Promise<void> {
  const reply = await cluster.client(id).put(key, `value of ${key}`);
  assert.ok(hasStatus(reply, 204), formatStatus(reply));
}

async function incarnationOf(id: string): Promise<number> {
  const reply = await cluster.client(id).request('GET', '/debug/peers');
  assert.ok(hasStatus(reply, 200), formatStatus(reply));
  const { incarnation }: { incarnation?: unknown } = JSON.parse(reply.body.toString());
  return Number(incarnation);
}

async function logEntriesOf(id: string): Promise<number> {
  const reply = await cluster.client(id).request('GET', '/debug/persist');
  assert.ok(hasStatus(reply, 200), formatStatus(reply));
  const { wal_ops: entries }: { wal_ops?: unknown } = JSON.parse(reply.body.toString());
  return Number(entries);
}

/** The number of entries in a peer's log, as a node has recorded it on disk. */
async function heardEntries(id: string, of: string): Promise<number> {
  const text = await readFile(join(cluster.dataDirectory(id), 'known-peers.json'), 'utf8');
  const { peers }: { peers: readonly (readonly unknown[])[] } = JSON.parse(text);
  return Number(peers.find(([peer]) => peer === of)?.[5]);
}

/** Serves n3 on what is in its folder now; resolves to its log once it was stopped again. */
async function serveUntilNoticed(incarnation: number): Promise<string> {
  const n3 = await serveNode(cluster, 'n3');
  const noticed = await waitUntil(async () => (await incarnationOf('n3').catch(() => 0)) === incarnation, {
    timeoutMs: waitTimeoutMs,
  });
  await cluster.waitForPeers();
  if (noticed) {
    await put('n3', `written as ${incarnation}`);
    const read = await cluster.client('n1').get(`written as ${incarnation}`);
    assert.ok(hasStatus(read, 200), formatStatus(read));
  }
  const { code, stderr } = await n3.end('SIGTERM');
  assert.ok(noticed, stderr);
  // Windows has no SIGTERM, and kills the process instead.
  if (process.platform !== 'win32') assert.equal(code, 0, stderr);
  return stderr;
}

test('a node on an older copy of its disk says so, takes a new incarnation, and serves', async () => {
  const folder = cluster.dataDirectory('n3');
  const copy = join(cluster.folder, 'copy of n3');
  await put('n1', 'before');
  await cluster.stop('n3');
  await cp(folder, copy, { recursive: true });
  await cluster.start('n3');
  await put('n1', 'after');
  assert.equal(await incarnationOf('n3'), 2);
  await cluster.kill('n3');
  await rm(folder, { recursive: true });
  await cp(copy, folder, { recursive: true });
  const log = await serveUntilNoticed(3);
  assert.match(
    log,
    /lost or rolled back to an older copy: this is incarnation 2 \(id \w{8}\), but n\d has already seen incarnation 2 /,
  );
  assert.match(log, /is serving again, as incarnation 3/);
});

test('a copy of a node beside the original is kept out, and exits with a message that names both', async () => {
  await cluster.start('n3');
  const original = await incarnationOf('n1');
  const copy = join(cluster.folder, 'copy of n1');
  // The copy has all data of the original, so it would look like a restart. The lock is removed, as after a move to another machine.
  const isCopied = (source: string): boolean => !source.endsWith('.tmp') && !source.includes('lock-');
  await cp(cluster.dataDirectory('n1'), copy, { recursive: true, filter: isCopied });
  const [port] = await findFreePorts(1);
  const { code, stderr } = await runCommand([
    ...serveArgs(cluster, 'n1', copy),
    '--listen',
    `127.0.0.1:${port}`,
  ]);
  assert.equal(code, 1, stderr);
  assert.match(
    stderr,
    /another process runs as n1: this process is incarnation 2 \(id \w{8}\), but n\d has seen incarnation 1 \(id \w{8}\)\./,
  );
  assert.equal(await incarnationOf('n1'), original);
  await put('n1', 'the original serves');
});

test("a copy made during the node's last run is detected by its shorter log", async () => {
  const folder = cluster.dataDirectory('n3');
  const copy = join(cluster.folder, 'copy of a running n3');
  const incarnation = await incarnationOf('n3');
  // A file that is being published may have been renamed before it is copied; nobody reads it under its temporary name.
  await cp(folder, copy, { recursive: true, filter: (source) => !source.endsWith('.tmp') });
  await put('n3', 'after the copy');
  const written = await logEntriesOf('n3');
  const isHeard = async (): Promise<boolean> => (await heardEntries('n1', 'n3')) >= written;
  await until(isHeard);
  await cluster.kill('n3');
  await rm(folder, { recursive: true });
  await cp(copy, folder, { recursive: true });
  const log = await serveUntilNoticed(incarnation + 2);
  assert.match(
    log,
    /rolled back to an older copy: this is incarnation \d+ \(id \w{8}\), but n\d has already seen incarnation \d+ \(id \w{8}\), whose log has entries that this disk lacks/,
  );
});
