/**
 * Measures what the requests of one Redis connection wait for, on three simulated nodes. R is a round trip between nodes, and F an fsync.
 * CPU time is not simulated, so the results are counts, and the same on every machine.
 */

import assert from 'node:assert/strict';
import { findErrorText, type SimRedisClient } from '../../../src/sim/clients/sim-redis-client.ts';
import { SimRedis } from '../../../src/sim/clients/sim-redis.ts';
import { createDefaultCluster } from '../../../src/sim/default-cluster.ts';
import { inMacrotask } from '../../../src/sim/kernel/drain.ts';
import { runWorld, type World } from '../../../src/sim/kernel/simulation.ts';

export const usualDelays = { roundTripMicros: 1_000, syncMicros: 1_500 };
/** One way, between the client and its node. */
const clientDelayMicros = 100;
/** How much R or F is lengthened to count it. The step is small, so that it changes no race. */
const stepMicros = 20;

interface Harness {
  readonly world: World;
  /** Sends the commands in one write, and resolves to the time until the last reply. */
  readonly timeMicros: (commands: readonly string[]) => Promise<number>;
}

export interface LatencyCase {
  /** Creates the keys. */
  readonly setUp: readonly string[];
  /** Resolves to the latency in microseconds. */
  readonly measure: (harness: Harness) => Promise<number>;
}

const increment = (index: number): string => `redis.call('INCR',KEYS[${index}])`;
const twoKeyScript = `EVAL ${increment(1)};${increment(2)} 2 $ $b`;

/** Measured in milliseconds. */
export const timedCases = {
  '20 × (`LPUSH`, `LTRIM`)': pipeline(repeat(20, 'LPUSH $ v', 'LTRIM $ 0 0')),
  '20 two-key scripts': pipeline(repeat(20, twoKeyScript)),
  '20 one-key `MULTI`s': pipeline(repeat(20, 'MULTI', 'INCR $', 'EXPIRE $ 60', 'EXEC')),
  '20 × (one-key script, `GET`, `SET`), all on different keys': pipeline(
    repeat(20, `EVAL ${increment(1)} 1 $`, 'GET $b', 'SET $c v'),
  ),
  '20 × (`SET`, `EXPIRE`)': pipeline(repeat(20, 'SET $ v', 'EXPIRE $ 600')),
  '20 × (`INCR`, `TTL`)': pipeline(repeat(20, 'INCR $', 'TTL $')),
  '20 `MGET`s': pipeline(repeat(20, 'MGET $ $b'), repeat(20, 'MSET $ v $b v')),
  '1,000 two-key scripts a second, p99': {
    setUp: repeat(100, 'INCR $', 'INCR $b'),
    measure: measureOpenLoop,
  },
} satisfies Record<string, LatencyCase>;

/** Measured in round trips and fsyncs. */
export const countedCases = {
  '`BRPOP` of five lists, with an element in the last': pipeline(
    [`BRPOP ${listKeys(5)} 1`],
    ['LPUSH k4 a b'],
  ),
  '`DEL` of 50 keys': pipeline([`DEL ${listKeys(50)}`], repeat(50, 'SET $ v')),
  '`MGET` of 50 keys': pipeline([`MGET ${listKeys(50)}`], repeat(50, 'SET $ v')),
} satisfies Record<string, LatencyCase>;

export async function measureMs(latencyCase: LatencyCase): Promise<number> {
  return (await simulate(latencyCase, usualDelays)) / 1_000;
}

/** Counts the round trips and fsyncs on the critical path, from how the latency grows with R and with F. */
export async function countWaits(
  latencyCase: LatencyCase,
): Promise<{ readonly roundTrips: number; readonly syncs: number; readonly ms: number }> {
  const micros = await simulate(latencyCase, usualDelays);
  const count = async (delay: keyof typeof usualDelays): Promise<number> => {
    const longerMicros = await simulate(latencyCase, {
      ...usualDelays,
      [delay]: usualDelays[delay] + stepMicros,
    });
    return Math.max(0, Math.round((longerMicros - micros) / stepMicros));
  };
  const [roundTrips, syncs] = [await count('roundTripMicros'), await count('syncMicros')];
  const restMicros = micros - roundTrips * usualDelays.roundTripMicros - syncs * usualDelays.syncMicros;
  assert.ok(
    restMicros > 0 && restMicros < usualDelays.roundTripMicros / 2,
    `${roundTrips}R+${syncs}F does not explain ${micros} µs`,
  );
  return { roundTrips, syncs, ms: micros / 1_000 };
}

