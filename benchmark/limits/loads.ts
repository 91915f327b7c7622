/** The data and the requests of limits.ts: one load for each family of commands and routes whose request or reply can be large. */

type Words = readonly string[];

export interface Sizes {
  /** The elements of each collection. */
  readonly elements: number;
  /** The elements of the largest hash and list, and four times the keys of the largest `MGET`. */
  readonly largest: number;
}

export interface Load {
  readonly name: string;
  readonly protocol: 'redis' | 'http';
  /** The bytes of one request of a connection. */
  readonly request: (connection: number) => string;
  /** Whether the load uses the largest data. Each connection then sends one request, and only a few connections do. */
  readonly isLargest?: true;
}

const valueBytes = 8_000_000;
/** The number of keys with a value of `valueBytes`. */
const values = 20;

export function multibulk(words: Words): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

export function httpRequest(line: string, body = '', headers = ''): string {
  return `${line} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}

function times<Item>(count: number, itemAt: (at: number) => Item): Item[] {
  return Array.from({ length: count }, (_, at) => itemAt(at));
}

/** Yields the pipelines that write the data. */
export function* fillPipelines({ elements, largest }: Sizes): Generator<readonly Words[]> {
  function* inParts(
    count: number,
    commandsOf: (some: readonly number[]) => readonly Words[],
  ): Generator<readonly Words[]> {
    for (let from = 0; from < count; from += 20_000)
      yield commandsOf(times(Math.min(20_000, count - from), (at) => from + at));
  }
  yield* inParts(elements, (some) => [
    ['HSET', 'hash', ...some.flatMap((at) => [`field-${at}`, `value-${at}`])],
    ['SADD', 'set', ...some.map((at) => `member-${at}`)],
    ['SADD', 'other-set', ...some.map((at) => `member-${2 * at}`)],
    ['ZADD', 'zset', ...some.flatMap((at) => [String(at), `member-${at}`])],
    ['RPUSH', 'list', ...some.map(String)],
    [
      'GEOADD',
      'geo',
      ...some.flatMap((at) => [String((at % 100) / 100), String(at / elements), `place-${at}`]),
    ],
    ['MSET', ...some.flatMap((at) => [`key:${at}`, `value-${at}`])],
    ['MSET', ...some.flatMap((at) => [`{group}${at}`, `value-${at}`])],
    ...some.map((at) => ['XADD', 'stream', '*', 'field', `value-${at}`]),
  ]);
  for (let at = 0; at < values; at++) yield [['SET', `value:${at}`, 'v'.repeat(valueBytes)]];
  for (let at = 0; at < 10; at++) yield [['HSET', 'documents', `field-${at}`, 'd'.repeat(1_000_000)]];
  yield [['SET', '{group}value', 'v'.repeat(valueBytes)]];
  yield* inParts(largest, (some) => [
    ['HSET', 'largest-hash', ...some.flatMap((at) => [`f${at}`, 'v'])],
    ['RPUSH', 'largest-list', ...some.map(String)],
  ]);
}

function redis(name: string, ...commands: readonly (string | Words)[]): Load {
  const request = commands
    .map((words) => multibulk(typeof words === 'string' ? words.split(' ') : words))
    .join('');
  return { name, protocol: 'redis', request: () => request };
}

function http(name: string, line: string, body?: unknown, headers?: string): Load {
  const request = httpRequest(line, body === undefined ? '' : JSON.stringify(body), headers);
  return { name, protocol: 'http', request: () => request };
}

export function createLoads(sizes: Sizes): readonly Load[] {
  return [...redisLoads(sizes), ...httpLoads(), ...largestLoads(sizes)];
}

function redisLoads({ elements }: Sizes): readonly Load[] {
  const fields = times(elements / 10, (at) => `field-${at}`);
  const keys = (prefix: string): Words => times(elements / 10, (at) => prefix + at);
  const pushed = times(elements / 10, (at) => `item-${at}`);
  return [
    { name: 'GET', protocol: 'redis', request: (at) => multibulk(['GET', `value:${at % values}`]) },
    redis('GET in a key group', 'GET {group}value'),
    redis('GETEX', 'GETEX value:0 PERSIST'),
    redis('MGET', ['MGET', ...keys('key:')]),
    redis('MGET in a key group', ['MGET', ...keys('{group}')]),
    redis('HGETALL', 'HGETALL hash'),
    redis('HVALS of large values', 'HVALS documents'),
    redis('HMGET', ['HMGET', 'hash', ...fields]),
    redis('HSCAN', `HSCAN hash 0 COUNT ${elements / 10}`),
    redis('SMEMBERS', 'SMEMBERS set'),
    redis('SRANDMEMBER', `SRANDMEMBER set -${elements / 10}`),
    redis('ZRANGE', 'ZRANGE zset 0 -1 WITHSCORES'),
    redis('LRANGE', 'LRANGE list 0 -1'),
    redis('RPUSH and LPOP', ['RPUSH', 'queue', ...pushed], `LPOP queue ${pushed.length}`),
    redis('RPUSH and BLMPOP', ['RPUSH', 'queue', ...pushed], `BLMPOP 1 1 queue LEFT COUNT ${pushed.length}`),
    redis('XRANGE', 'XRANGE stream - +'),
    redis('XREAD', 'XREAD BLOCK 1000 STREAMS stream 0'),
    redis('SUNION', 'SUNION set other-set'),
    redis('ZUNION', 'ZUNION 2 zset set'),
    redis('SORT', 'SORT_RO list'),
    redis('GEOSEARCH', 'GEOSEARCH geo FROMLONLAT 0 0 BYRADIUS 50 km'),
    redis('DUMP', 'DUMP hash'),
    redis('KEYS', 'KEYS key:1*'),
    redis('COMMAND DOCS', 'COMMAND DOCS'),
    redis('MULTI, reading', 'MULTI', 'LRANGE list 0 -1', 'GET value:1', 'EXEC'),
    redis('MULTI, writing', 'MULTI', 'INCR counter', 'LRANGE list 0 -1', 'EXEC'),
    redis('EVAL', ['EVAL', "return redis.call('LRANGE', KEYS[1], 0, -1)", '1', 'list']),
    redis('EVAL_RO', ['EVAL_RO', "return redis.call('GET', KEYS[1])", '1', 'value:2']),
  ];
}

function httpLoads(): readonly Load[] {
  const commands = [
    ['LRANGE', 'list', '0', '-1'],
    ['INCR', 'counter'],
    ['HGET', 'documents', 'field-0'],
  ];
  return [
    {
      name: 'GET /kv, value',
      protocol: 'http',
      request: (at) => httpRequest(`GET /kv/value:${at % values}`),
    },
    http('GET /kv, hash', 'GET /kv/hash'),
    http('GET /kv, stream', 'GET /kv/stream'),
    http(
      'GET /kv, stored form',
      'GET /kv/zset',
      undefined,
      'Accept: application/vnd.mini-dynamo.sorted-set\r\n',
    ),
    http('GET /kv, range', 'GET /kv/list', undefined, 'Range: items=0-\r\n'),
    http('GET /keys', 'GET /keys'),
    http('POST /keys/about', 'POST /keys/about', { keys: times(4, (at) => ({ key: `value:${at}` })) }),
    http('POST /commands', 'POST /commands', { commands }),
    http('POST /redis/multi-exec', 'POST /redis/multi-exec', commands),
    http('GET /redis', 'GET /redis/hget/documents/field-1'),
  ];
}

function largestLoads({ largest }: Sizes): readonly Load[] {
  const loads = [
    redis('largest HGETALL', 'HGETALL largest-hash'),
    redis('largest LRANGE', 'LRANGE largest-list 0 -1'),
    redis('largest MGET', ['MGET', ...times(largest / 4, (at) => `key:${at}`)]),
    http('largest GET /kv', 'GET /kv/largest-hash'),
  ];
  return loads.map((load) => ({ ...load, isLargest: true }));
}
