/**
 * Packages that people put on a Redis server do their main job on real nodes, as they come from npm. Each
 * uses two nodes, and operations that must be atomic run on both concurrently.
 *
 * `node test/e2e/works-with.test.ts --update` rewrites the table of docs/guides/compatible-packages.md.
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo, Server } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import createNextHandler from '@fortedigital/nextjs-cache-handler/redis-strings';
import KeyvRedis from '@keyv/redis';
import { createClient } from '@redis/client';
import { Redlock } from '@sesamecare-oss/redlock';
import { Lock } from '@upstash/lock';
import { Ratelimit } from '@upstash/ratelimit';
import { Redis as UpstashRedis } from '@upstash/redis';
import BeeQueue from 'bee-queue';
import Bull from 'bull';
import { Queue, Worker } from 'bullmq';
import { createCache } from 'cache-manager';
import { RedisStore as SessionStore } from 'connect-redis';
import { RedisPubSub } from 'graphql-redis-subscriptions';
import { Redis } from 'ioredis';
import { Keyv } from 'keyv';
import { RedisStore as RateLimitStore } from 'rate-limit-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { Mutex, Semaphore } from 'redis-semaphore';
import { createStorage } from 'unstorage';
import redisDriver from 'unstorage/drivers/redis';

import manifest from '../../tooling/package.json' with { type: 'json' };
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { openChat } from './chat-server.ts';
import { moderateTiming, waitTimeoutMs } from './wait-timeout.ts';

const host = '127.0.0.1';
const page = new URL('../../docs/guides/compatible-packages.md', import.meta.url);
const table = /(<!-- packages: .* -->\n\n)([^]*?)(\n<!-- end of packages -->)/;

// Queue libraries leave commands behind that nobody waits for. They end with the connection, perhaps after the test.
const emit = process.emit.bind(process) as (...event: readonly unknown[]) => boolean;
process.emit = ((...event: readonly unknown[]) =>
  (event[0] === 'unhandledRejection' && String(event[1]) === 'Error: Connection is closed.') ||
  emit(...event)) as typeof process.emit;

/** Two nodes, as one package is given them. Whatever it opens is closed at the end. */
interface Nodes {
  readonly ports: readonly [number, number];
  readonly onEnd: (close: () => unknown) => void;
}

interface Job {
  readonly packages: readonly (keyof typeof manifest.devDependencies)[];
  /** The description that the page shows. */
  readonly does: string;
  readonly run: (nodes: Nodes) => Promise<void>;
}

const queueJob = 'Queue: jobs added on one server are each processed once by a worker on the other.';

