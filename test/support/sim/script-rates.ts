/** Measures the scripts of job queues and rate limiters on the simulated cluster of pipeline-latency.ts, with 12 requests in flight. */

import assert from 'node:assert/strict';
import { findErrorText, type RedisCommand } from '../../../src/sim/clients/sim-redis-client.ts';
import { usualDelays, withTimedCluster } from './pipeline-latency.ts';

const inFlightCount = 12;
const requestCount = 96;

type Layout = 'three nodes' | 'one node' | 'three nodes, key group';

interface Shape {
  readonly connectionCount: number;
  readonly toCommand: (prefix: string, index: string) => RedisCommand;
}

const take: Shape['toCommand'] = (prefix) =>
  toEval(
    "local id = redis.call('LPOP', KEYS[1]) redis.call('SADD', KEYS[2], id) return redis.call('HSET', ARGV[1] .. id, 'state', 'active')",
    [`${prefix}wait`, `${prefix}active`],
    `${prefix}job`,
  );

export const shapes = {
  'take, own connections': { connectionCount: inFlightCount, toCommand: take },
  'take, key from data': { connectionCount: 3, toCommand: take },
  'add, undeclared': {
    connectionCount: 3,
    toCommand: (prefix, index) =>
      toEval(
        "local p = KEYS[1] redis.call('HSET', p .. 'job' .. ARGV[1], 'n', redis.call('INCR', p .. 'seq')) return redis.call('RPUSH', p .. 'wait', ARGV[1])",
        [prefix],
        index,
      ),
  },
  limiter: {
    connectionCount: 3,
    toCommand: (prefix) =>
      toEval("for _, key in ipairs(KEYS) do redis.call('INCR', key) end", listNames(8, prefix)),
  },
} satisfies Record<string, Shape>;

/** Resolves to the requests per simulated second. Rejects if one fails. */
export function measureRate({ connectionCount, toCommand }: Shape, layout: Layout): Promise<number> {
  return withTimedCluster({ ...usualDelays, jitterMicros: 50 }, async (world, connect) => {
    const prefix = layout === 'three nodes, key group' ? '{q}:' : 'q:';
    const clients = Array.from({ length: connectionCount }, (_, index) =>
      connect(layout === 'one node' ? 0 : index % 3),
    );
    if (toCommand === take) await connect(0).call(['RPUSH', `${prefix}wait`, ...listNames(500, '')]);
    await world.sleep(1.2e6);
    const startMicros = world.scheduler.nowMicros;
    const indexes = listNames(requestCount, '').values();
    await Promise.all(
      Array.from({ length: inFlightCount }, async (_, lane) => {
        const client = clients[lane % connectionCount] ?? assert.fail();
        for (const index of indexes)
          assert.equal(findErrorText(await client.call(toCommand(prefix, index))), undefined);
      }),
    );
    return Math.round((1e6 * requestCount) / (world.scheduler.nowMicros - startMicros));
  });
}

/** Lets all nodes ask for the limiter's eight leases at the same moment, several times. Resolves to the duration of the slowest burst. */
export function measureBurstMs(): Promise<number> {
  return withTimedCluster(usualDelays, async (world, connect) => {
    const clients = [0, 1, 2].map(connect);
    let slowestMicros = 0;
    for (let burst = 0; burst < 6; burst++) {
      const startMicros = world.scheduler.nowMicros;
      const replies = await Promise.all(clients.map((client) => client.call(shapes.limiter.toCommand('q:'))));
      assert.deepEqual(replies, [null, null, null]);
      slowestMicros = Math.max(slowestMicros, world.scheduler.nowMicros - startMicros);
      await world.sleep(150_000);
    }
    return Math.round(slowestMicros / 1_000);
  });
}

function toEval(script: string, keys: readonly string[], ...args: readonly string[]): RedisCommand {
  return ['EVAL', script, String(keys.length), ...keys, ...args];
}

function listNames(count: number, prefix: string): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`);
}
