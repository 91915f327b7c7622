/**
 * A differential test against Redis 7.4: random commands, some of them invalid, are sent alone, in transactions and in
 * scripts. Both servers must give the same replies, with errors compared by their first word, and hold the same data
 * afterwards. Commands and options of later versions are left out.
 *
 *   REDIS_SEED=7 REDIS_ROUNDS=20000 node --test test/e2e/redis-transactions.test.ts
 */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { commands } from '../../src/redis/server/table/command-table.ts';
import type { Command } from '../../src/redis/engine/call.ts';
import { createSeededRandom } from '../../src/redis/engine/seeded-random.ts';
import { parseReply } from '../support/redis/command-keys.ts';
import { oneOf, randomCall, type Vocabulary } from '../support/redis/random-calls.ts';
import { connectToReferenceRedis, withoutReferenceRedis } from '../support/redis/reference-redis.ts';
import {
  call as sendCall,
  multibulk,
  RawRedisClient,
  startRedisHarness,
} from '../support/redis/test-harness.ts';
import {
  harmlessSteps,
  neighbourSteps,
  runWatchRace,
  seenSteps,
  unseenSteps,
} from '../support/redis/watch-races.ts';

type Call = readonly string[];

const seed = Number(process.env['REDIS_SEED'] ?? 1);
const rounds = Number(process.env['REDIS_ROUNDS'] ?? 600);
const skip = withoutReferenceRedis();

/** Their replies depend on the time, on chance, or on how a value is stored. */
const leftOut =
  /^(?:pf|geo|dump|restore|object|memory|move|xinfo|xpending|spop|sort|lcs)|rand|scan|ttl$|expiretime|float/;
/** Calls whose replies differ between versions of Redis, or depend on the clock. None of them changes data when it fails. */
const unsettled = [
  // Redis answers some calls on a missing key before it checks their arguments.
  /^(?:bitcount|bitpos|delex|xackdel) \S+2 /,
  /^h?p?expire .* [GL]T/,
  // Only Valkey has these conditions, and its versions differ in what they do with times that have passed.
  /^hsetex .* [NX]X/,
  /^xsetid |CREATECONSUMER|WEIGHTS.* -1|AGGREGATE COUNT|~.*(?:REF|ACKED)|(?:REF|ACKED).*~|IF(?:EQ|NE) .*NX|NX.* IF/,
];
/** Their replies have no order. */
const unordered = /^(?:smembers|sinter|sunion|sdiff|hgetall|hkeys|hvals)$/;
/** Options that are younger than their commands. */
const optionsSince: Readonly<Record<string, string>> = {
  ...Object.fromEntries(['KEEPREF', 'DELREF', 'ACKED'].map((option) => [option, '8.2'])),
  ...Object.fromEntries(['IFEQ', 'IFNE'].map((option) => [option, '8.4'])),
};
/** All instants are long past or far away, and so is the end of each TTL. */
const vocabulary: Vocabulary = [
  [/ unix-(?:time-)?seconds$/, '1 4102444800 4102444900'],
  [/ unix-(?:time-)?milliseconds$/, '1 4102444800000 4102444900000'],
  [/^xread\w* milliseconds$/, '1'],
  [/seconds$/, '100000000 0'],
  [/ timeout$/, '0.001'],
  [/ (?:min-idle-time|ms)$/, '0'],
  [/^xreadgroup id$/, '> > > 0 $'],
  [/^xadd id$/, '1-* 2-* 3-* 9-*'],
  [/^x\w+ (?:start|end)$/, '- + 2 (1-0'],
  [/id$/, '0 1-0 1-1 2-0 3-0'],
  [/ (?:group|consumer)$/, 'g g h'],
  [/^z\w+lex (?:min|max)$/, '- +'],
  [/ (?:field|member|element|pivot)$/, 'a b c 1'],
  [/^z\w+ (?:score|increment)$/, '0 1 2 -1 0.1 19.99'],
  [/ encoding$/, 'u4 i8'],
  [/^(?:setbit|bitpos) (?:value|bit)$/, '0 1'],
  [/ value$/, '1 2 30 v'],
  [/ (?:destination-db|entries-read|entries-added)$/, '0'],
  [/ /, '0 1 1 2 3 -1'],
];
const keysOfGroups: Readonly<Record<string, string>> = {
  string: 't',
  hash: 'h',
  set: 's',
  'sorted-set': 'z',
  list: 'l',
  stream: 'x',
};
const script = 'local r = redis.pcall(unpack(ARGV)) return r';