const jobs: readonly Job[] = [
  {
    packages: ['connect-redis', 'express-session'],
    does: 'Sessions: shared between application servers until logout.',
    run: async (nodes) => {
      const clients = await nodeRedis(nodes);
      const [here, there] = [await visitCounter(nodes, clients[0]), await visitCounter(nodes, clients[1])];
      const first = await fetch(here);
      const headers = { cookie: (first.headers.get('set-cookie') ?? '').replace(/;.*/, '') };
      const visit = async (url: string): Promise<string> => await (await fetch(url, { headers })).text();
      assert.deepEqual([await first.text(), await visit(there), await visit(here)], ['1', '2', '3']);
      assert.equal(await visit(`${there}/out`), 'bye');
      assert.equal(await visit(here), '1');
    },
  },
  {
    packages: ['@keyv/redis', 'keyv'],
    does: 'Cache: single and bulk reads and writes, with a TTL.',
    run: async (nodes) => {
      const [first, second] = keyvs(nodes, 'keyv');
      await first.set('a', { apples: 1 }, 60_000);
      assert.deepEqual(await second.get('a'), { apples: 1 });
      await first.setMany([
        { key: 'b', value: 2 },
        { key: 'c', value: 3 },
      ]);
      assert.deepEqual(await second.getMany(['b', 'c', 'd']), [2, 3, undefined]);
      assert.deepEqual(await second.hasMany(['b', 'd']), [true, false]);
      assert.equal(await second.delete('a'), true);
      await second.deleteMany(['b', 'c']);
      assert.deepEqual(await first.getMany(['a', 'b', 'c']), [undefined, undefined, undefined]);
    },
  },
  {
    packages: ['cache-manager'],
    does: 'Cache: a value cached by one server is a hit on the other.',
    run: async (nodes) => {
      // Its types are still those of Keyv 5.
      const [first, second] = keyvs(nodes, 'manager').map((store) =>
        createCache({ stores: [store as never] }),
      );
      let computed = 0;
      for (const cache of [first, second]) {
        assert.equal(await cache?.wrap('sum', () => Promise.resolve(++computed), 60_000), 1);
      }
      await second?.del('sum');
      assert.equal(await first?.get('sum'), undefined);
    },
  },
  {
    packages: ['unstorage'],
    does: 'Storage: set, get, list and remove items.',
    run: async (nodes) => {
      const [first, second] = nodes.ports.map((port) => {
        const storage = createStorage({ driver: redisDriver({ host, port, base: 'unstorage' }) });
        nodes.onEnd(() => storage.dispose());
        return storage;
      });
      await first?.setItem('cart:1', { apples: 1 });
      await first?.setItem('cart:2', 'pears', { ttl: 60 });
      assert.deepEqual(await second?.getItem('cart:1'), { apples: 1 });
      assert.deepEqual((await second?.getKeys('cart'))?.toSorted(), ['cart:1', 'cart:2']);
      await second?.removeItem('cart:1');
      assert.equal(await first?.hasItem('cart:1'), false);
    },
  },
  {
    packages: ['@fortedigital/nextjs-cache-handler'],
    does: 'Next.js cache: revalidating a tag on one server invalidates its pages on all servers.',
    run: async (nodes) => {
      const [first, second] = (await nodeRedis(nodes)).map((client) =>
        createNextHandler({ client, keyPrefix: 'next:', timeoutMs: waitTimeoutMs }),
      );
      const expireAt = Math.floor(Date.now() / 1_000) + 60;
      for (const [key, tag] of [
        ['page', 'news'],
        ['other', 'sports'],
      ]) {
        const value = { value: { kind: 'REDIRECT', props: {} }, tags: [tag], lifespan: { expireAt } };
        await first?.set(key ?? '', { lastModified: Date.now(), ...value });
      }
      const find = async (key: string): Promise<boolean> =>
        (await second?.get(key, { implicitTags: [] })) !== null;
      assert.equal(await find('page'), true);
      await first?.revalidateTag('news');
      assert.deepEqual([await find('page'), await find('other')], [false, true]);
    },
  },
  {
    packages: ['rate-limit-redis'],
    does: 'Rate limiter: 40 concurrent requests across two servers are each counted once.',
    run: async (nodes) => {
      const stores = ioredis(nodes).map(
        (client) =>
          new RateLimitStore({
            prefix: 'limit:',
            sendCommand: (command: string, ...words: string[]) => client.call(command, ...words) as never,
          }),
      );
      for (const store of stores) await store.init({ windowMs: 60_000 } as never);
      const hits = await atBoth(stores, 20, async (store) => (await store.increment('visitor')).totalHits);
      assert.deepEqual(
        hits.toSorted((left, right) => left - right),
        Array.from(hits, (_, index) => index + 1),
      );
      assert.equal((await stores[0]?.get('visitor'))?.totalHits, 40);
    },
  },
  {
    packages: ['rate-limiter-flexible'],
    does: 'Rate limiter: with a limit of 10, exactly 10 of 40 concurrent requests pass.',
    run: async (nodes) => {
      const limiters = ioredis(nodes).map(
        (storeClient) => new RateLimiterRedis({ storeClient, points: 10, duration: 60 }),
      );
      const passed = await atBoth(limiters, 20, async (limiter) => {
        try {
          await limiter.consume('visitor');
          return true;
        } catch (refusal) {
          if (refusal instanceof Error) throw refusal;
          return false;
        }
      });
      assert.equal(passed.filter(Boolean).length, 10);
    },
  },
  {
    packages: ['@upstash/redis'],
    does: 'Redis over HTTP: values, pipelines and pub/sub.',
    run: async (nodes) => {
      const [here, there] = upstash(nodes);
      await here.set('user', { name: 'Ada' }, { ex: 60 });
      assert.deepEqual(await there.get('user'), { name: 'Ada' });
      assert.deepEqual(await there.pipeline().incr('visits').hset('team', { ada: 1 }).exec(), [1, 1]);
      assert.deepEqual(await here.multi().incr('visits').hgetall('team').exec(), [2, { ada: 1 }]);
      await assert.rejects(here.incr('user'), /not an integer/);
      const subscriber = here.subscribe<{ n: number }>('news');
      nodes.onEnd(() => subscriber.unsubscribe());
      const heard = new Promise((resolve) => subscriber.on('message', resolve));
      await new Promise<void>((resolve) => subscriber.on('subscribe', () => resolve()));
      await there.publish('news', { n: 1 });
      assert.deepEqual(await heard, { channel: 'news', message: { n: 1 } });
    },
  },
  {
    packages: ['@upstash/ratelimit'],
    does: 'Rate limiter over HTTP: with a limit of 10, exactly 10 of 40 concurrent requests pass.',
    run: async (nodes) => {
      const limiters = upstash(nodes).map(
        (redis) =>
          new Ratelimit({
            redis,
            limiter: Ratelimit.slidingWindow(10, '10 m'),
            ephemeralCache: false,
            timeout: waitTimeoutMs,
          }),
      );
      const answers = await atBoth(limiters, 20, (limiter) => limiter.limit('ada'));
      assert.equal(answers.filter(({ success }) => success).length, 10);
      await limiters[0]?.resetUsedTokens('ada');
      assert.equal((await limiters[1]?.limit('ada'))?.success, true);
    },
  },
  {
    packages: ['@upstash/lock'],
    does: 'Lock over HTTP: two servers never hold it at once.',
    run: async (nodes) => {
      const room = new Room();
      await atBoth(upstash(nodes), 5, async (redis) => {
        const lock = new Lock({
          id: 'room',
          redis: redis as never,
          lease: 60_000,
          retry: { attempts: 10_000, delay: 20 },
        });
        assert.ok(await lock.acquire());
        await room.visit();
        assert.ok(await lock.release());
      });
      assert.deepEqual([room.visits, room.mostAtOnce], [10, 1]);
    },
  },
  {
    packages: ['@sesamecare-oss/redlock'],
    does: 'Lock: two servers never hold it at once.',
    run: async (nodes) => {
      const room = new Room();
      const locks = ioredis(nodes).map(
        (client) => new Redlock([client as never], { retryCount: -1, retryDelay: 20 }),
      );
      await atBoth(locks, 4, (lock) => lock.using(['redlock'], waitTimeoutMs, () => room.visit()));
      assert.deepEqual([room.visits, room.mostAtOnce], [8, 1]);
    },
  },
  {
    packages: ['redis-semaphore'],
    does: 'Mutex and semaphore: the limit on concurrent holders is never exceeded.',
    run: async (nodes) => {
      const clients = ioredis(nodes);
      const bounds = { acquireTimeout: waitTimeoutMs, lockTimeout: waitTimeoutMs };
      for (const [limit, lockOf] of [
        [1, (client: Redis) => new Mutex(client, 'one', bounds)],
        [3, (client: Redis) => new Semaphore(client, 'three', 3, bounds)],
      ] as const) {
        const room = new Room();
        await atBoth(clients, 4, async (client) => {
          const lock = lockOf(client);
          await lock.acquire();
          await room.visit();
          await lock.release();
        });
        assert.equal(room.visits, 8);
        assert.ok(room.mostAtOnce <= limit, `${room.mostAtOnce} held a lock for ${limit}`);
      }
    },
  },
  {
    packages: ['@socket.io/redis-adapter', 'socket.io'],
    does: 'Pub/sub: broadcasts reach clients on both servers, and either server can list all sockets.',
    run: async ({ ports, onEnd }) => {
      const chats = await Promise.all(ports.map((port) => openChat(() => new Redis({ host, port }), onEnd)));
      const [first, second] = chats;
      // The adapter subscribes without waiting.
      const areJoined = async (): Promise<boolean> => (await second?.server.fetchSockets())?.length === 2;
      await until(areJoined);
      first?.server.emit('news', 'to all');
      await until(() => chats.every(({ heard }) => heard.length === 1));
    },
  },
  {
    packages: ['graphql-redis-subscriptions', 'graphql-subscriptions', 'graphql'],
    does: 'Pub/sub: subscribers on one server receive messages published on the other.',
    run: async ({ ports, onEnd }) => {
      const open = (port: number): RedisPubSub => {
        const messages = new RedisPubSub({ connection: { host, port } });
        onEnd(() => messages.close());
        return messages;
      };
      const [here, there] = [open(ports[0]), open(ports[1])];
      const heard: unknown[] = [];
      await there.subscribe('news', (news) => heard.push(news));
      await here.publish('news', { text: 'to all' });
      await until(() => heard.length > 0);
      assert.deepEqual(heard, [{ text: 'to all' }]);
    },
  },
  {
    packages: ['bullmq'],
    does: queueJob,
    run: async ({ ports, onEnd }) => {
      const [adding, working] = ports.map((port) => ({ host, port, maxRetriesPerRequest: null }));
      const queue = new Queue<number>('mails', { connection: adding ?? {} });
      onEnd(() => queue.close());
      const done = new Done();
      const worker = new Worker<number>('mails', (job) => Promise.resolve(done.add(job.data)), {
        connection: working ?? {},
      });
      onEnd(() => worker.close());
      // Before its first job it waits for one.
      await once(worker, 'drained');
      await done.each((mail) => queue.add('send', mail));
    },
  },
  {
    packages: ['bull'],
    does: queueJob,
    run: async ({ ports, onEnd }) => {
      const [adding, working] = [ports[0], ports[1]].map(
        (port) => new Bull<number>('mails', { redis: { host, port } }),
      );
      onEnd(() => Promise.all([adding?.close(), working?.close()]));
      const done = new Done();
      void working?.process((job) => Promise.resolve(done.add(job.data)));
      await done.each((mail) => adding?.add(mail));
    },
  },
  {
    packages: ['bee-queue'],
    does: queueJob,
    run: async ({ ports, onEnd }) => {
      const [adding, working] = [ports[0], ports[1]].map(
        (port) => new BeeQueue<number>('mails', { prefix: '{bq}', redis: { host, port } }),
      );
      onEnd(() => Promise.all([adding?.close(), working?.close()]));
      const done = new Done();
      working?.process((job: BeeQueue.Job<number>) => Promise.resolve(done.add(job.data)));
      await done.each((mail) => adding?.createJob(mail).save());
    },
  },
];