/** Repeats the commands, each time with another key for `$`. */
function repeat(count: number, ...commands: readonly string[]): string[] {
  return Array.from({ length: count }, (_, index) =>
    commands.map((command) => command.replaceAll('$', `k${index}`)),
  ).flat();
}

function listKeys(count: number): string {
  return repeat(count, '$').join(' ');
}

function pipeline(commands: readonly string[], setUp = commands): LatencyCase {
  return { setUp, measure: ({ timeMicros }) => timeMicros(commands) };
}

/** Sends 500 scripts on 100 pairs of keys as a Poisson process, without waiting for replies. */
async function measureOpenLoop({ world, timeMicros }: Harness): Promise<number> {
  const random = world.random.fork('arrivals');
  const calls: Promise<number>[] = [];
  for (const script of Array.from({ length: 5 }, () => repeat(100, twoKeyScript)).flat()) {
    calls.push(timeMicros([script]));
    await world.sleep(-1_000 * Math.log(random.between(1, 1e6) / 1e6));
  }
  const latencies = (await Promise.all(calls)).sort((left, right) => left - right);
  return latencies[Math.floor(0.99 * latencies.length)] ?? NaN;
}

function simulate({ setUp, measure }: LatencyCase, delays: typeof usualDelays): Promise<number> {
  return withTimedCluster(delays, async (world, connect) => {
    const clients = [0, 1, 2].map(connect);
    const timeMicros: Harness['timeMicros'] = async (commands) => {
      const startMicros = world.scheduler.nowMicros;
      await send(clients[0] ?? assert.fail(), commands);
      return world.scheduler.nowMicros - startMicros;
    };
    await timeMicros(setUp);
    // A node that has not written for a second first saves its clock bound, which no case is meant to measure.
    await Promise.all(clients.map((client, index) => send(client, repeat(6, `INCR awake${index}$`))));
    await world.sleep(25_000);
    return await measure({ world, timeMicros });
  });
}

/** Runs a measurement on three settled nodes. The delay of each message varies by up to `jitterMicros` either way. */
export async function withTimedCluster(
  { roundTripMicros, syncMicros, jitterMicros = 0 }: typeof usualDelays & { readonly jitterMicros?: number },
  measure: (world: World, connect: (nodeIndex: number) => SimRedisClient) => Promise<number>,
): Promise<number> {
  const flow = async (world: World): Promise<number> => {
    const cluster = createDefaultCluster(world, {
      config: { groups: ['{}'] },
      store: { segmentBytesMax: 2 ** 26 },
    });
    assert.ok(await cluster.startAll(60e6));
    const [delayMicrosMin, delayMicrosMax] = [
      roundTripMicros / 2 - jitterMicros,
      roundTripMicros / 2 + jitterMicros,
    ];
    cluster.network.conditions = { ...cluster.network.conditions, delayMicrosMin, delayMicrosMax };
    for (const node of cluster.nodes) {
      node.diskLatency = { operationMicrosMax: 1, syncMicrosMin: syncMicros, syncMicrosMax: syncMicros };
      node.hardware.hasJitter = false;
    }
    await world.sleep(8e6);
    const redis = new SimRedis(world, { drawDelayMicros: () => clientDelayMicros });
    return await measure(
      world,
      (index) => redis.connect(cluster.nodes[index] ?? assert.fail()) ?? assert.fail(),
    );
  };
  return (await inMacrotask(() => runWorld({ seed: 1 }, flow))).result;
}

async function send(client: SimRedisClient, commands: readonly string[]): Promise<void> {
  const replies = await client.pipeline(commands.map((command) => command.split(' ')));
  assert.deepEqual(
    replies.flat().flatMap((reply) => findErrorText(reply) ?? []),
    [],
  );
}