/** Replies with the value of each key. Expiries that came from a TTL are rounded, since the two clocks differ. */
const contentScript = `
  local reads = {
    string = {'GET'}, list = {'LRANGE', 0, -1}, set = {'SMEMBERS'}, hash = {'HGETALL'},
    zset = {'ZRANGE', 0, -1, 'WITHSCORES'}, stream = {'XRANGE', '-', '+'}, none = {'EXISTS'},
  }
  local function rounded(at, ttl)
    if at < 0 or at >= 4102444800 then return at end
    return math.floor((ttl + 500000) / 1000000)
  end
  local all = {}
  for _, key in ipairs(KEYS) do
    local kind = redis.call('TYPE', key).ok
    local value = redis.call(reads[kind][1], key, unpack(reads[kind], 2))
    if kind == 'set' or kind == 'hash' then table.sort(value) end
    local groups = {}
    for _, field in ipairs(kind == 'hash' and ARGV[1] == 'fields expire' and {'a', 'b', 'c', '1'} or {}) do
      local function ask(command) return redis.call(command, key, 'FIELDS', 1, field)[1] end
      table.insert(groups, rounded(ask('HEXPIRETIME'), ask('HTTL')))
    end
    for _, group in ipairs(kind == 'stream' and redis.call('XINFO', 'GROUPS', key) or {}) do
      table.insert(groups, {group[2], group[6], group[8]})
    end
    table.insert(all, {key, kind, value, groups, rounded(redis.call('EXPIRETIME', key), redis.call('TTL', key))})
  end
  return all`;

function isKnown(since: string | undefined): boolean {
  return since === undefined || since.localeCompare('7.4.0', 'en', { numeric: true }) <= 0;
}

/** A function that sends calls to both servers, and returns the replies of this store and of Redis. */
async function startBoth(
  context: TestContext,
): Promise<(calls: readonly Call[]) => Promise<readonly unknown[][]>> {
  const theirs = await connectToReferenceRedis(context);
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  harness.node.wallMs = Date.now();
  const ours = await harness.connect();
  return (calls) =>
    Promise.all(
      [ours, theirs].map(async (client) => {
        client.send(Buffer.concat(calls.map((call) => multibulk(...call))));
        return (await client.replies(calls.length)).map(parseReply);
      }),
    );
}

/** The part of a reply that must be equal. A call with both a wrong argument and a key of the wrong type may get either error. */
function comparable(reply: unknown, name = ''): unknown {
  if (Array.isArray(reply))
    return unordered.test(name) ? reply.map(String).toSorted() : reply.map((item) => comparable(item));
  return typeof reply === 'string' && /^-[A-Z]/.test(reply)
    ? reply.replace(/ .*/, '').replace('WRONGTYPE', 'ERR')
    : reply;
}