test('packages for Redis do their job on two nodes, and docs/guides/compatible-packages.md lists them', async (context) => {
  const cluster = await TemporaryCluster.create({
    nodes: 3,
    settings: { timing: moderateTiming, groups: ['{}', 'bull:'] },
  });
  context.after(() => cluster.remove());
  await cluster.start();
  for (const id of ['n1', 'n2']) await untilGrouped(cluster.node(id).address.port);
  const rows = new Map<Job, string>();
  await Promise.all(
    jobs.map((job) =>
      context.test(job.packages.join(' and '), async (subtest) => {
        const closing: (() => unknown)[] = [];
        subtest.after(async () => {
          for (const close of closing.toReversed()) await close();
        });
        const [first = 0, second = 0] = ['n1', 'n2'].map((id) => cluster.node(id).address.port);
        await job.run({ ports: [first, second], onEnd: (close) => closing.push(close) });
        const names = job.packages.map((name) => `\`${name}\` ${manifest.devDependencies[name]}`);
        rows.set(job, `| ${names.join(', ')} | ${job.does} |\n`);
      }),
    ),
  );
  if (rows.size < jobs.length) return;
  const expected = `| package | what is tested |\n|---|---|\n${jobs.map((job) => rows.get(job)).join('')}`;
  const text = readFileSync(page, 'utf8');
  if (process.argv.includes('--update')) {
    writeFileSync(
      page,
      text.replace(table, (_, before: string, __, after: string) => before + expected + after),
    );
  } else {
    assert.equal(table.exec(text)?.[2], expected);
  }
});

