/** The follower retries a key that it could not write, and reports the key until it is written. */

import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test, type TestContext } from 'node:test';

import { followUntilCaughtUp } from '../../../test/e2e/run-follow.ts';
import { startHarness, type Harness } from '../../../test/support/frontends/test-harness.ts';
import { FakePrimary } from '../../../test/support/redis/fake-primary.ts';
import { startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { LongTask } from '../long-task.ts';
import { KeyUnavailableError, RetryingClient } from '../retrying-client.ts';
import { follow, type FollowResult } from './follower.ts';

const valueBytesMax = 200;
const host = '127.0.0.1';

/** Starts an empty cluster, and a server with the list `jobs`. */
async function startBothSides(t: TestContext, element: string): Promise<readonly [FakePrimary, Harness]> {
  const { frontend, node } = await startRedisHarness(t);
  const cluster = await startHarness(t, { valueBytesMax, node });
  cluster.acceptRedis = (socket) => frontend.accept(socket);
  const server = await FakePrimary.start(t);
  await server.write('RPUSH', 'jobs', element);
  return [server, cluster];
}

/** Interrupts the follower at its first progress line. */
async function followBriefly(
  server: FakePrimary,
  cluster: Harness,
): Promise<FollowResult & { readonly progress: string }> {
  const task = new LongTask();
  let progress = '';
  task.progress = () => undefined;
  task.show = (text) => void ([progress, task.isInterrupted] = [text(), true]);
  const result = await follow({
    server: { address: { host, port: server.port } },
    findNode: () => Promise.resolve({ address: { host, port: cluster.port } }),
    ...{ task, folder: tmpdir(), deleteExtra: false },
  });
  return { ...result, progress };
}

/** Lets the next writes of `jobs` time out, while the node is ready for other keys. */
function timeOutWrites(t: TestContext, count: number): void {
  const send = Reflect.get(RetryingClient.prototype, 'send');
  let remaining = count;
  t.mock.method(
    RetryingClient.prototype,
    'send',
    function (this: RetryingClient, ...args: Parameters<RetryingClient['send']>) {
      const [{ method, path }] = args;
      const isTimedOut = method === 'PUT' && path.startsWith('/kv/jobs') && remaining-- > 0;
      return isTimedOut ? Promise.reject(new KeyUnavailableError('timed out')) : send.apply(this, args);
    },
  );
}

test('a key that times out during the snapshot is retried', async (t) => {
  const [server, cluster] = await startBothSides(t, 'job');
  timeOutWrites(t, 1);
  const { isSynced, refused, progress } = await followBriefly(server, cluster);
  assert.deepEqual([isSynced, refused.size, cluster.node.records.has('jobs')], [true, 0, true]);
  assert.match(progress, /, 1 keys copied$/);
});

test('the next run shows a refused key as not written, and does not stop before it is written', async (t) => {
  const [server, cluster] = await startBothSides(t, 'x'.repeat(valueBytesMax + 1));
  const first = await followBriefly(server, cluster);
  assert.match(first.progress, /^0\.0 s behind, 0 keys copied, 1 not written$/);
  // The cause goes away without a change in the replication stream.
  await server.run('LSET', 'jobs', '0', 'job');
  timeOutWrites(t, 2);
  const { isSynced, refused, progress } = await followBriefly(server, cluster);
  assert.match(progress, /, 1 not written$/);
  assert.deepEqual([isSynced, refused.size, cluster.node.records.has('jobs')], [true, 0, true]);
  assert.equal(server.snapshots, 1);
});

test('follow never says "caught up" while a key is not written [slow]', async (t) => {
  const [server, cluster] = await startBothSides(t, 'x'.repeat(valueBytesMax + 1));
  const args = [`${host}:${server.port}`, '--addr', `${host}:${cluster.port}`];
  const { code, stdout, stderr } = await followUntilCaughtUp(args);
  assert.equal(code, 1);
  assert.doesNotMatch(stdout + stderr, /caught up/);
  assert.match(stderr, /1 keys could not be written/);

  const skipped = await followUntilCaughtUp([...args, '--skip', '--json']);
  assert.equal(skipped.code, 0);
  assert.partialDeepStrictEqual(JSON.parse(skipped.stdout), { caught_up: true, refused: [{ key: 'jobs' }] });
});
