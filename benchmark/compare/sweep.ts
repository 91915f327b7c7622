/**
 * The rows of the sweep: each feature through each interface, on small and on large data. It finds the slow features that no other
 * comparison times. Runs are short, so trust no ratio below 1.3. "×16" means 16 callers at once.
 */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { promisify } from 'node:util';

import type { Redis } from 'ioredis';

import { filledBy, usualKeys, type Load, type Target } from './loads.ts';
import type { ShapeName } from './shapes.ts';
import {
  hostOf,
  isRedis,
  retryingBusy,
  runProgram,
  scratchPath,
  swept,
  type Caller,
  type Operation,
  type SweepOptions,
} from './sweep-load.ts';

type Row = readonly [name: string, Load];
type Words = readonly (string | number | Buffer)[];

const value = 'v'.repeat(100);
const many = { callers: 16 };
const listNumbers = (count: number): number[] => Array.from({ length: count }, (_, index) => index);
const drawKey = ({ target }: Caller): string => `k:${randomInt(Math.min(usualKeys, target.keysMax))}`;
const drawKeys = (caller: Caller): string[] => [...new Set(listNumbers(100).map(() => drawKey(caller)))];
/** New nodes that are far apart may not admit a thousand writes in time. */
const fillKeys = filledBy(
  usualKeys,
  retryingBusy((redis: Redis, numbers: readonly number[]) =>
    pipeline(
      redis,
      numbers.map((number) => ['SET', `k:${number}`, value]),
    ),
  ),
);
const withKeys = { prepare: fillKeys };
const get: Operation = (caller) => caller.redis.get(drawKey(caller));
const set: Operation = (caller) => caller.redis.set(drawKey(caller), value);
const mgetOfHundred: Operation = (caller) => caller.redis.mget(drawKeys(caller));
const msetOfHundred: Operation = (caller) =>
  caller.redis.mset(drawKeys(caller).flatMap((key) => [key, value]));
let serial = 0;

export const sweepLoads: Readonly<Record<string, Load>> = Object.fromEntries([
  ...listKeyRows(),
  ...[30, 30_000].flatMap(listCollectionRows),
  ...listStringRows('3 kB', 3_000),
  ...listStringRows('1 MB', 1_000_000),
  ...listHttpRows(),
  ...listProgramRows(),
  ...onShape('three nodes', 'wide', listWideRows(32)),
  ...onShape('50 ms between nodes', 'distant', [...listRoundTripRows(), ...listWideRows(8)]),
]);

function listKeyRows(): readonly Row[] {
  const unlock = "if redis.call('GET', KEYS[1]) == 'held' then return redis.call('DEL', KEYS[1]) end";
  const fillPages = filledBy(200, async (redis, numbers) => {
    for (const number of numbers) await redis.set(`page:${number}`, randomBytes(250_000));
  });
  const fillCounts = filledBy(50_000, (redis, numbers) => redis.pfadd('visitors', ...numbers));
  return [
    ['GET ×16', swept(get, { ...many, ...withKeys })],
    ['SET ×16', swept(set, { ...many, ...withKeys })],
    commands('INCR', 'INCR n:#', many),
    commands('SET EX, TTL', `SET e:# ${value} EX 600; TTL e:#`, many),
    ['MGET of 100', swept(mgetOfHundred, withKeys)],
    ['MSET of 100', swept(msetOfHundred, withKeys)],
    commands('MULTI of 3 keys', 'MULTI; INCR t:#; INCR t:#; INCR t:#; EXEC', many),
    commands('MULTI of 3 keys in a group', 'MULTI; INCR {t}:#; INCR {t}:#; INCR {t}:#; EXEC', many),
    [
      'SET NX, release by script ×16',
      swept(async ({ redis, index }) => {
        await redis.set(`lock:${index}`, 'held', 'PX', 30_000, 'NX');
        await redis.eval(unlock, 1, `lock:${index}`);
      }, many),
    ],
    commands('PUBLISH', `PUBLISH news ${value}`, many),
    commands('INFO', 'INFO'),
    commands('PFADD', 'PFADD visitors new#', { ...many, prepare: fillCounts }),
    commands('PFCOUNT', 'PFCOUNT visitors', { prepare: fillCounts }),
    commands('DBSIZE', 'DBSIZE', withKeys),
    commands('KEYS among 20,000', 'KEYS k:1234*', withKeys),
    ['SCAN of 20,000 keys', swept(({ redis }) => scan(redis, 'k:*'), withKeys)],
    ['SCAN of 200 keys of 250 kB', swept(({ redis }) => scan(redis, 'page:*'), { prepare: fillPages })],
  ];
}