/** The groups of the nodes file begin once the nodes have agreed on them. */
async function untilGrouped(port: number): Promise<void> {
  const client = new Redis({ host, port });
  const isTogether = (): Promise<boolean> =>
    client.rpoplpush('{a}1', '{a}2').then(...([() => true, () => false] as const));
  await until(isTogether);
  client.disconnect();
}

/** The jobs of a queue that a worker has done. */
class Done {
  readonly #mails: number[] = [];

  add(mail: number): void {
    this.#mails.push(mail);
  }

  /** Adds ten jobs, and waits until each was done once. */
  async each(add: (mail: number) => unknown): Promise<void> {
    const mails = Array.from({ length: 10 }, (_, index) => index + 1);
    for (const mail of mails) await add(mail);
    await until(() => this.#mails.length >= mails.length);
    assert.deepEqual(
      this.#mails.toSorted((one, other) => one - other),
      mails,
    );
  }
}

/** Runs `use` this many times with each of the two clients, all at once. */
async function atBoth<Item, Result>(
  items: readonly Item[],
  times: number,
  use: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  return await Promise.all(
    Array.from({ length: times }, () => items)
      .flat()
      .map(use),
  );
}

/** Counts the callers that are in the critical section at the same time. */
class Room {
  visits = 0;
  mostAtOnce = 0;
  #inside = 0;

