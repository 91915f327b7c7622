/** The console's actions leave the same keys as those of the real libraries: each acts on one of several equal queues, in databases 0 and 2. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import * as bullmq6 from 'bullmq';
import * as bullmq5 from 'bullmq5';
import { Redis } from 'ioredis';

import { toFields, toList, run, runAll, toText, type Arg } from '../../console/api-client.ts';
import { pauseQueue, removeJob, retryJobs, rulesForVersion } from '../../console/queue-actions.ts';
import { filterQueues, QueueSearch } from '../../console/queue-search.ts';
import { fetchQueueCounts, fetchJobs } from '../../console/queues.ts';
import { databasePrefixes } from '../../src/core/keys/database-prefixes.ts';
import { startConsoleHarness } from '../support/frontends/command-harness.ts';

type Library = typeof bullmq6;
type Actor = 'library' | 'console';

/** All keys of the queues of one actor (console or library), without the actor's name and without timestamps. */
async function keysOf(actor: Actor, redis: Redis): Promise<unknown> {
  const database = databasePrefixes[redis.options.db ?? 0] ?? '';
  const names = (await redis.keys(`${actor}:*`)).sort();
  const keys = names.map((name) => database + name);
  const types = await runAll(keys.map((key) => ['TYPE', key]));
  const reads: Readonly<Record<string, readonly Arg[]>> = {
    string: ['GET'],
    hash: ['HGETALL'],
    list: ['LRANGE', 0, -1],
    set: ['SMEMBERS'],
    zset: ['ZRANGE', 0, -1, 'WITHSCORES'],
    stream: ['XRANGE', '-', '+'],
  };
  const values = await runAll(
    keys.map((key, at) => {
      const [command = '', ...words] = reads[toText(types[at])] ?? [];
      return [command, key, ...words];
    }),
  );
  const entries = names.map((key, at) => {
    const value = values[at];
    // Jobs that failed in one millisecond are sorted by name, so only scores are compared.
    if (types[at] === 'hash' || types[at] === 'zset')
      return [key, { ...toFields(value), stacktrace: undefined }];
    return [key, types[at] === 'stream' ? toList(value).map((entry) => toList(entry)[1]) : value];
  });
  const text = JSON.stringify(Object.fromEntries(entries));
  return JSON.parse(
    text
      .replaceAll(`${actor}:`, '')
      .replaceAll(`\\"${actor}\\"`, '')
      .replaceAll(/\d{13,}/g, 'time'),
  );
}

async function startQueueHarness(
  t: TestContext,
  { Queue, Worker, FlowProducer }: Library,
  port: number,
  actor: Actor,
  db: number,
) {
  const options = { connection: { host: '127.0.0.1', port, db }, prefix: actor };
  const redis = new Redis(options.connection);
  const queue = new Queue('mails', { ...options, streams: { events: { maxLen: 5_000 } } });
  const worker = new Worker('mails', null, { ...options, autorun: false });
  const reports = new Queue('reports', options);
  const flows = new FlowProducer(options);
  const close = (): Promise<unknown> =>
    Promise.all([queue.close(), worker.close(true), reports.close(), flows.close(), redis.disconnect()]);
  t.after(close);
  const failNext = async (): Promise<void> => {
    const job = await worker.getNextJob('token', { block: false });
    await job?.moveToFailed(new Error('no mailbox'), 'token', false);
  };
  const prefix = `${databasePrefixes[db]}${actor}`;
  const name = `${prefix}:mails`;
  const isLibrary = actor === 'library';
  return {
    queue,
    queues: [queue, reports],
    close,
    readKeys: () => keysOf(actor, redis),
    addFailed: async (jobId: string, jobOptions: bullmq6.JobsOptions = {}): Promise<void> => {
      await queue.add('mail', {}, { jobId, ...jobOptions });
      await failNext();
    },
    addFailedChild: async (jobId: string, childOptions: object): Promise<void> => {
      const children = [{ name: 'mail', queueName: 'mails', opts: { jobId, ...childOptions } }];
      await flows.add({ name: 'report', queueName: 'reports', opts: { jobId: `of-${jobId}` }, children });
      await failNext();
    },
    retry: async (id: string) => (isLibrary ? (await queue.getJob(id))?.retry() : retryJobs(name, [id])),
    remove: async (id: string) => (isLibrary ? (await queue.getJob(id))?.remove() : removeJob(name, id)),
    removeReport: async (id: string) =>
      isLibrary ? (await reports.getJob(id))?.remove() : removeJob(`${prefix}:reports`, id),
    addFlow: (jobId: string) => {
      const children = ['a', 'b'].map((part) => ({
        name: part,
        queueName: 'mails',
        opts: { jobId: jobId + part },
      }));
      return flows.add({ name: 'report', queueName: 'mails', opts: { jobId }, children });
    },
    startNext: () => worker.getNextJob('token', { block: false }),
    pause: () => (isLibrary ? queue.pause() : pauseQueue(name, 'paused')),
    resume: () => (isLibrary ? queue.resume() : pauseQueue(name, 'resumed')),
  };
}

