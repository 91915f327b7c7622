/** No command's work grows faster with the size of a collection than in Redis. Work is counted, not timed. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CountedKeys, type CountedCall } from '../../../test/support/redis/counted-keys.ts';
import { withRemoteKeys } from '../../../test/support/redis/remote-keys.ts';
import { dumpNumberedStream } from '../../../test/support/values/numbered-stream.ts';
import { replicaLimits } from '../../node/base/replica-limits.ts';
import { commands } from '../server/table/command-table.ts';

/**
 * The calls, by their growth in Redis; `flat` is constant or logarithmic. `listSetupCommands` has the keys. Element number 7 is named `e7`.
 * `HALF` is half the size, `LAST` the number of the last element, and `PAYLOAD` a dump of the key.
 */
const callsByGrowth = {
  flat: splitCalls(`
    HSET hash e7 x; HMSET hash e7 x; HSETNX hash new x; HGET hash e7; HMGET hash e7 e8; HDEL hash e7; HGETDEL hash FIELDS 1 e7
    HEXISTS hash e7; HLEN hash; HSTRLEN hash e7; HINCRBY hash e7 1; HINCRBYFLOAT hash e7 1; HRANDFIELD hash 5; HRANDFIELD hash -5
    HSCAN hash 0; HEXPIRE hash 9 FIELDS 1 e7; HLEN expiring; HRANDFIELD expiring; HSCAN expiring 0; HSET expiring e7 x
    HPEXPIRE expiring 9 FIELDS 1 e7; HEXPIREAT expiring 1800000000 FIELDS 1 e7; HPEXPIREAT expiring 1 FIELDS 1 e7
    HPERSIST expiring FIELDS 1 e7; HTTL expiring FIELDS 1 e7; HPTTL expiring FIELDS 1 e7; HEXPIRETIME expiring FIELDS 1 e7
    HPEXPIRETIME expiring FIELDS 1 e7; HGETEX expiring EX 9 FIELDS 1 e7; HSETEX expiring EX 9 FIELDS 1 e7 x

    SADD set new; SREM set e7; SISMEMBER set e7; SMISMEMBER set e7 e8; SCARD set; SPOP set; SPOP set 5; SRANDMEMBER set 5; SSCAN set 0
    SMOVE set new e7; SINTER set tinySet; SINTERSTORE new set tinySet; SDIFF tinySet set; SDIFFSTORE new tinySet set
    SINTERCARD 2 set tinySet; SINTERCARD 2 set set LIMIT 3; SINTER set missing; SUNIONSTORE set tinySet

    ZADD zset 1 new; ZINCRBY zset 1 e7; ZREM zset e7; ZCARD zset; ZSCORE zset e7; ZMSCORE zset e7 e8; ZRANK zset eHALF; ZREVRANK zset e7
    ZRANGE zset -5 -1; ZREVRANGE zset 0 4; ZRANGEBYSCORE zset 0 +inf LIMIT HALF 5; ZREVRANGEBYSCORE zset +inf 0 LIMIT 0 5
    ZRANGEBYLEX lex [e5 + LIMIT 0 5; ZREVRANGEBYLEX lex [e5 - LIMIT 0 5; ZCOUNT zset 5 HALF; ZLEXCOUNT lex [e2 [e8
    ZREMRANGEBYRANK zset 0 4; ZREMRANGEBYSCORE zset 0 4; ZREMRANGEBYLEX lex [e7 [e7; ZPOPMIN zset; ZPOPMAX zset 3; ZRANDMEMBER zset 5
    ZSCAN zset 0; ZMPOP 1 zset MIN; BZPOPMIN zset 1; BZPOPMAX zset 1; BZMPOP 1 1 zset MAX; ZRANGESTORE new zset 0 4
    ZINTER 2 zset tinyZset; ZINTERSTORE new 3 set tinyZset zset; ZDIFF 2 tinyZset zset; ZDIFFSTORE new 2 tinySet zset
    ZINTERCARD 2 zset tinyZset; ZINTERCARD 2 zset set LIMIT 3

    GEOADD geo 1 1 new; GEODIST geo e7 e8; GEOHASH geo e7; GEOPOS geo e7; GEOSEARCH geo FROMMEMBER e7 BYBOX 9 9 km
    GEOSEARCH geo FROMLONLAT 0 0 BYRADIUS 30000 km COUNT 3 ANY; GEOSEARCHSTORE new geo FROMMEMBER e7 BYRADIUS 9 km
    GEORADIUS geo 180 0 9 km; GEORADIUS_RO geo 0 85 9 km; GEORADIUSBYMEMBER geo e7 9 km STORE new; GEORADIUSBYMEMBER_RO geo e7 9 km

    LPUSH list x; RPUSH list x; LPUSHX list x; RPUSHX list x; LPOP list; RPOP list 5; LLEN list; LRANGE list -5 -1; LINDEX list HALF
    LSET list HALF x; LINSERT list AFTER e7 x; LREM list 1 e7; LREM list -1 eLAST; LTRIM list 1 -2; LPOS list e7; LPOS list eLAST RANK -1
    LPOS list absent MAXLEN 9; LMPOP 1 list LEFT; BLPOP list 1; BRPOP list 1; BLMPOP 1 1 list RIGHT; LMOVE list new LEFT RIGHT
    RPOPLPUSH list list; BLMOVE list new LEFT RIGHT 1; BRPOPLPUSH list new 1

    XADD stream * f v; XADD stream MINID 5 * f v; XLEN stream; XRANGE stream HALF + COUNT 5; XREVRANGE stream + - COUNT 5; XDEL stream 7
    XDELEX stream DELREF IDS 1 7; XACKDEL stream busy IDS 1 7; XTRIM stream MINID 5; XTRIM stream MINID 5 DELREF; XSETID stream 99999
    XREAD COUNT 5 STREAMS stream 0; XREAD STREAMS stream +; XREADGROUP GROUP fresh ada COUNT 5 STREAMS stream >
    XREADGROUP GROUP busy ada COUNT 5 STREAMS stream 0; XGROUP CREATE stream new 0; XGROUP SETID stream busy 0
    XGROUP CREATECONSUMER stream busy bob; XINFO STREAM stream; XINFO STREAM stream FULL; XINFO GROUPS stream; XINFO CONSUMERS stream busy
    XACK stream busy 7; XPENDING stream busy; XPENDING stream busy - + 5 ada; XCLAIM stream busy bob 0 7; XAUTOCLAIM stream busy bob 0 0 COUNT 5

    DEL hash; UNLINK hash; EXISTS hash; TOUCH hash; TYPE hash; OBJECT ENCODING set; OBJECT ENCODING expiring; MEMORY USAGE zset
    RENAME expiring new; RENAMENX list new; MOVE hash 1; COPY zset new; EXPIRE hash 9; PEXPIRE expiring 9; EXPIREAT set 1800000000
    PEXPIREAT list 1; PERSIST hash; TTL hash; PTTL expiring; EXPIRETIME hash; PEXPIRETIME hash
    SORT list BY nosort LIMIT 0 5; SORT_RO zset BY nosort DESC LIMIT 5 5
  `),
  linear: splitCalls(`
    HGETALL hash; HKEYS hash; HVALS expiring; HRANDFIELD hash LAST
    SMEMBERS set; SPOP set HALF; SUNION set tinySet; SUNIONSTORE new set; SINTER set set; SINTERCARD 2 set set; SDIFF set tinySet
    SINTERCARD 2 set twin LIMIT HALF; SDIFF set twin
    ZRANGE zset 0 -1; ZREMRANGEBYRANK zset 0 HALF; ZPOPMIN zset HALF; ZUNION 2 zset set; ZUNIONSTORE new 1 zset; ZINTER 2 zset lex
    ZDIFF 2 zset set; ZRANGESTORE new zset 0 -1; GEOSEARCH geo FROMLONLAT 0 0 BYRADIUS 30000 km COUNT 3
    LRANGE list 0 -1; LPOS list absent; LINSERT list AFTER eLAST x; LREM alternating 0 1; SORT list ALPHA LIMIT 0 5
    SORT_RO list BY weight:* LIMIT 0 5; SORT_RO list BY nosort GET name:*; SORT list BY weight:* LIMIT 0 5 STORE new
    XRANGE stream - +; XREAD STREAMS stream 0; XREADGROUP GROUP fresh ada STREAMS stream >; XREADGROUP GROUP busy ada STREAMS stream 0
    XPENDING stream busy IDLE 9 - + 5; XAUTOCLAIM stream busy bob 0 0 COUNT HALF; XGROUP DELCONSUMER stream busy ada
    XPENDING stream busy - + LAST ada; XTRIM stream MAXLEN HALF DELREF; XINFO STREAM stream FULL COUNT 0
    DUMP expiring; DUMP stream; RESTORE zset 0 PAYLOAD REPLACE; RESTORE stream 0 PAYLOAD REPLACE
  `),
};