  async visit(): Promise<void> {
    this.visits++;
    this.mostAtOnce = Math.max(this.mostAtOnce, ++this.#inside);
    await sleep(10);
    this.#inside--;
  }
}

/** Clients that speak HTTP. */
function upstash({ ports }: Nodes): [UpstashRedis, UpstashRedis] {
  const open = (port: number): UpstashRedis =>
    new UpstashRedis({ url: `http://${host}:${port}/redis`, token: 'none', enableTelemetry: false });
  return [open(ports[0]), open(ports[1])];
}

function ioredis({ ports, onEnd }: Nodes): [Redis, Redis] {
  const open = (port: number): Redis => {
    const client = new Redis({ host, port });
    onEnd(() => client.disconnect());
    return client;
  };
  return [open(ports[0]), open(ports[1])];
}

async function nodeRedis({ ports, onEnd }: Nodes): Promise<[NodeRedis, NodeRedis]> {
  const clients = [openNodeRedis(ports[0]), openNodeRedis(ports[1])] as const;
  for (const client of clients) {
    await client.connect();
    onEnd(() => client.destroy());
  }
  return [...clients];
}

function openNodeRedis(port: number) {
  return createClient({ url: `redis://${host}:${port}` });
}

type NodeRedis = ReturnType<typeof openNodeRedis>;

function keyvs({ ports, onEnd }: Nodes, namespace: string): [Keyv, Keyv] {
  const open = (port: number): Keyv => {
    const keyv = new Keyv({ store: new KeyvRedis(`redis://${host}:${port}`), namespace });
    onEnd(() => keyv.disconnect());
    return keyv;
  };
  return [open(ports[0]), open(ports[1])];
}

interface VisitedRequest {
  readonly url?: string;
  readonly session: { visits?: number; destroy(done: () => void): void };
}

/** A web server that counts the visits of each session; returns its address. */
async function visitCounter(nodes: Nodes, client: NodeRedis): Promise<string> {
  // This package has no types.
  const session = createRequire(import.meta.url)('express-session') as (
    options: object,
  ) => (...handling: [...Parameters<RequestListener>, next: () => void]) => void;
  const store = new SessionStore({ client: client as never, prefix: 'session:' });
  const withSession = session({ store, secret: 'x', resave: false, saveUninitialized: false });
  const server = createHttpServer((request, response) => {
    withSession(request, response, () => {
      const { url, session } = request as unknown as VisitedRequest;
      if (url === '/out') return session.destroy(() => response.end('bye'));
      session.visits = (session.visits ?? 0) + 1;
      response.end(String(session.visits));
    });
  });
  nodes.onEnd(() => server.close().closeAllConnections());
  return `http://${host}:${await listen(server)}`;
}

async function listen(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  return (server.address() as AddressInfo).port;
}
