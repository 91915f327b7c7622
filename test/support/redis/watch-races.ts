/**
 * What can happen to a missing key between `WATCH` and `EXEC`. A race is a list of commands, separated by `|`, in which `@` is the key.
 * The watcher sends those that start with `>`, and another client the rest. `WATCH` comes first unless the race has its own.
 */

interface RaceClient {
  call(request: string): Promise<unknown>;
}

/** The watcher sees the key exist. */
export const seenSteps: readonly string[] = [
  ...[
    'GET @',
    'MGET @2 @',
    'EXISTS @',
    'EXISTS @2 @',
    'TYPE @',
    'TTL @',
    'HGETALL @',
    'BLPOP @ 1',
    'SETNX @ 2',
    'GETDEL @',
    'UNLINK @',
    'COPY @ @2',
    'KEYS @*',
    'SCAN 0 MATCH @* COUNT 1000',
    'WATCH @ @2 | >GET @',
    `EVAL "return redis.call('GET', '@')" 0`,
    `EVAL_RO "return redis.call('GET', KEYS[1])" 1 @`,
    `EVAL "return redis.call('SCAN', 0, 'MATCH', '@*', 'COUNT', 1000)" 1 @2`,
  ].map((read) => `SET @ 1 | >${read} | UNLINK @`),
  'HSET @ f 1 | >HGET @ f | HDEL @ f',
  'SADD @ m | >SUNION @2 @ | SREM @ m',
  'ZADD @ 1 m | >ZRANGE @ 0 -1 | ZPOPMIN @',
  'RPUSH @ e | >LRANGE @ 0 -1 | LPOP @',
  'RPUSH @ e | >BLPOP @ 1',
  'XADD @ 1-1 f v | >XREAD STREAMS @ 0 | DEL @',
  'XADD @ 1-1 f v | >XREAD BLOCK 1000 STREAMS @ 0 | DEL @',
  '>SET @ 1 | UNLINK @',
  '>MSET @2 1 @ 1 | UNLINK @',
  '>INCR @ | DEL @',
  `>EVAL "redis.call('SET', KEYS[1], 1) redis.call('DEL', KEYS[1])" 1 @`,
];

/** The watcher does not see the key, but its tombstone or the record of its hash tag shows the change. */
export const unseenSteps: readonly string[] = [
  'SET @ 1 | DEL @',
  'SET @ 1 | UNLINK @',
  'SET @ 1 | DEL @ | DEL @ | DEL @',
  'HSET @ f 1 | HDEL @ f',
  'INCR @ | UNLINK @',
  'MULTI | SET @ 1 | DEL @ | EXEC',
  'SET @2 1 | >WATCH @ | MULTI | SET @ 1 | DEL @ | EXEC',
  'SET @2 1 | >WATCH @ | SET @ 1 | DEL @ | DEL @',
  `EVAL "redis.call('SET', KEYS[1], 1) redis.call('DEL', KEYS[1])" 1 @`,
  'SET @ 1 | RENAME @ @2',
  'SET @ 1 | DEL @ | COPY @ @2',
  'DEL @ | DEL @ | SET @ 1 | DEL @',
  'SET @ 1 | DEL @ | >WATCH @ | SET @ 2 | DEL @',
];

/** The key stays missing. */
export const harmlessSteps: readonly string[] = [
  '>GET @ | >HGETALL @ | >LPOP @ | >KEYS @*',
  'DEL @',
  '>DEL @',
  'DEL @ | DEL @',
  '>DEL @ | >DEL @ | >DEL @',
  'UNLINK @ | DEL @ | UNLINK @',
  'SET @ 1 XX | DEL @',
  'DEL @ | DEL @ | COPY @ @2 | COPY @ @2',
  'SUNIONSTORE @ @2 | SUNIONSTORE @ @2',
  'UNLINK @ | UNLINK @',
  'SET @ 1 XX | EXPIRE @ 10 | HDEL @ f | LPOP @',
  'SET @ 1 | DEL @ | >WATCH @',
  'SET @ 1 | DEL @ | >WATCH @ | DEL @',
  'SET @ 1 | DEL @ | >WATCH @ | DEL @ | DEL @ | DEL @',
  'SET @2 1 | >WATCH @ | DEL @ | UNLINK @ | DEL @ | SETNX @2 2',
  '>SET @2 1',
  '>INCR @2 | >DEL @2',
  'SET @ 1 | RENAME @ @2 | >WATCH @',
  '>WATCH @ | SET @ 1 | >GET @ | DEL @ | >UNWATCH | >WATCH @',
];

/** The key stays missing, while another client writes a key that has the same hash tag, if any. */
export const neighbourSteps: readonly string[] = [
  'SET @2 1 | >MGET @ @2 | >KEYS @* | DEL @2',
  'MULTI | DEL @ | SET @2 1 | EXEC | MULTI | DEL @ | SET @2 2 | EXEC',
  'MULTI | GET @ | SET @2 1 | EXEC | MULTI | GET @ | SET @2 2 | EXEC',
  'MULTI | DEL @ | SET @2 1 | EXEC',
];

/** Resolves to whether the watcher's transaction has committed. */
export async function runWatchRace(
  { watcher, other }: Readonly<Record<'watcher' | 'other', RaceClient>>,
  key: string,
  race: string,
): Promise<boolean> {
  const steps = race.split(' | ');
  if (!steps.includes('>WATCH @')) steps.unshift('>WATCH @');
  let reply: unknown;
  for (const step of [...steps, '>MULTI', '>SET @ mine', '>EXEC'])
    reply = await (step.startsWith('>') ? watcher : other).call(step.replace(/^>/, '').replaceAll('@', key));
  if (reply !== null && !Array.isArray(reply))
    throw new Error(`${race}: EXEC replied ${JSON.stringify(reply)}`);
  return reply !== null;
}