const [smallSize, sizeFactor] = [1_100, 8];
/** Twelve time slices, and within the limit on the keys of an update. */
const remoteSize = 12_000;
/** A restart finds the keys of a pattern, or the next level of a tree. In a read, each fetch of pages costs two. */
const restartsMax = 8;
/** A larger tree has another level, and its pages are filled differently. */
const [toleranceFactor, allowances] = [2, { pagesRead: 4, elementsCopied: 200 }];

test('every command on a collection declares its growth', () => {
  const declared = new Set(
    Object.values(callsByGrowth).flatMap((calls) =>
      calls.map((call) => call.replace(/ .*/, '').toLowerCase()),
    ),
  );
  const undeclared = commands.filter(
    ({ name, group, onKey }) => onKey !== undefined && group !== 'string' && !declared.has(name),
  );
  assert.deepEqual(
    undeclared.map(({ name }) => name),
    [],
  );
});

test('pages read and elements copied grow as declared, and linear work pauses [slow]', () => {
  const [runSmall, runLarge] = [createRunner(smallSize), createRunner(sizeFactor * smallSize)];
  const violations: string[] = [];
  for (const [growth, calls] of Object.entries(callsByGrowth)) {
    const factorMax = toleranceFactor * (growth === 'flat' ? 1 : sizeFactor);
    for (const call of calls) {
      const [small, large] = [runSmall(call), runLarge(call)];
      for (const measure of ['pagesRead', 'elementsCopied'] as const) {
        if (large[measure] > factorMax * small[measure] + allowances[measure])
          violations.push(`${call}: ${measure} grows from ${small[measure]} to ${large[measure]}`);
      }
      if ((growth === 'flat') !== (large.pauses === 0)) violations.push(`${call}: ${large.pauses} pauses`);
    }
  }
  assert.deepEqual(violations, []);
});

