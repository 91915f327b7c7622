/** Every row that `npm run bench:beside` can measure. A comparison runs each of its loads on each of its shapes, and its name is an option. */

import { randomInt } from 'node:crypto';

import { smallValueBytes } from '../suite/bench.ts';
import { storeHttp } from '../suite/contestants.ts';
import { gets, puts, sortedSetAdds, threeKeyScripts } from '../suite/mix.ts';
import { client, commands, filledBy, generated, jobs, usualKeys, web, type Load } from './loads.ts';
import { regionalPrefix, type ShapeName } from './shapes.ts';
import { swept } from './sweep-load.ts';
import { sweepLoads } from './sweep.ts';
import { recovery } from './undo-loads.ts';
import type { Setting } from './variants.ts';

/** How much is measured. `seconds` is the length of one run, and each start of the clusters runs all rounds. */
export type Effort = Readonly<Record<'starts' | 'rounds' | 'warmUpRounds' | 'seconds' | 'keysMax', number>>;

interface Comparison {
  readonly shapes: readonly ShapeName[];
  readonly loads: Readonly<Record<string, Load>>;
  /** Each gets a column beside this checkout's defaults. */
  readonly settings?: readonly Setting[];
  readonly effort?: Partial<Effort>;
  /** Whether a second table lists the loads by their first figure, which must be a cost, with the worst ratio first. */
  readonly isRanked?: true;
}

const http = { dialog: storeHttp.dialog };
/** Like the one connection of a busy Node.js application. */
const pipelined = { connections: 1, pipeline: 100, keys: 1_000 };
const oneKeyScript = `EVAL "return redis.call('INCR', KEYS[1])" 1`;
const twoKeyScript = `EVAL "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])" 2`;
const addHashes = `for i = 1, 1000 do redis.call('HSET', 'job:' .. i, 'data', i) end`;
/** Like BullMQ's `clean`, which also deletes five keys that most jobs lack. It is too wide for a direct commit. */
const deleteHashes = `for i = 1, 1000 do
  for _, suffix in ipairs({ '', ':a', ':b', ':c', ':d', ':e' }) do redis.call('DEL', 'job:' .. i .. suffix) end
end`;
const members = 1_000_000;
const fillSortedSet = filledBy(members, (redis, numbers) =>
  redis.zadd('long', ...numbers.flatMap((number) => [number, number])),
);
const session = 'x'.repeat(smallValueBytes);
const fillSessions = filledBy(usualKeys, (redis, numbers) =>
  Promise.all(numbers.map((number) => redis.setex(`${regionalPrefix}${number}`, 3_600, session))),
);
const largeValue = 'x'.repeat(100_000);
/** Overwrites a few keys with 700 MB. A log without history recycles its files only after such garbage has been compacted. */
const fillLog = filledBy(7_000, async (redis, numbers) => {
  for (const number of numbers) await redis.set(`large:${number % 100}`, largeValue);
});
const ownConnection = { limiter: 'MULTI', hasLimiterConnection: true } as const;