type Harness = Awaited<ReturnType<typeof startQueueHarness>>;

const steps: Readonly<Record<string, (harness: Harness) => Promise<unknown>>> = {
  'pause an empty queue': ({ pause }) => pause(),
  'resume an empty queue': ({ resume }) => resume(),
  'fail jobs': async ({ addFailed, addFailedChild, queue }) => {
    for (const id of ['plain', 'held', 'full']) await addFailed(id);
    await addFailed('lifo', { lifo: true });
    await addFailed('urgent', { priority: 3 });
    await addFailedChild('child', {});
    await addFailedChild('fatal', { failParentOnFailure: true });
    await addFailedChild('ignored', { ignoreDependencyOnFailure: true });
    await queue.add('mail', {}, { jobId: 'later', delay: 3_600_000 });
    assert.equal(await queue.getFailedCount(), 8);
  },
  'pause with a delayed job': ({ pause }) => pause(),
  'resume with a delayed job': ({ resume }) => resume(),
  'retry at the limit of concurrency': async ({ queue, retry }) => {
    await queue.setGlobalConcurrency(0);
    await retry('full');
  },
  'lift the limit': ({ queue }) => queue.removeGlobalConcurrency(),
  ...Object.fromEntries(
    ['plain', 'lifo', 'urgent', 'child', 'fatal', 'ignored'].map((id) => [
      `retry ${id}`,
      ({ retry }: Harness) => retry(id),
    ]),
  ),
  'pause with waiting jobs': ({ pause }) => pause(),
  'pause again': ({ pause }) => pause(),
  'add while paused': ({ queue }) => queue.add('mail', {}, { jobId: 'new' }),
  'retry while paused': ({ retry }) => retry('held'),
  resume: async ({ queue, resume }) => {
    await resume();
    assert.equal(await queue.count(), 10);
  },
  'add jobs to remove': async ({ queue, addFlow }) => {
    await queue.add('mail', {}, { jobId: 'unique', deduplication: { id: 'once' } });
    for (const id of ['tree', 'ready', 'resting']) await addFlow(id);
  },
  ...Object.fromEntries(
    ['plain', 'urgent', 'later', 'unique', 'child', 'tree', 'readya', 'readyb', 'restinga'].map((id) => [
      `remove ${id}`,
      ({ remove }: Harness) => remove(id),
    ]),
  ),
  'remove a parent whose child is in another queue': ({ removeReport }) => removeReport('of-ignored'),
  'remove the last child while paused': async ({ pause, remove, resume }) => {
    await pause();
    await remove('restingb');
    await resume();
  },
  'refuse to remove a running job': async ({ startNext, remove }) =>
    await assert.rejects(remove((await startNext()).id ?? ''), /locked|running/),
};

for (const [version, library] of [
  [5, bullmq5 as unknown as Library],
  [6, bullmq6],
] as const) {
  test(`retry, remove, pause and resume have the effects of BullMQ ${version}, only in the queue's database [slow]`, async (t) => {
    const { redisPort } = await startConsoleHarness(t);
    const harnesses = [
      await startQueueHarness(t, library, redisPort, 'library', 2),
      await startQueueHarness(t, library, redisPort, 'console', 2),
      await startQueueHarness(t, library, redisPort, 'console', 0),
    ] as const;
    const [byLibrary, inDatabase2, inDatabase0] = harnesses;
    // The library writes its version once it is connected.
    for (const { queues } of harnesses)
      for (const queue of queues) while ((await queue.getVersion()) === null);
    for (const [name, step] of Object.entries(steps)) {
      const before = await byLibrary.readKeys();
      await step(byLibrary);
      const after = await byLibrary.readKeys();
      await step(inDatabase2);
      assert.deepEqual([await inDatabase2.readKeys(), await inDatabase0.readKeys()], [after, before], name);
      await step(inDatabase0);
      assert.deepEqual([await inDatabase2.readKeys(), await inDatabase0.readKeys()], [after, after], name);
    }
    for (const { close } of harnesses) await close();
  });
}