test(
  'random commands do the same as in Redis: alone, in transactions and in scripts',
  { skip },
  async (context) => {
    const send = await startBoth(context);
    const random = createSeededRandom(seed);
    const tried = commands.filter(
      ({ onKey, name, since }) => onKey !== undefined && !leftOut.test(name) && isKnown(since),
    );
    const groups = Object.keys(keysOfGroups);
    const history: string[] = [];
    let [aborted, continued] = [0, 0];
    for (let round = 0; round < rounds; round++) {
      // Every few rounds use new keys, either in a key group or outside any.
      const era = Math.floor(round / 12);
      const [prefix, group] = [
        era % 2 === 0 ? `{${era}}` : `${era}:`,
        groups[Math.floor(era / 2) % groups.length],
      ];
      const keys = Object.values(keysOfGroups).flatMap((letter) => [
        `${prefix}${letter}1`,
        `${prefix}${letter}2`,
      ]);
      const keyFor = (command: Command): string => {
        const letter = keysOfGroups[command.group] ?? keysOfGroups[group ?? ''];
        return random() < 0.1 ? oneOf(keys, random) : `${prefix}${letter}${oneOf([1, 1, 2], random)}`;
      };
      if (round % 12 === 0) await send(firstValues(prefix));
      const calls = Array.from({ length: 4 }, () => {
        const command = oneOf(random() < 0.8 ? tried.filter((one) => one.group === group) : tried, random);
        const call = randomCall(command, { random, vocabulary, keyFor });
        if (unsettled.some((pattern) => pattern.test(call.join(' ')))) return ['exists', keyFor(command)];
        // The id of `XADD *` would depend on the clock.
        return call
          .filter((word) => isKnown(optionsSince[word]))
          .map((word) => (word === '*' ? '9-*' : word));
      });
      const way = calls.some((call) => /^b[lrz]/.test(call[0] ?? '') || call.includes('BLOCK'))
        ? 'multi'
        : oneOf(['alone', 'multi', 'script'], random);
      const sent =
        way === 'multi'
          ? [['multi'], ...calls, ['exec']]
          : way === 'alone'
            ? calls
            : calls.map((call) => ['eval', script, '1', keys[0] ?? '', ...call]);
      history.push(`${way}: ${calls.map((call) => call.join(' ')).join(' | ')}`);
      const replies = await send([
        ...sent,
        ['eval', contentScript, String(keys.length), ...keys, 'fields expire'],
      ]);
      const [ours = [], theirs] = replies.map((all) => {
        const [results, content] = [way === 'multi' ? all.at(-2) : all.slice(0, -1), all.at(-1)];
        const each = Array.isArray(results)
          ? results.map((reply, at) => comparable(reply, calls[at]?.[0]))
          : comparable(results);
        return [each, way === 'multi' ? comparable(all.slice(0, -2)) : [], content];
      });
      assert.deepEqual(
        ours,
        theirs,
        `seed ${seed}, round ${round}\n${history.slice(-1 - (round % 12)).join('\n')}\n${JSON.stringify(replies)}`,
      );
      if (ours[0] === '-EXECABORT') aborted++;
      else if (way === 'multi' && String(ours[0]).includes('-ERR')) continued++;
    }
    assert.ok(aborted > 0 && continued > 0, 'errors came both before and after EXEC');
  },
);

test('every command that does not create the empty key replies as in Redis', { skip }, async (context) => {
  const send = await startBoth(context);
  const laterTimes: Vocabulary = [
    [/^(?!x).*milliseconds$/, '4102444800000'],
    [/^(?!x).*seconds$/, '4102444800'],
  ];
  const options = {
    random: createSeededRandom(seed),
    vocabulary: [...laterTimes, ...vocabulary],
    keyFor: () => '',
  };
  for (const command of commands.filter(({ onKey, keys, since }) => onKey && keys && isKnown(since))) {
    const call = randomCall(command, options).filter((word) => isKnown(optionsSince[word]));
    const [ours = [], theirs = []] = await send([call, ['del', '']]);
    // On a missing key, Redis checks the arguments of only some commands.
    if (comparable(ours[0]) === '-ERR' && !String(ours[0]).includes('missing key')) continue;
    if (theirs[1] === 1) assert.match(String(ours[0]), /^-ERR missing key/, call.join(' '));
    else assert.deepEqual(comparable(ours), comparable(theirs), call.join(' '));
  }
});

/** `DEBUG` is left out, since Redis refuses it by default. */
function hasSubcommands({ name, syntax, arity }: Command): boolean {
  return name === 'command' || (name !== 'debug' && arity === -2 && /^[A-Z]/.test(syntax));
}

function firstValues(prefix: string): readonly Call[] {
  return [
    ...['set t1 10', 'hset h1 a 1 b v', 'sadd s1 a b', 'zadd z1 1 a 2 b', 'rpush l1 a b c'],
    ...['xadd x1 1-0 a 1', 'xadd x1 1-1 a 2', 'xadd x2 1-0 a 1', 'xgroup|create x1 g 0'],
  ].map((line) => line.replace(' ', ` ${prefix}`).split(/[ |]/));
}