function listCollectionRows(size: number): readonly Row[] {
  const define = (
    fill: (number: number) => Words,
    rows: Readonly<Record<string, string>>,
  ): readonly Row[] => {
    const prepare = filledBy(size, (redis, numbers) => pipeline(redis, numbers.map(fill)));
    // A name that ends in "of" reads the whole collection.
    return Object.entries(rows).map(([name, text]) =>
      commands(`${name} ${size.toLocaleString('en')}`, text, {
        prepare,
        range: size,
        ...(!name.endsWith(' of') && many),
      }),
    );
  };
  const [hash, list, members, sorted, stream, places] = ['hash', 'list', 'set', 'zset', 'stream', 'geo'].map(
    (type) => type + size,
  );
  return [
    ...define((number) => ['HSET', `${hash}`, `f${number}`, value], {
      'HGETALL of': `HGETALL ${hash}`,
      'HGET in': `HGET ${hash} f#`,
      'HSET in': `HSET ${hash} f# #${value}`,
    }),
    ...define(() => ['RPUSH', `${list}`, value], {
      'LRANGE of': `LRANGE ${list} 0 -1`,
      'LPUSH, BRPOP in': `LPUSH ${list} ${value}; BRPOP ${list} 5`,
    }),
    ...define((number) => ['SADD', `${members}`, `m${number}`], {
      'SMEMBERS of': `SMEMBERS ${members}`,
      'SISMEMBER in': `SISMEMBER ${members} m#`,
    }),
    ...define((number) => ['ZADD', `${sorted}`, number, `m${number}`], {
      'ZRANGE of': `ZRANGE ${sorted} 0 -1 WITHSCORES`,
      'ZREVRANGE 0 9 in': `ZREVRANGE ${sorted} 0 9`,
      'ZINCRBY in': `ZINCRBY ${sorted} 1 m#`,
    }),
    ...define(() => ['XADD', `${stream}`, '*', 'f', value], {
      'XRANGE of': `XRANGE ${stream} - +`,
      'XADD MAXLEN in': `XADD ${stream} MAXLEN ~ ${size} * f ${value}`,
    }),
    ...define((number) => ['GEOADD', `${places}`, (number % 173) / 50, number / 10_000, `p${number}`], {
      'GEOSEARCH in': `GEOSEARCH ${places} FROMLONLAT 0.3 0.1 BYRADIUS 10 km ASC COUNT 10`,
    }),
  ];
}

function listStringRows(size: string, length: number): readonly Row[] {
  const [key, bytes] = [`bytes${length}`, randomBytes(length)];
  const prepare = filledBy(1, (redis) => redis.set(key, bytes));
  const read: Operation = ({ redis }) => redis.getBuffer(key);
  const write: Operation = ({ redis }) => redis.set(`new-${key}`, bytes);
  return [
    [`GET of ${size}`, swept(read, { prepare })],
    [`SET of ${size}`, swept(write)],
    [`library get of ${size}`, swept(({ db }) => db.get(key), { prepare, onRedis: read })],
    [`library put of ${size}`, swept(({ db }) => db.put(`new-${key}`, bytes), { onRedis: write })],
    commands(`GETBIT in ${size}`, `GETBIT ${key} #`, { ...many, prepare, range: 8 * length }),
    commands(`BITCOUNT of ${size}`, `BITCOUNT ${key}`, { prepare }),
    commands(`SETBIT in ${size}`, `SETBIT ${key} # 1`, { prepare, range: 8 * length }),
  ];
}