export const comparisons: Readonly<Record<string, Comparison>> = {
  plain: {
    shapes: ['three nodes'],
    loads: {
      'http-put, 64 connections': generated(puts, http),
      'http-get, 64 connections': generated(gets, http),
      'http-put, 8 connections': generated(puts, { ...http, connections: 8 }),
      'http-get, 8 connections': generated(gets, { ...http, connections: 8 }),
      'http-put, 1 connection': generated(puts, { ...http, connections: 1 }),
      'http-get, 1 connection': generated(gets, { ...http, connections: 1 }),
      'redis-put, 64 connections, pipeline 1': generated(puts),
      'redis-get, 64 connections, pipeline 1': generated(gets),
      'redis-put, 64 connections, pipeline 16': generated(puts, { pipeline: 16 }),
      'redis-get, 64 connections, pipeline 16': generated(gets, { pipeline: 16 }),
      'PUT at w=1, pipeline 1': generated(puts, { dialog: { kind: 'http', w: 1 } }),
      'PUT at w=1, pipeline 16': generated(puts, { dialog: { kind: 'http', w: 1 }, pipeline: 16 }),
      'lone SET': generated(puts, { connections: 1 }),
    },
  },
  changes: {
    shapes: ['three nodes'],
    loads: {
      SET: generated(puts),
      // The writes in flight make the replicas' hashes differ, so that a scan has to compare their lists.
      'SCAN under writes': generated({ ...puts, shares: { scan: 0.2, update: 0.8 } }),
      INCR: commands('INCR n#'),
      'INCR, new keys': commands('INCR n#-#'),
      'INCR, one key': commands('INCR hot'),
      'HSET, small': commands('HSET h# name value#'),
      'EVAL of one INCR': commands(`${oneKeyScript} n#`),
      'MULTI, random keys': commands('MULTI; INCR m#; INCR m#; EXEC'),
      'MULTI, one group': commands('MULTI; INCR {g}#; INCR {g}#; EXEC'),
      'ZADD, small': commands('ZADD short # #', { keys: 100 }),
      'ZADD, large': { ...commands('ZADD long # #', { keys: members }), prepare: fillSortedSet },
      'BullMQ job': jobs(),
    },
  },
  overview: {
    shapes: ['one of three nodes'],
    loads: {
      SET: generated(puts),
      GET: generated(gets),
      INCR: commands('INCR n#'),
      ZADD: generated(sortedSetAdds, { keys: members }),
      'three-key script': generated(threeKeyScripts, { connections: 32 }),
      'BullMQ job': jobs(),
      'web request': web(),
    },
  },
  transactions: {
    shapes: ['one of three nodes', 'three nodes', 'one node down'],
    effort: { rounds: 5, warmUpRounds: 3, seconds: 1.5 },
    loads: {
      'three-key script': generated(threeKeyScripts, { connections: 32 }),
      'MSET of 10': msets({ width: 10, callers: 16 }),
      'lone MSET of 100': msets({ width: 100, callers: 1 }),
      'script on 6,000 keys': swept(async ({ redis }) => {
        for (const script of [addHashes, deleteHashes]) await redis.eval(script, 0);
      }),
      'web request': web(),
      'BullMQ job outside key groups': jobs('shop'),
    },
  },
  history: {
    shapes: ['one of three nodes'],
    settings: [{ name: 'no history', cluster: { historyHours: 0 } }],
    effort: { rounds: 8, warmUpRounds: 2, seconds: 6 },
    loads: {
      'SET of 1,000 bytes': { ...generated(puts, { pipeline: 4, valueBytes: 1_000 }), prepare: fillLog },
    },
  },
  undo: {
    shapes: ['one of three nodes'],
    effort: { rounds: 1, warmUpRounds: 0 },
    loads: {
      'beside plain keys': recovery((number) => `k:${number}`),
      'beside key groups': recovery((number) => `{${number >> 5}}:${number}`),
    },
  },
  pipelines: {
    shapes: ['three nodes', 'five nodes', 'workers', 'two regions'],
    effort: { rounds: 3, seconds: 0.4 },
    loads: {
      SET: generated(puts, pipelined),
      GET: generated(gets, pipelined),
      INCR: commands('INCR n#', pipelined),
      HSET: commands('HSET h# name value#', pipelined),
      RPUSH: commands('RPUSH list# job', pipelined),
      MULTI: commands('MULTI; INCR n#; INCR n#; EXEC', pipelined),
      'one-key script': commands(`${oneKeyScript} n#`, pipelined),
      'two-key script': commands(`${twoKeyScript} n# n#`, pipelined),
      'script, forwarded if there are regions': commands(`${oneKeyScript} ${regionalPrefix}#`, pipelined),
      // Last, because larger values would slow the loads that follow.
      'SET, 10 kB': generated(puts, { ...pipelined, valueBytes: 10_000 }),
      'SET, one writer, 100 kB': generated(puts, { ...pipelined, pipeline: 1, valueBytes: 100_000 }),
    },
  },
  regions: {
    shapes: ['active-active'],
    loads: {
      SET: commands(`SET ${regionalPrefix}# ${session} EX 3600`),
      'SET, pipelined': commands(`SET ${regionalPrefix}# ${session} EX 3600`, pipelined),
      EXPIRE: { ...commands(`EXPIRE ${regionalPrefix}# 3600`), prepare: fillSessions },
      'EXPIRE, pipelined': {
        ...commands(`EXPIRE ${regionalPrefix}# 3600`, pipelined),
        prepare: fillSessions,
      },
    },
  },
  web: {
    shapes: ['one of three nodes'],
    settings: [{ name: 'redisUnordered', cluster: { redisUnordered: ['rl:', 'cache:'] } }],
    effort: { rounds: 5, warmUpRounds: 4, seconds: 1.5 },
    // Only arrivals show a limiter holding up the connection. The closed loops come first, and so warm the nodes up.
    loads: {
      'script limiter, 32 at a time': web(),
      'MULTI limiter, 32 at a time': web({ limiter: 'MULTI' }),
      'script limiter, 400/s': web({ arrivalsPerSecond: 400 }),
      'MULTI limiter, 400/s': web({ limiter: 'MULTI', arrivalsPerSecond: 400 }),
      'MULTI limiter, 400/s, own connection': web({ ...ownConnection, arrivalsPerSecond: 400 }),
      'MULTI limiter, 800/s': web({ limiter: 'MULTI', arrivalsPerSecond: 800 }),
      'MULTI limiter, 800/s, own connection': web({ ...ownConnection, arrivalsPerSecond: 800 }),
    },
  },
  client: {
    shapes: ['three nodes'],
    effort: { rounds: 3, warmUpRounds: 1, seconds: 2 },
    loads: {
      put: client('put', 'closed'),
      get: client('get', 'closed'),
      'putMany of 100 keys': client('putMany', 'closed'),
      'getMany of 100 keys': client('getMany', 'closed'),
    },
  },
  sweep: {
    shapes: ['one of three nodes'],
    effort: { rounds: 3, warmUpRounds: 2, seconds: 0.3 },
    isRanked: true,
    loads: sweepLoads,
  },
  spike: {
    shapes: ['three nodes'],
    settings: [{ name: 'queuedCallsMax: 100', client: { queuedCallsMax: 100 } }],
    effort: { rounds: 1, warmUpRounds: 0, seconds: 15 },
    loads: { 'puts and gets': client('put or get', 'spike'), scripts: client('script', 'spike') },
  },
};

/** Each `MSET` writes one of 500 disjoint sets of keys. */
function msets({ width, callers }: Readonly<Record<'width' | 'callers', number>>): Load {
  const drawPairs = (first: number): string[] =>
    Array.from({ length: width }, (_, index) => [`m${width}:${first + index}`, session]).flat();
  return swept(({ redis }) => redis.mset(drawPairs(randomInt(500) * width)), { callers, usesAllNodes: true });
}
