/** The requests of held-memory.ts: one load for each kind of thing that a command, script or transaction can hold. */

type Commands = readonly (readonly string[])[];

export interface HeldLoad {
  readonly name: string;
  readonly count: number;
  /** Whether the full count must commit under a heap of 256 MiB. */
  readonly mustCommit?: true;
  /** Writes what the request needs. All keys start with `tag`, or contain its name. */
  readonly prepare?: (tag: string) => Commands;
  readonly request: (tag: string, count: number) => Commands;
}

const megabyte = 'x'.repeat(1e6);

/** A script that runs `body` for each `i`, and then `ending`. `k` is the first key, and `v` is a value of 1 MB. */
function loop(name: string, count: number, body: string, ending = ''): HeldLoad {
  const script = `local k, v, call = KEYS[1], ARGV[1], redis.call for i = 1, ARGV[2] + 0 do ${body} end ${ending}`;
  return { name, count, request: (tag, times) => [['EVAL', script, '1', tag, megabyte, String(times)]] };
}

function multi(name: string, count: number, command: (tag: string, at: number) => string[]): HeldLoad {
  const request: HeldLoad['request'] = (tag, length) => [
    ['MULTI'],
    ...Array.from({ length }, (_, at) => command(tag, at)),
    ['EXEC'],
  ];
  return { name, count, request };
}

const committingLoads: readonly HeldLoad[] = [
  loop('overwriting one key with 1 MB', 1_000, "call('SET', k, v)"),
  loop('overwriting one counter', 1e6, "call('INCR', k)"),
  loop('overwriting one field with 1 MB', 400, "call('HSET', k, 'f', v)"),
  loop('messages of 100 kB', 500, "call('PUBLISH', k, v:sub(1, 1e5))"),
  loop('temporary items of 1 MB', 50, "call('RPUSH', k, v)", "call('LTRIM', k, 0, 0)"),
  loop(
    'temporary bitmaps of 2 MB',
    30,
    "call('SETBIT', k .. i, 16e6, 1)",
    "for i = 1, 30 do call('DEL', k .. i) end",
  ),
];

export const heldLoads: readonly HeldLoad[] = [
  ...committingLoads.map((load) => ({ ...load, mustCommit: true as const })),
  loop('SET of 1 MB', 400, "call('SET', k .. i, v)"),
  loop('RPUSH of 1 MB', 400, "call('RPUSH', k .. i, v)"),
  loop('HSET of 1 MB', 400, "call('HSET', k, i, v)"),
  loop('XADD of 1 MB', 400, "call('XADD', k, '*', 'f', v)"),
  loop('SETRANGE to 1 MB', 400, "call('SETRANGE', k .. i, 1e6, 'x')"),
  { ...loop('COPY of 1 MB', 400, "call('COPY', k, k .. i)"), prepare: (tag) => [['SET', tag, megabyte]] },
  {
    ...loop('COPY of 8 MB out of a group', 400, "call('COPY', k, k:sub(2) .. i)"),
    prepare: (tag) => loop('', 0, "call('RPUSH', k, v:sub(1, 2000))").request(tag, 4_000),
  },
  loop('EXISTS', 1e6, "call('EXISTS', k .. i)"),
  loop('DEL', 400_000, "call('DEL', k .. i)"),
  loop('SET', 400_000, "call('SET', k .. i, i)"),
  loop('HSET of new keys', 200_000, "call('HSET', k .. i, 'f', i)"),
  loop('XADD of new keys', 100_000, "call('XADD', k .. i, '*', 'f', i)"),
  loop('ZADD', 600_000, "call('ZADD', k, i, 'member' .. i)"),
  loop('HSET', 1e6, "call('HSET', k, 'field' .. i, i)"),
  loop('HSET and HEXPIRE', 400_000, "call('HSET', k, i, i) call('HEXPIRE', k, 999, 'FIELDS', 1, i)"),
  loop('RPUSH of ten items', 100_000, "call('RPUSH', k, i, i, i, i, i, i, i, i, i, i)"),
  loop('XADD', 1e6, "call('XADD', k, '*', 'f', i)"),
  {
    ...loop('SUNIONSTORE of 10,000 members', 200, "call('SUNIONSTORE', k .. i, k)"),
    prepare: (tag) => loop('', 0, "call('SADD', k, i)").request(tag, 10_000),
  },
  loop('PUBLISH', 2e6, "call('PUBLISH', k, i)"),
  {
    ...loop('keyspace events', 2e6, "call('SET', k, 'v', 'PX', 1e6 + i)"),
    prepare: () => [['CONFIG', 'SET', 'notify-keyspace-events', 'KEA']],
  },
  multi('MULTI of HSET', 100_000, (tag, at) => ['HSET', tag, `f${at}`, 'v']),
  multi('MULTI of HSET of new keys', 100_000, (tag, at) => ['HSET', tag + at, 'f', 'v']),
];