function listHttpRows(): readonly Row[] {
  const like = (onRedis: Operation): SweepOptions => ({ ...many, ...withKeys, onRedis });
  const post = async ({ target }: Caller, words: Words): Promise<void> => {
    const response = await fetch(`http://${hostOf(target)}/redis`, {
      method: 'POST',
      body: JSON.stringify(words),
    });
    assert.ok(response.ok, await response.text());
  };
  const strlen: Operation = (caller) => caller.redis.strlen(drawKey(caller));
  const getOrCommand: Operation = (caller) =>
    randomInt(10) === 0 ? caller.db.command('STRLEN', drawKey(caller)) : caller.db.get(drawKey(caller));
  const readMany = { ...like(mgetOfHundred), callers: 1 };
  return [
    ['library get ×16', swept((caller) => caller.db.get(drawKey(caller)), like(get))],
    ['library put ×16', swept((caller) => caller.db.put(drawKey(caller), value), like(set))],
    ['library command ×16', swept((caller) => caller.db.command('STRLEN', drawKey(caller)), like(strlen))],
    ['library get, one in ten a command ×16', swept(getOrCommand, like(get))],
    [
      'library add ×16',
      swept(
        ({ db, index }) => db.add(`sum:${index}`),
        like(({ redis, index }) => redis.incr(`sum:${index}`)),
      ),
    ],
    ['library getMany of 100', swept((caller) => caller.db.getMany(drawKeys(caller)), readMany)],
    ['REST GET ×16', swept((caller) => post(caller, ['GET', drawKey(caller)]), like(get))],
    ['REST SET ×16', swept((caller) => post(caller, ['SET', drawKey(caller), value]), like(set))],
  ];
}

function listProgramRows(): readonly Row[] {
  const run = (target: Target, words: readonly string[], input?: string): Promise<string> =>
    runProgram(target, [...words, '--addr', hostOf(target)], input);
  const redisCli =
    (...words: readonly string[]): Operation =>
    ({ target }) =>
      promisify(execFile)('redis-cli', ['-u', `redis://${hostOf(target)}`, ...words]);
  const readAll: Operation = ({ redis }) =>
    scan(redis, 'k:*', (keys) =>
      pipeline(
        redis,
        keys.map((key) => ['GET', key]),
      ),
    );
  const writeAll: Operation = ({ target }) => fillKeys(target);
  const exports = new WeakMap<Target, string>();
  const saveKeys = async (target: Target): Promise<void> => {
    await fillKeys(target);
    if (isRedis(target)) return;
    exports.set(target, await run(target, ['export', '--prefix', 'k:']));
    await run(target, ['backup', scratchPath(target, 'backup')]);
  };
  const merge: Operation = ({ target }) =>
    run(target, ['restore', scratchPath(target, 'backup'), '--merge', '--overwrite', '--prefix', 'k:']);
  const importNew: Operation = ({ target }) =>
    run(target, ['import'], exports.get(target)?.replaceAll('"k:', `"import${serial++}:`));
  return [
    ['CLI --help', swept(({ target }) => runProgram(target, ['--help']), { onRedis: redisCli('--version') })],
    [
      'CLI get',
      swept(({ target }) => run(target, ['get', 'k:1']), { ...withKeys, onRedis: redisCli('GET', 'k:1') }),
    ],
    ['CLI status', swept(({ target }) => run(target, ['status']), { onRedis: redisCli('INFO') })],
    [
      'export of 20,000 keys',
      swept(({ target }) => run(target, ['export', '--prefix', 'k:']), { ...withKeys, onRedis: readAll }),
    ],
    ['restore --merge of 20,000 keys', swept(merge, { prepare: saveKeys, onRedis: writeAll })],
    // Last, because its new keys would slow the listings.
    ['import of 20,000 keys', swept(importNew, { prepare: saveKeys, onRedis: writeAll })],
  ];
}

