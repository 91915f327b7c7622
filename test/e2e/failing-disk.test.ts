/**
 * On real disks that fail: a write that cannot be made durable is not acknowledged,
 * reads continue, the node says what is wrong, and recovers. `fsync.test.ts` has the fsync that fails.
 *
 * The faults need a small `tmpfs` and `strace`; where a sandbox forbids one, its test says so and is skipped.
 */

import assert from 'node:assert/strict';
import { execFile, type ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';

import { Redis } from 'ioredis';

import { findRunningProcess } from '../../src/server/pid-file.ts';
import { unsupported, withoutLinux, withoutProgram } from '../support/skips.ts';
import { hasStatus, formatStatus, type KeyClient } from '../../src/program/api-client/key-client.ts';
import { checkHealth } from '../../src/program/api-client/health-check.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { until } from '../support/wait.ts';
import { injectIntoSyncs } from './inject-into-syncs.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';
import { serveArgs, serveNode, ServeProcess } from './serve-process.ts';
import { mountSmallDisk } from './small-disk.ts';

const run = promisify(execFile);
const alone = { n: 1, r: 1, w: 1, timing: patientTiming };
const kibibyte = 1024;

test('a full disk refuses writes, serves reads, says so, and recovers when there is space', async (context) => {
  const disk = await smallDisk(context, '24m');
  if (disk === undefined) return;
  const ballast = join(disk, 'ballast');
  await writeFile(ballast, Buffer.alloc(8 * 1024 * kibibyte));
  const cluster = await TemporaryCluster.create({ nodes: 1, settings: alone, dataRoot: join(disk, 'data') });
  context.after(() => cluster.remove());
  const n1 = await serveNode(cluster, 'n1');
  const client = cluster.client('n1');

  const { acknowledged, refusal } = await writeUntilRefused(client);
  assert.ok(acknowledged.size > 50, `only ${acknowledged.size} writes fitted`);
  assert.match(refusal, /^507 .*"code":"DISK_FULL"/);
  for (const [key, value] of acknowledged) await expectRead(client, key, value);
  // Seconds after a refusal, the node is healthy again if smaller writes fit. So each check follows a write.
  const saysFull = async (): Promise<boolean> => {
    await client.put(`more-${Math.random()}`, 'x'.repeat(100 * kibibyte));
    const health = await checkHealth(cluster.node('n1').address);
    return health.kind === 'failed' && health.message.includes('DISK_FULL');
  };
  await until(saysFull, 'the node calls itself healthy with a full disk');

  await rm(ballast);
  const recovered = await waitUntil(async () => hasStatus(await client.put('after', 'space'), 204), {
    timeoutMs: waitTimeoutMs,
  });
  assert.ok(recovered, 'there is space, but writes are still refused');
  const well = await waitUntil(async () => (await checkHealth(cluster.node('n1').address)).kind === 'ok', {
    timeoutMs: waitTimeoutMs,
  });
  assert.ok(well, 'there is space, but the node still calls itself unwell');

  // What was acknowledged around the full disk is there after a power cut, too.
  await n1.end('SIGKILL');
  await serveNode(cluster, 'n1');
  await expectRead(client, 'after', 'space');
  for (const [key, value] of acknowledged) await expectRead(client, key, value);
});

test('a node that was killed on a disk without a free byte starts, says that it is full, and serves reads', async (context) => {
  const disk = await smallDisk(context, '8m');
  if (disk === undefined) return;
  const cluster = await TemporaryCluster.create({ nodes: 1, settings: alone, dataRoot: join(disk, 'data') });
  context.after(() => cluster.remove());
  const client = cluster.client('n1');
  let node = await serveNode(cluster, 'n1');
  const { acknowledged } = await writeUntilRefused(client);
  for (let attempt = 1; attempt <= 3; attempt++) {
    await node.end('SIGKILL');
    // Another program takes what is left.
    await writeFile(join(disk, `other-${attempt}`), Buffer.alloc(8 * 1024 * kibibyte)).catch(() => undefined);
    node = await serveNode(cluster, 'n1');
    for (const [key, value] of acknowledged) await expectRead(client, key, value);
    assert.match(formatStatus(await client.put('more', 'x'.repeat(100 * kibibyte))), /^507 /);
  }
});

test('with one full disk of three, quorums are met by the others and a write to all replicas fails', async (context) => {
  const disk = await smallDisk(context, '8m');
  if (disk === undefined) return;
  const cluster = await TemporaryCluster.create({ nodes: 3 });
  context.after(() => cluster.remove());
  await mkdir(cluster.local.dataRoot, { recursive: true });
  await run('ln', ['-s', disk, cluster.dataDirectory('n3')]);
  await cluster.start();
  const value = 'x'.repeat(64 * kibibyte);
  let refusal = '';
  // A batch of writes may be refused where a single one still fits. So each write waits for n3, and is judged by what n3 holds.
  const isFull = async (): Promise<boolean> => {
    const key = `fill-${Math.random()}`;
    const all = await cluster.client('n1').put(key, value, '?w=3');
    if (hasStatus(all, 204)) {
      const held = await cluster.client('n3').fetchLocalRecord(key);
      assert.equal(held.kind, 'value', 'a write was acknowledged as held by a node without space');
      return false;
    }
    refusal = formatStatus(all);
    const health = await checkHealth(cluster.node('n3').address);
    return health.kind === 'failed' && health.message.includes('DISK_FULL');
  };
  assert.ok(
    await waitUntil(isFull, { timeoutMs: waitTimeoutMs, intervalMs: 0 }),
    'n3 never said that its disk is full',
  );
  assert.match(refusal, /^50[37] .*"outcome":"unknown"/);
  const acknowledged = 'by-the-others';
  const quorum = await cluster.client('n1').put(acknowledged, value);
  assert.ok(hasStatus(quorum, 204), formatStatus(quorum));
  // It still coordinates writes, and so it is ready.
  const [through, ready] = [
    await cluster.client('n3').put('through-n3', value),
    await cluster.client('n3').request('GET', '/ready'),
  ];
  assert.ok(
    hasStatus(through, 204) && hasStatus(ready, 200),
    `${formatStatus(through)}\n${formatStatus(ready)}`,
  );
  // Uses another value than the refused one, which the other two nodes may still be writing.
  const read = await cluster.client('n3').get(acknowledged);
  assert.ok(hasStatus(read, 200), `the node without space does not serve reads: ${formatStatus(read)}`);
});

test('a node whose log lies on a full disk starts, serves and stops as any other', async (context) => {
  if (!existsSync('/dev/full')) return context.skip(unsupported('there is no /dev/full'));
  const cluster = await TemporaryCluster.create({ nodes: 1, settings: alone });
  context.after(() => cluster.remove());
  const node = new ServeProcess(serveArgs(cluster, 'n1'), { logPath: '/dev/full' });
  await node.waitUntil(async () => hasStatus(await cluster.client('n1').put('a', 'kept'), 204));
  assert.equal((await node.end('SIGTERM')).code, 0);
});

test(
  'a Sentinel client leaves a master whose fsyncs hang, and the node is ready again after the hang',
  { skip: withoutLinux || withoutProgram('strace') },
  async (context) => {
    const cluster = await TemporaryCluster.create({ nodes: 3 });
    let strace: ChildProcess | undefined = undefined;
    // A process cannot exit while strace delays one of its threads.
    context.after(() => strace?.kill('SIGKILL'));
    context.after(() => cluster.remove());
    await cluster.start();
    const redis = new Redis({
      name: 'mymaster',
      sentinels: cluster.nodes.map(({ address }) => ({ ...address })),
    });
    redis.on('error', () => undefined);
    context.after(() => redis.disconnect());
    await redis.set('before', 'kept');
    const { id, address } =
      cluster.nodes.find((node) => node.address.port === redis.stream.remotePort) ?? assert.fail();
    const { pid } = (await findRunningProcess(cluster.dataDirectory(id))) ?? assert.fail();
    strace = await injectIntoSyncs(context, pid, 'delay_enter=600s');
    if (strace === undefined) return;

    const hasMoved = async (): Promise<boolean> =>
      (await redis.set('during', 'kept').catch(String)) === 'OK' && redis.stream.remotePort !== address.port;
    const isReady = async (): Promise<boolean> =>
      (await fetch(`http://${address.host}:${address.port}/ready?keys=most`)).ok;
    await until(hasMoved, 'the client stays with the hung node');
    assert.equal(await isReady(), false);
    await redis.client('SETNAME', 'cluster-mode');
    assert.ok((await redis.cluster('SLOTS')).every(([, , owner]) => owner?.[1] !== address.port));

    strace.kill('SIGKILL');
    await until(isReady, 'the node does not become ready again');
    for (const key of ['before', 'during']) await expectRead(cluster.client(id), key, 'kept');
  },
);

async function writeUntilRefused(
  client: KeyClient,
): Promise<{ readonly acknowledged: ReadonlyMap<string, string>; readonly refusal: string }> {
  const acknowledged = new Map<string, string>();
  for (let index = 0; ; index++) {
    const value = `${index}:${'x'.repeat(100 * kibibyte)}`;
    const reply = await client.put(`key-${index}`, value);
    if (!hasStatus(reply, 204)) return { acknowledged, refusal: formatStatus(reply) };
    acknowledged.set(`key-${index}`, value);
  }
}

async function expectRead(client: KeyClient, key: string, value: string): Promise<void> {
  const reply = await client.get(key);
  assert.ok(hasStatus(reply, 200), `${key}: ${formatStatus(reply)}`);
  assert.ok(reply.body.toString() === value, `${key} has another value`);
}

/** The folder of a small disk; undefined, with the test skipped with a reason, where mounting is forbidden. */
async function smallDisk(context: TestContext, size: string): Promise<string | undefined> {
  const reason = withoutLinux || withoutProgram('mount');
  if (reason !== false) {
    context.skip(reason);
    return undefined;
  }
  const disk = await mountSmallDisk(size);
  if (disk.folder === undefined) context.skip(unsupported(disk.problem));
  else context.after(disk.remove);
  return disk.folder;
}
