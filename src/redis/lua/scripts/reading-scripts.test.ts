/** Scripts that only read, although they are not marked as read-only: trial reads, and updates that change nothing. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimulatedRedis } from '../../../../test/support/redis/simulated-redis.ts';
import {
  bytes,
  kill,
  second,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from '../../../../test/support/node/sim-harness.ts';
import { murmurHash } from '../../../core/ring/token.ts';
import { replicaLimits } from '../../../node/base/replica-limits.ts';
import { SimRandom } from '../../../sim/kernel/sim-random.ts';
import { injectFaults } from '../../../../test/support/sim/inject-faults.ts';
import { seedSweep } from '../../../../test/support/sweeps.ts';

const reading = `EVAL "return redis.call('MGET', unpack(KEYS))"`;
/** Its text names a write command, so it gets no trial read. */
const conditional = `EVAL "if ARGV[1] then redis.call('DEL', KEYS[1]) end return redis.call('MGET', unpack(KEYS))"`;

interface Harness extends SimHarness {
  /** Pipelines requests on a new connection to a node, and resolves to the replies. */
  readonly send: (node: number, ...requests: readonly string[]) => Promise<unknown[]>;
  /** The versions of some records on all nodes, once the cluster is idle. */
  readonly listVersions: (...keys: readonly string[]) => Promise<unknown>;
}

function withHarness(options: SimHarnessOptions, run: (harness: Harness) => Promise<void>): Promise<void> {
  return withSimCluster({ groups: ['{}'], ...options }, async (harness) => {
    const { world, nodes, machine } = harness;
    const redis = new SimulatedRedis(world);
    await run({
      ...harness,
      send: async (node, ...requests) => {
        const client = redis.connect(machine(node));
        const replies = await Promise.all(requests.flatMap((request) => client?.call(request) ?? []));
        client?.close();
        return replies;
      },
      listVersions: async (...keys) => {
        await world.sleep(3 * second);
        return await Promise.all(
          nodes.flatMap(({ store }) =>
            keys.map(async (key) => (await store?.get(bytes(key), murmurHash(bytes(key))))?.version.dot),
          ),
        );
      },
    });
  });
}

for (const [name, script, options] of [
  ['on three nodes', reading, {}],
  ['on five nodes', reading, { nodes: 5 }],
  ['with workers', reading, { nodes: 6, workers: 2 }],
  ['although it could write', conditional, {}],
] as const) {
  test(`a script that only reads rewrites nothing, alone, pipelined or in a transaction: ${name} [slow]`, () =>
    withHarness(options, async ({ nodes, send, listVersions }) => {
      await send(1, 'SET a 1', 'INCR b', 'SET {a}:config 1');
      const before = await listVersions('a', 'b', 'missing');
      const values = ['1', '1', '1', null];
      for (const request of [`${script} 4 a b {a}:config missing`, `${script} 4 {a}:config a b missing`]) {
        for (let node = 1; node <= nodes.length; node++) {
          assert.deepEqual(await send(node, request, request, request), [values, values, values]);
          assert.deepEqual((await send(node, 'MULTI', 'GET a', request, 'EXEC')).at(-1), ['1', values]);
        }
      }
      assert.deepEqual(await listVersions('a', 'b', 'missing'), before);
    }));
}

test('a script that hides the name of its write command takes effect once', () =>
  withHarness({}, async ({ send }) => {
    const script = `EVAL "pcall(redis.pcall, ARGV[1], KEYS[2]) return redis.call('GET', KEYS[2])" 2 a b INCR`;
    assert.deepEqual(await send(1, script, script, script, 'GET b'), ['1', '2', '3', '3']);
  }));

test('a trial read keeps its place among the pipelined scripts of its key group', () =>
  withHarness({}, async ({ send }) => {
    const [write, read] = [`EVAL "return redis.call('INCR', KEYS[1])" 1 {g}n`, `${reading} 2 {g}n other`];
    assert.deepEqual(await send(1, write, read, write, read), [1, ['1', null], 2, ['2', null]]);
  }));

test('a script may read more keys than a transaction may write [slow]', () =>
  withHarness({}, async ({ send }) => {
    const count = replicaLimits.recordsPerTransaction + 1;
    await send(1, `SET k${count} x`);
    const script = `local n = 0 for i = 1, ${count} do n = n + redis.call('EXISTS', 'k' .. i) end return n`;
    assert.deepEqual(await send(1, `EVAL "${script}" 1 k1`), [1]);
  }));

test('a script sees a lock until a majority of the clocks is known to have passed its expiry', () =>
  withHarness({ clockOffsetMs: (id) => (id === 'n2' ? -400 : 0) }, async ({ world, machine, send }) => {
    kill(machine(3));
    await world.sleep(5 * second);
    await send(2, 'SET lock ada NX PX 1000');
    while ((await send(1, 'GET lock'))[0] !== null) await world.sleep(0.05 * second);
    assert.deepEqual(await send(1, `${reading} 2 lock other`), [['ada', null]]);
  }));

for (const seed of seedSweep(Number(process.env['SEEDS'] ?? 3))) {
  test(`under faults, reading scripts see whole transactions, and never go back in time: seed ${seed} [slow]`, () =>
    withHarness({ seed, nodes: seed % 3 === 0 ? 5 : 3 }, async (harness) => {
      const { world, nodes, send } = harness;
      const random = new SimRandom(seed);
      /** The highest count that a finished request has seen. */
      let seenCount = 0;
      let readCount = 0;
      const isDone = (): boolean => readCount >= 300;
      const repeat = async (request: string, pauseMicros: number): Promise<void> => {
        while (!isDone()) {
          await world.sleep(random.below(pauseMicros));
          const countMin = seenCount;
          const [reply] = await send(random.between(1, nodes.length), `${request} 2 a b`);
          if (!Array.isArray(reply)) continue;
          assert.equal(reply[0], reply[1]);
          assert.ok(Number(reply[0]) >= countMin, `read ${reply[0]} after ${countMin}`);
          seenCount = Math.max(seenCount, Number(reply[0]));
          readCount++;
        }
      };
      await Promise.all([
        injectFaults(harness, random, isDone),
        repeat(`EVAL "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}"`, second),
        repeat(reading, 0.2 * second),
        repeat(conditional, 0.2 * second),
      ]);
      assert.ok(seenCount > 3);
    }));
}