/** Concurrent commands on many keys, through all nodes. Each caller writes 1,000 keys of its own, or 100 that all share. */
function listWideRows(callers: number): readonly Row[] {
  const listKeys = (prefix: string, count: number): string[] =>
    listNumbers(count).map((number) => `${prefix}:${number}`);
  const ownKeys = ({ target, index }: Caller): string[] =>
    listKeys(`own${index}`, Math.min(1_000, target.keysMax));
  const sharedKeys = (): string[] => listKeys('shared', 100);
  const mset = (keysOf: (caller: Caller) => readonly string[]): Operation =>
    retryingBusy((caller) => caller.redis.mset(keysOf(caller).flatMap((key) => [key, value])));
  const mget = (keysOf: (caller: Caller) => string[]): Operation =>
    retryingBusy((caller) => caller.redis.mget(keysOf(caller)));
  const del = retryingBusy((caller: Caller) => caller.redis.del(ownKeys(caller)));
  const bystander = retryingBusy(({ redis }: Caller) => redis.set('bystander', value));
  const row = (name: string, operation: Operation, options: SweepOptions = {}): Row => [
    `${name} ×${options.callers ?? callers}`,
    swept(operation, { callers, usesAllNodes: true, bystander, ...options }),
  ];
  const readKeys = ({ target, index }: Caller): string[] =>
    listNumbers(Math.min(1_000, target.keysMax)).map(
      (number) => `k:${(1_000 * index + number) % Math.min(usualKeys, target.keysMax)}`,
    );
  return [
    row('MGET of 1,000', mget(readKeys), withKeys),
    row('MSET of 1,000', mset(ownKeys)),
    row('MSET, DEL of 1,000', (caller) => mset(ownKeys)(caller).then(() => del(caller))),
    row('MSET of the same 100', mset(sharedKeys), { callers: 6 }),
    row(
      'MSET, MGET of the same 100',
      (caller) => mset(sharedKeys)(caller).then(() => mget(sharedKeys)(caller)),
      { callers: 6 },
    ),
  ];
}

/** One caller each, so that the time between distant nodes shows how many round trips a request takes. */
function listRoundTripRows(): readonly Row[] {
  return [
    ['GET', swept(get, withKeys)],
    ['SET', swept(set, withKeys)],
    commands('INCR', 'INCR n:#'),
    commands('MULTI of 3 keys', 'MULTI; INCR t:#; INCR t:#; INCR t:#; EXEC'),
    ['MGET of 100', swept(mgetOfHundred, withKeys)],
    ['MSET of 100', swept(msetOfHundred, withKeys)],
  ];
}

/** Moves rows to another shape. The prefix keeps their names unique, and lets `--only` select them. */
function onShape(shape: ShapeName, prefix: string, rows: readonly Row[]): readonly Row[] {
  return rows.map(([name, load]) => [`${prefix} ${name}`, { ...load, shape }]);
}

/** A pipeline of Redis commands, separated by semicolons. Each `#` becomes a random number below `range`. */
function commands(
  name: string,
  text: string,
  { range = 1_000, ...options }: SweepOptions & { readonly range?: number } = {},
): Row {
  const draw = (): readonly Words[] =>
    text
      .replaceAll('#', () => String(randomInt(range)))
      .split('; ')
      .map((command) => command.split(' '));
  return [
    options.callers === undefined ? name : `${name} ×${options.callers}`,
    swept(({ redis }) => pipeline(redis, draw()), options),
  ];
}

function pipeline(redis: Redis, list: readonly Words[]): Promise<unknown> {
  return Promise.all(list.map(([name, ...words]) => redis.callBuffer(String(name), ...words)));
}

async function scan(
  redis: Redis,
  match: string,
  onPage?: (keys: readonly string[]) => Promise<unknown>,
): Promise<void> {
  for await (const keys of redis.scanStream({ match, count: 1_000 })) await onPage?.(keys as string[]);
}