test('a queue of an unknown library is left alone, and so is a flow of a version that can not retry it [slow]', async (t) => {
  await startConsoleHarness(t);
  for (const version of ['', 'bullmq:4.18.3', 'bullmq:7.0.0', 'bullmq-pro:7.1.0'])
    assert.equal(rulesForVersion(version), undefined);
  assert.deepEqual(
    ['5.81.6', '6.3.13', '6.3.15', '6.10.0'].map(
      (version) => rulesForVersion(`bullmq:${version}`)?.retriesByPriority,
    ),
    [false, false, true, true],
  );
  await run('HSET', 'bull:q:7', 'parentKey', 'bull:p:1');
  await run('ZADD', 'bull:q:failed', 1, 7);
  await assert.rejects(pauseQueue('bull:q', 'paused'), /does not record a library version/);
  await assert.rejects(retryJobs('bull:q', ['7']), /does not record a library version/);
  await run('HSET', 'bull:q:meta', 'version', 'bullmq:5.79.1');
  assert.equal(await retryJobs('bull:q', ['7']), 0);
  assert.equal(await run('ZCARD', 'bull:q:failed'), 1);
});

test('jobs in both lists of a paused queue are shown, and all wait after it is resumed', async (t) => {
  await startConsoleHarness(t);
  await run('HSET', 'bull:q:meta', 'version', 'bullmq:5.81.6', 'paused', 1);
  await run('LPUSH', 'bull:q:wait', 3);
  await run('LPUSH', 'bull:q:paused', 1, 2);
  assert.deepEqual(
    (await fetchJobs('bull:q')).map(({ id, state }) => `${state} ${id}`),
    ['wait 3', 'paused 1', 'paused 2'],
  );
  await pauseQueue('bull:q', 'resumed');
  assert.deepEqual(await run('LRANGE', 'bull:q:wait', 0, -1), ['3', '2', '1']);
});

test('queues are found under any prefix, and other keys named meta are no queues [slow]', async (t) => {
  const { redisPort: port } = await startConsoleHarness(t);
  for (const prefix of ['bull', '{mails}', 'shop:jobs']) {
    const queue = new bullmq6.Queue('out', { connection: { host: '127.0.0.1', port }, prefix });
    await queue.add('mail', {});
    await queue.close();
  }
  await run('HSET', 'user:7:meta', 'version', 3);
  await run('SET', 'page:7:meta', 'text');
  const search = new QueueSearch();
  while (search.progress < 1) await search.scanNext();
  assert.deepEqual(search.names, ['bull:out', 'shop:jobs:out', '{mails}:out']);
});

test('any number of queues is counted [slow]', async (t) => {
  await startConsoleHarness(t);
  const names = Array.from({ length: 101 }, (_, at) => `bull:q${at}`);
  await runAll(
    names.flatMap((name) => [
      ['HSET', `${name}:meta`, 'version', 'v'],
      ['LPUSH', `${name}:wait`, 1],
    ]),
  );
  assert.deepEqual(
    (await fetchQueueCounts(names)).map(({ name, waiting }) => [name, waiting]),
    names.map((name) => [name, 1]),
  );
});

test('a job whose key is missing can be removed, and the next job of a scheduler cannot', async (t) => {
  await startConsoleHarness(t);
  await run('HSET', 'bull:q:meta', 'version', 'bullmq:6.7.12');
  await run('ZADD', 'bull:q:delayed', 1, 'ghost', 2, 'repeat:daily:5');
  await run('ZADD', 'bull:q:repeat', 5, 'daily');
  await run('HSET', 'bull:q:repeat:daily:5', 'rjk', 'daily');
  assert.deepEqual([await removeJob('bull:q', 'ghost'), await removeJob('bull:q', 'ghost')], [true, false]);
  await assert.rejects(removeJob('bull:q', 'repeat:daily:5'), /job scheduler/);
  assert.deepEqual(await run('ZRANGE', 'bull:q:delayed', 0, -1), ['repeat:daily:5']);
});

test('a queue that cannot be read is not reported as missing', async (t) => {
  t.mock.method(globalThis, 'fetch', async () =>
    Response.json({ replies: [{ error: 'TRYAGAIN no quorum' }] }),
  );
  await assert.rejects(fetchQueueCounts(['bull:q']), /no quorum/);
  await assert.rejects(filterQueues(['bull:q']), /no quorum/);
});
