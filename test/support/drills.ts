/**
 * Workloads that each make an application slow in one way, for the tests of `status` and of the console. Every drill also runs innocent
 * traffic on the keys `visitor/N` through all nodes. A drill runs until it is stopped, so a test can wait for its diagnosis.
 */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';

import { StoreError } from '../../src/client/client.ts';
import type { TestCluster } from '../../src/testing/test-cluster.ts';

export type DrillName = 'healthy' | 'hot key' | 'big value' | 'slow script' | 'paused node';
export type DrillApi = 'client' | 'redis' | 'http';
type DrilledCluster = Pick<TestCluster, 'nodes' | 'url' | 'redisUrl' | 'client'>;

export interface Drill {
  /** The kind of the expected finding, and text in its summary; both are empty for `healthy`. */
  readonly kind: string;
  readonly culprit: string;
  /** Resolves once all requests have ended. */
  stop(): Promise<void>;
}

const [hotKey, bigKey, scriptKey, pausedNode] = ['stats/today', 'catalog/all', 'report/daily', 'n2'];
const slowScript = "local sum = 0 for i = 1, 2e7 do sum = sum + i end return redis.call('INCR', KEYS[1])";

const expectations: Readonly<Record<DrillName, Omit<Drill, 'stop'>>> = {
  healthy: { kind: '', culprit: '' },
  'hot key': { kind: 'hot-key', culprit: hotKey },
  'big value': { kind: 'big-value', culprit: bigKey },
  'slow script': { kind: 'slow-script', culprit: createHash('sha1').update(slowScript).digest('hex') },
  'paused node': { kind: 'paused-node', culprit: pausedNode },
};

/** One client of the application. */
interface Driver {
  get(key: string): Promise<unknown>;
  put(key: string, value: string): Promise<unknown>;
  /** Reads `key`, thinks, and writes it unless it has changed. Where the API has transactions, `otherKey` takes part. */
  update(key: string, otherKey: string): Promise<unknown>;
  evaluate(script: string, key: string): Promise<unknown>;
  close?(): void;
}

export async function startDrill(
  cluster: DrilledCluster,
  name: DrillName,
  api: DrillApi = 'client',
): Promise<Drill> {
  let isRunning = true;
  const loops: Promise<void>[] = [];
  function repeat(
    clientCount: number,
    pauseMs: number,
    step: (driver: Driver, index: number) => Promise<unknown>,
  ): void {
    const run = async (index: number): Promise<void> => {
      const driver = drivers[api](cluster, cluster.nodes[index % cluster.nodes.length] ?? '');
      for (; isRunning; await sleep(pauseMs)) await step(driver, index).catch(ignoreRefusal);
      driver.close?.();
    };
    loops.push(...Array.from({ length: clientCount }, (_, index) => run(index)));
  }

  if (name === 'hot key') repeat(16, 10, (driver, index) => driver.update(hotKey, `visitor/cart-${index}`));
  if (name === 'slow script') repeat(1, 500, (driver) => driver.evaluate(slowScript, scriptKey));
  if (name === 'big value') {
    await cluster.client().put(bigKey, 'x'.repeat(2_000_000), { timeoutMs: 60_000 });
    repeat(2, 200, (driver) => driver.get(bigKey));
  }
  if (name === 'paused node') {
    const info = await cluster.client(pausedNode, { routeToReplicas: false }).command('INFO', 'server');
    const pid = Number(/process_id:(\d+)/.exec(JSON.stringify(info))?.[1]);
    repeat(1, 150, async () => {
      process.kill(pid, 'SIGSTOP');
      await sleep(700);
      process.kill(pid, 'SIGCONT');
    });
  }
  let stepCount = 0;
  repeat(name === 'healthy' ? 9 : 3, name === 'healthy' ? 0 : 50, async (driver) => {
    const key = `visitor/${stepCount++ % 1_000}`;
    await driver.put(key, '1');
    await driver.get(key);
    await driver.update(key, `${key}/other`);
    await driver.evaluate("return redis.call('GET', KEYS[1])", key);
  });
  return {
    ...expectations[name],
    stop: async () => {
      isRunning = false;
      await Promise.all(loops);
    },
  };
}

/** Clears the hot keys and findings of all nodes, which would otherwise last for a minute. */
export async function forgetDrills(cluster: DrilledCluster): Promise<void> {
  for (const node of cluster.nodes)
    await cluster.client(node, { routeToReplicas: false }).command('CONFIG', 'RESETSTAT');
}

/** Requests may fail during a drill. Any other error is a bug of the drill. */
function ignoreRefusal(error: unknown): void {
  if (!(error instanceof StoreError) && !(error instanceof Error && error.name === 'ReplyError')) throw error;
}

const think = (): Promise<void> => sleep(20);

const drivers: Readonly<Record<DrillApi, (cluster: DrilledCluster, node: string) => Driver>> = {
  client: (cluster, node) => {
    const db = cluster.client(node);
    return {
      get: (key) => db.get(key),
      put: (key, value) => db.put(key, value),
      update: (key, otherKey) =>
        db.transact([otherKey, key], async (transaction) => {
          await think();
          for (const each of [key, otherKey]) transaction.set(each, String(Math.random()));
        }),
      evaluate: (script, key) => db.command('EVAL', script, 1, key),
    };
  },
  redis: (cluster, node) => {
    const redis = new Redis(cluster.redisUrl(node));
    return {
      get: (key) => redis.getBuffer(key),
      put: (key, value) => redis.set(key, value),
      update: async (key, otherKey) => {
        await redis.watch(otherKey, key);
        await Promise.all([redis.get(key), think()]);
        return await redis.multi().set(otherKey, 1).set(key, Math.random()).exec();
      },
      evaluate: (script, key) => redis.eval(script, 1, key),
      close: () => redis.disconnect(),
    };
  },
  http: (cluster, node) => {
    const send = async (path: string, init: RequestInit = {}): Promise<Response> => {
      const response = await fetch(cluster.url(node) + path, init);
      await response.arrayBuffer();
      return response;
    };
    return {
      get: (key) => send(`/kv/${key}`),
      put: (key, body) => send(`/kv/${key}`, { method: 'PUT', body }),
      update: async (key) => {
        const [read] = await Promise.all([send(`/kv/${key}`), think()]);
        const headers = read.ok ? { 'If-Match': read.headers.get('etag') ?? '' } : { 'If-None-Match': '*' };
        return await send(`/kv/${key}`, { method: 'PUT', headers, body: String(Math.random()) });
      },
      evaluate: (script, key) =>
        send('/redis', { method: 'POST', body: JSON.stringify(['EVAL', script, 1, key]) }),
    };
  },
};