test('through a node that is no replica, a command restarts a few times, and not after each slice [slow]', (context) =>
  withRemoteKeys(context, listSetupCommands(remoteSize), async (run) => {
    const violations: string[] = [];
    for (const call of Object.values(callsByGrowth).flat()) {
      const words = toWords(call, remoteSize).map((word) =>
        word === 'PAYLOAD' ? dumpNumberedStream(remoteSize).toString('latin1') : word,
      );
      const { error, restarts, pauses, repeatedPauses } = await run(words);
      assert.equal(error, undefined, call);
      if (restarts > restartsMax || repeatedPauses > toleranceFactor * pauses)
        violations.push(`${call}: ${restarts} restarts repeat ${repeatedPauses} of ${pauses} time slices`);
    }
    assert.deepEqual(violations, []);
  }));

test('a command stops looking for its keys once it has found too many [slow]', (context) => {
  context.mock.property<{ snapshotRecordsMax: number }, 'snapshotRecordsMax'>(
    replicaLimits,
    'snapshotRecordsMax',
    1_500,
  );
  const ids = Array.from({ length: 5_000 }, (_, index) => index);
  return withRemoteKeys(context, [['RPUSH', 'ids', ...ids]], async (run) => {
    const { error, pauses } = await run(['SORT_RO', 'ids', 'BY', 'weight:*']);
    assert.notEqual(error, undefined);
    assert.equal(pauses, 2);
  });
});

function splitCalls(text: string): readonly string[] {
  return text.trim().split(/[;\n]\s*/);
}

function toWords(call: string, size: number): readonly string[] {
  return call
    .replace('HALF', String(size / 2))
    .replace('LAST', String(size))
    .split(' ');
}

function createRunner(size: number): (call: string) => CountedCall {
  const keys = new CountedKeys();
  for (const words of listSetupCommands(size)) keys.run(words);
  return (call) => {
    const words = toWords(call, size);
    const dump = (): string => String(keys.run(['DUMP', words[1] ?? '']).reply);
    return keys.run(
      words.map((word) => (word === 'PAYLOAD' ? dump() : word)),
      'discard',
    );
  };
}

function listSetupCommands(size: number): readonly (readonly (string | number)[])[] {
  const setup: (string | number)[][] = [];
  const numbers = Array.from({ length: size }, (_, index) => index + 1);
  const fill = (
    start: string,
    toElement: (number: number) => readonly (string | number)[] = () => [],
  ): void => void setup.push([...start.split(' '), ...numbers.flatMap(toElement)]);
  // Longer elements make even the smaller collections B+trees.
  const name = (number: number): string => `e${number}${number % 4 === 1 ? 'x'.repeat(30) : ''}`;
  fill('HSET hash', (number) => [name(number), number]);
  fill(`HSETEX expiring EX 99 FIELDS ${size}`, (number) => [name(number), number]);
  fill('SADD set', (number) => [name(number)]);
  fill('SADD twin', (number) => [name(number)]);
  fill('ZADD zset', (number) => [number, name(number)]);
  fill('ZADD lex', (number) => [0, name(number)]);
  fill('GEOADD geo', (number) => [
    ((number * 137.51) % 360) - 180,
    ((number * 47.13) % 170) - 85,
    name(number),
  ]);
  fill('RPUSH list', (number) => [name(number)]);
  fill('RPUSH alternating', (number) => [number % 2 === 0 ? 1 : name(number)]);
  fill('SADD tinySet e7 e8 other');
  fill('ZADD tinyZset 1 e7 2 e8 3 other');
  setup.push(['RESTORE', 'stream', 0, dumpNumberedStream(size).toString('latin1')]);
  fill('XGROUP CREATE stream fresh 0');
  fill('XGROUP CREATE stream busy 0');
  fill('XREADGROUP GROUP busy ada STREAMS stream >');
  return setup;
}
