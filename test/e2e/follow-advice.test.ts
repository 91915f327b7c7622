/** Types the commands that `follow --plan` prints into a shell, with only their placeholders filled in, and then uses the cluster as `app`. */

import assert from 'node:assert/strict';
import { exec } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';

import { startRedis } from '../support/servers/redis-process.ts';
import { pinnedRedisFolder } from '../../scripts/test/environment.mjs';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { withoutReferenceRedis } from '../support/redis/reference-redis.ts';
import { mainPath } from './run-command.ts';
import { ServeProcess } from './serve-process.ts';
import { followUntilCaughtUp } from './run-follow.ts';
import { eventually } from '../support/wait.ts';

const skip = withoutReferenceRedis();
/** The keys outside the cache. They are the least recently used, so they would be evicted first. */
const keptKeys = ['session:1', 'celery', '{cart}:1', 'visits'];

function formatLibrary(version: number): string {
  return `#!lua name=shop\nredis.register_function('version', function() return ${version} end)`;
}

async function runShell(line: string, cwd: string): Promise<string> {
  // Under npm, the plan would print `npx mini-dynamo`, which works only in the checkout.
  const env = { ...process.env, npm_command: undefined, PATH: `${pinnedRedisFolder}:${process.env['PATH']}` };
  return (await promisify(exec)(line, { cwd, env })).stdout;
}

/** Starts a Redis that an application has used, and returns its address. */
async function startSource(stack: AsyncDisposableStack): Promise<string> {
  const settings =
    '--maxmemory 4mb --maxmemory-policy allkeys-lru --notify-keyspace-events Ex$ --repl-diskless-sync-delay 0';
  const server = await startRedis(join(pinnedRedisFolder, 'redis-server'), settings.split(' '));
  stack.defer(() => server.stop());
  const address = server.urls[0]?.host ?? '';
  const redis = stack.adopt(new Redis(`redis://${address}`), (client) => client.disconnect());
  await redis.pipeline().flushdb().client('LIST').function('LOAD', formatLibrary(1)).exec();
  await redis
    .pipeline()
    .setex('session:1', 86_400, 'ada')
    .rpush('celery', 'job')
    .sadd('{cart}:1', 'tea')
    .incr('visits')
    .exec();
  return address;
}

async function checkWorkers(connection: Redis): Promise<void> {
  const queue = new Queue('mails', { connection });
  const worker = new Worker('mails', () => Promise.resolve(), { connection }).on('error', () => undefined);
  try {
    await eventually(async () => assert.equal((await queue.getWorkers()).length, 1));
  } finally {
    await worker.close();
    await queue.close();
  }
}

async function checkExpiryEvent(stack: AsyncDisposableStack, app: Redis): Promise<void> {
  const subscriber = stack.adopt(app.duplicate(), (client) => client.disconnect());
  const expired: string[] = [];
  await subscriber.on('message', (_, key: string) => expired.push(key)).subscribe('__keyevent@0__:expired');
  let count = 0;
  await eventually(async () => {
    await app.psetex(`reminder:${count++}`, 100, 'x');
    assert.match(expired.join(), /^reminder:/);
  });
}

async function checkEviction(app: Redis): Promise<void> {
  const pages = Array.from({ length: 100 }, (_, index) => `page:${index}`);
  for (const key of pages) await eventually(() => app.set(key, 'x'.repeat(80_000)));
  // Unlike a read, a listing does not count as a use.
  await eventually(async () => assert.ok((await app.keys('page:*')).length < 70));
  assert.equal(await eventually(() => app.exists(keptKeys)), keptKeys.length);
}

test("after the plan's advice, app has what it had on Redis, and is no admin", { skip }, async (context) => {
  await using stack = new AsyncDisposableStack();
  const folder = await temporaryFolder(context);
  const read = (file: string): string => readFileSync(join(folder, file), 'utf8').trim();
  const source = await startSource(stack);
  const plan = await runShell(`node '${mainPath}' follow ${source} --plan --skip`, folder);
  const [port = 0] = await findFreePorts(1);
  const [init = '', load = '', ...settings] =
    plan
      .replace('<folder> <machines>', `. n1=127.0.0.1:${port}`)
      .replaceAll('<host> -p 9001', `127.0.0.1 -p ${port}`)
      .replace('<prefix>', 'page:')
      .match(/^ {2}(?:node|REDISCLI_AUTH).*/gm) ?? [];
  assert.equal(settings.length, 2, plan);

  await runShell(init, folder);
  // The node keeps the timing from `init`, since a cache evicts only keys older than three request timeouts. So the test retries requests.
  stack.use(
    new ServeProcess(['serve', '--id', 'n1', '--config', 'n1/nodes.json', '--data-dir', 'data'], {
      cwd: folder,
    }),
  );
  const login = { username: 'app', password: read('app.token'), tls: { ca: read('ca.crt') } };
  const app = new Redis(port, '127.0.0.1', { ...login, maxRetriesPerRequest: null }).on(
    'error',
    () => undefined,
  );
  stack.defer(() => app.disconnect());
  await eventually(() => app.incr('bull:ready'));
  await eventually(() => app.del('bull:ready'));
  // redis-cli exits with 0 after an error reply, so the output decides.
  const runAsAdmin = (line: string): Promise<void> =>
    eventually(async () =>
      assert.match(
        await runShell(`export "$(cat admin.env)"\n${line}`, folder),
        /^(?:OK|shop|Keys under page:)/,
      ),
    );
  for (const line of settings) await runAsAdmin(line);
  const admin = read('admin.env').replace(/^\w+=/, '');
  const copy = await followUntilCaughtUp([
    source,
    '--delete',
    '--config',
    join(folder, 'nodes.json'),
    '--user',
    admin,
  ]);
  assert.equal(copy.code, 0, copy.stderr);

  await eventually(async () => assert.equal(await app.fcall('version', 0), 1));
  writeFileSync(join(folder, 'library.lua'), formatLibrary(2));
  await runAsAdmin(load);
  await eventually(async () => assert.equal(await app.fcall('version', 0), 2));
  await checkWorkers(app);
  await checkExpiryEvent(stack, app);
  await checkEviction(app);
  assert.equal(await eventually(() => app.flushdb()), 'OK');
  await assert.rejects(app.config('SET', 'notify-keyspace-events', ''), /NOPERM/);
  await assert.rejects(app.function('FLUSH'), /NOPERM/);
});