test(
  'a subcommand is queued or refused as in Redis, for any number of arguments',
  { skip },
  async (context) => {
    const send = await startBoth(context);
    const differences: string[] = [];
    // A Redis server has no `SENTINEL`: only a sentinel process does, and that has no `MULTI`.
    const compared = commands.filter((command) => hasSubcommands(command) && command.name !== 'sentinel');
    for (const { name, syntax } of compared) {
      const subcommands = syntax.replaceAll(/(?<=.)\[.*?\]+|<.*?>/g, '').match(/(?<=^\[?|\| )[A-Z-]+/g) ?? [];
      for (const subcommand of [...subcommands, 'HELP', 'UNKNOWN']) {
        for (let count = 0; count < 7; count++) {
          const call = [name, subcommand, ...Array.from({ length: count }, () => 'x')];
          const [ours, theirs] = (await send([['multi'], call, ['discard']])).map((replies) =>
            comparable(replies[1]),
          );
          if (ours !== theirs) differences.push(`${call.join(' ')}: ${String(ours)}`);
        }
      }
    }
    assert.deepEqual(differences, []);
  },
);

test(
  'COMMAND describes keys as Redis does, and BITPOS clamps its range as Redis does',
  { skip },
  async (context) => {
    const send = await startBoth(context);
    const known = commands.filter((command) => isKnown(command.since) && command.name !== 'sentinel');
    const [ours = [], theirs = []] = await send(known.map(({ name }) => ['command', 'info', name]));
    /** Whether the command is flagged as read-only, and its key specifications without Redis' notes. */
    const keysPart = (reply: unknown): unknown => {
      const [[name, , flags, , , , , , specifications]] = reply as [
        [string, number, string[], ...string[][][]],
      ];
      return [
        name,
        flags.includes('readonly'),
        specifications?.map((fields) => fields.slice(fields.indexOf('flags'))),
      ];
    };
    // Redis describes the keys of a command with subcommands in the entries of those.
    const isCompared = (_: unknown, index: number): boolean => known[index]?.checkSubcommand === undefined;
    assert.deepEqual(ours.filter(isCompared).map(keysPart), theirs.filter(isCompared).map(keysPart));

    const calls = [
      ...[
        'get a',
        'set a b',
        'set a b GET',
        'mset a 1 b 2',
        'del a b',
        'rename a b',
        'lmove a a left left',
        'ping',
        'get',
      ],
      ...[
        'bitfield a get u8 0',
        'bitfield a incrby u8 0 1',
        'bitop and a b c',
        'zunionstore a 2 b c',
        'sort a store b',
        'sort a',
      ],
      ...[
        'xread streams a b 0 0',
        'xreadgroup group g c streams a >',
        'xgroup create a g 0',
        'xinfo stream a',
        'object encoding a',
      ],
      ...['eval x 1 a', 'eval x 0', 'georadius a 1 1 1 m store b', 'georadius a 1 1 1 m', 'blpop a b 0'],
    ].map((call) => `command getkeysandflags ${call}`);
    const positions = [-100, -25, -5, -3, -1, 0, 2, 30];
    const ranges = positions.flatMap((start) =>
      positions.flatMap((end) => ['byte', 'bit'].map((unit) => `${start} ${end} ${unit}`)),
    );
    calls.push(
      'set bits abc',
      ...ranges.flatMap((range) => [`bitpos bits 0 ${range}`, `bitpos bits 1 ${range}`]),
    );
    const replies = await send(calls.map((call) => call.split(' ')));
    const [ourReplies, theirReplies] = replies.map((each) =>
      each.map((reply, index) => `${calls[index]}: ${JSON.stringify(reply)}`),
    );
    assert.deepEqual(ourReplies, theirReplies);

    const lists = await send([['command', 'list', 'filterby', 'pattern', 'x[gi]*']]);
    assert.deepEqual(comparable(lists[0]?.[0], 'smembers'), comparable(lists[1]?.[0], 'smembers'));
  },
);

test(
  'Redis ends the races of WATCH as test/simulation/watched-keys.test.ts expects of a cluster',
  { skip },
  async (t) => {
    const watcher = await connectToReferenceRedis(t);
    const [, port] = (await sendCall(watcher, 'CONFIG GET port')) as string[];
    const other = new RawRedisClient(Number(port));
    const clients = {
      watcher: { call: (request: string) => sendCall(watcher, request) },
      other: { call: (request: string) => sendCall(other, request) },
    };
    try {
      for (const [index, race] of [
        ...seenSteps,
        ...unseenSteps,
        ...harmlessSteps,
        ...neighbourSteps,
      ].entries())
        assert.equal(
          await runWatchRace(clients, `k${index}:`, race),
          [...harmlessSteps, ...neighbourSteps].includes(race),
          race,
        );
    } finally {
      other.close();
    }
  },
);
