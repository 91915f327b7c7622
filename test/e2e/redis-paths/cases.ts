/**
 * The calls that are compared with Redis, written as for `redis-cli`. `@name` stands for a key.
 *
 * Each paragraph is a scenario, with keys and connections of its own. Its keys are compared when it ends. Concurrent clients send each call
 * three times, so collections have elements to spare.
 */

import { createHash } from 'node:crypto';
import { addKeyVariants } from './key-variants.ts';

const [writingScript, readingScript] = [
  "return redis.call('ZINCRBY', KEYS[1], ARGV[1] + 0.2, 'a')",
  "return redis.call('ZSCORE', KEYS[1], 'a')",
];
const library =
  String.raw`#!lua name=shop\n` +
  "redis.register_function('credit', function(keys, args) return redis.call('INCRBY', keys[1], args[1]) end) " +
  "redis.register_function{function_name='balance', flags={'no-writes'}, callback=function(keys) return redis.call('GET', keys[1]) end}";
const sha = (script: string): string => createHash('sha1').update(script).digest('hex');

/** More elements than a command handles in one part. */
const invalidIds = 'x '.repeat(4_001).trim();

const text = String.raw`
RANDOMKEY
SET @a 1
KEYS @a
SCAN 0 MATCH @a COUNT 1000
DBSIZE
FLUSHDB
DBSIZE
SET @a 2
FLUSHALL
DBSIZE
SET @a 3

GET @a
SET @a "caf\xc3\xa9\x00\xff\r\n"
GET @a
SET @a two NX
SET @a three XX GET
SET @a four EX 0
SETNX @b one
GETSET @b two
GETEX @b EXAT 4102444800
SET @b five KEEPTTL
MSET @c 1 @d ""
MSETNX @d 1 @e 2
MSETNX @e ohmytext @f mynewtext
MGET @a @none @d
GETDEL @c
APPEND @a more
SETRANGE @a 12 end
GETRANGE @a 2 -2
SUBSTR @a 0 3
STRLEN @a
LCS @e @f
LCS @e @f IDX WITHMATCHLEN

INCR @a
DECR @b
INCRBY @a 9007199254740993
INCRBY @a 9223372036854775807
DECRBY @b 7
INCRBYFLOAT @c 0.1
INCRBYFLOAT @d 1.5e3
INCR @c
LPUSH @a x
HGETALL @a
INCRBYFLOAT @e 1000.1
DEL @e

SETBIT @a 17 1
GETBIT @a 17
BITFIELD @b SET u8 0 200 OVERFLOW FAIL INCRBY u8 0 100 GET i4 0
BITFIELD_RO @b GET u8 0
BITCOUNT @b 0 5 BIT
BITPOS @a 1
BITOP XOR @c @a @b

PFADD @a x y z
PFADD @b z w
PFCOUNT @a
PFCOUNT @a @b
PFMERGE @c @a @b
PFCOUNT @c
DEL @a @b @c

SETEX @a 500000 v
PSETEX @b 500000000 v
TTL @a
PTTL @b
PERSIST @a
TTL @a
PTTL @none
EXPIRE @a 500000 NX
PEXPIRE @b 500000000 XX
EXPIREAT @a 4102444800 GT
PEXPIREAT @b 4102444800123
EXPIRETIME @b
PEXPIRETIME @a
SET @c v PXAT 4102444800123
EXPIRE @c -1

MSET @a hello @b 2 @c 3 @d 4
EXISTS @a @a @none
TOUCH @a @none
TYPE @a
OBJECT ENCODING @a
OBJECT REFCOUNT @a
OBJECT IDLETIME @a
OBJECT FREQ @a
MEMORY USAGE @a
MEMORY USAGE @none
DUMP @a
DUMP @none
RESTORE @restored 0 "\x00\xc0\n\t\x00\xbem\x06\x89Z(\x00\n"
RESTORE @corrupt 0 nonsense
COPY @a @copy
RENAME @a @e
RENAME @none @e
RENAMENX @e @b
RENAMENX @e @f
MOVE @b 1
DEL @c
UNLINK @d

HSET @h a 1 b two c 3
HMSET @h d 4
HSETNX @h e 5
HGET @h b
HMGET @h a none
HGETALL @h
HGETALL @none
HKEYS @h
HVALS @h
HEXISTS @h a
HLEN @h
HSTRLEN @h b
HINCRBY @h a 5
HINCRBY @h b 5
HINCRBYFLOAT @h c 0.25
HSCAN @h 0 MATCH [ab]
HSCAN @h 0 NOVALUES
HDEL @h d none
HRANDFIELD @h
HSET @one a 1
HRANDFIELD @one -2 WITHVALUES
GET @h

HSET @h a 1 b 2 c 3
HEXPIRE @h 500000 FIELDS 2 a none
HPEXPIRE @h 500000000 NX FIELDS 2 a b
HTTL @h FIELDS 2 a c
HPTTL @h FIELDS 2 b none
HEXPIREAT @h 4102444800 FIELDS 1 a
HPEXPIREAT @h 4102444800123 FIELDS 1 b
HEXPIRETIME @h FIELDS 3 a b c
HPERSIST @h FIELDS 2 a c
HPEXPIRETIME @h FIELDS 2 a b
HEXPIREAT @h 1 FIELDS 2 a c
HEXPIRE @none 1 FIELDS 1 a
HTTL @none FIELDS 1 a

SADD @a d c b a
SADD @b c d e
SREM @a a none
SMEMBERS @a
SISMEMBER @a b
SMISMEMBER @a b none
SCARD @a
SSCAN @a 0 MATCH b
SINTER @a @b
SUNION @a @b
SDIFF @a @b
SINTERCARD 2 @a @b
SINTERSTORE @c @a @b
SUNIONSTORE @d @a @b
SDIFFSTORE @e @a @b
SMOVE @a @one b
SRANDMEMBER @b
SRANDMEMBER @one -2
SPOP @one
SADD @one x
SPOP @one 2
SPOP @none 2

ZADD @z 19.99 a 0.1 b 1e-7 c 1e23 d -inf e 1e17 f 1700000000.123456 g 12345.1234567 h -0 i
ZSCORE @z a
ZADD @z GT CH 20.01 a
ZADD @z INCR 0.2 b
ZADD @z NX INCR 1 b
ZINCRBY @z 1.1 a
ZINCRBY @z inf e
ZINCRBY @zero -0 a
ZCARD @z
ZMSCORE @z b none d e
ZRANK @z a WITHSCORE
ZRANK @z none WITHSCORE
ZREVRANK @z a
ZRANGE @z 0 -1 WITHSCORES
ZRANGE @z +inf (0 BYSCORE REV LIMIT 1 3
ZREVRANGE @z 0 2 WITHSCORES
ZRANGEBYSCORE @z 0 100 WITHSCORES
ZREVRANGEBYSCORE @z 100 0 WITHSCORES
ZCOUNT @z (0 +inf
ZSCAN @z 0
ZRANDMEMBER @z
ZRANGESTORE @one @z 3 3
ZRANDMEMBER @one -2 WITHSCORES
ZREM @z f none
ZREMRANGEBYRANK @z 0 0
ZREMRANGEBYSCORE @z 1e20 +inf

ZADD @z 0 a 0 b 0 c 0 d
ZRANGEBYLEX @z (a [c
ZREVRANGEBYLEX @z + - LIMIT 1 2
ZLEXCOUNT @z [b +
ZREMRANGEBYLEX @z - (c

ZADD @a 0.1 x 19.99 y 3 z
ZADD @b 0.2 x 1e-9 w
ZUNION 2 @a @b WITHSCORES
ZINTER 2 @a @b WEIGHTS 3 0.7 WITHSCORES
ZDIFF 2 @a @b WITHSCORES
ZINTERCARD 2 @a @b
ZUNIONSTORE @c 2 @a @b AGGREGATE MAX
ZINTERSTORE @d 2 @a @b
ZDIFFSTORE @e 2 @a @b

ZADD @large ${Array.from({ length: 150 }, (_, index) => `${index}.99 ${String(index).padEnd(60, '.')}`).join(' ')}
ZSCAN @large 0 MATCH 19.* COUNT 1000
ZPOPMIN @large
ZPOPMAX @large 2
ZPOPMIN @none
ZMPOP 2 @none @large MIN COUNT 2
ZMPOP 1 @none MIN
BZPOPMIN @none @large 1
BZPOPMAX @large 1
BZMPOP 1 1 @large MAX

RPUSH @l 3 1 2 1
LPUSH @l 5 4
LPUSHX @none 1
RPUSHX @l 7
LLEN @l
LRANGE @l 1 -2
LINDEX @l -1
LSET @l 0 9
LSET @l 99 9
LINSERT @l BEFORE 2 8
LPOS @l 1 COUNT 0
LREM @l -1 1
LTRIM @l 1 -1
SORT @l DESC LIMIT 0 3
SORT @l STORE @sorted
SORT_RO @l ALPHA

RPUSH @l ${Array.from({ length: 40 }, (_, index) => index).join(' ')}
LPOP @l
RPOP @l 2
LPOP @none 2
LMPOP 2 @none @l LEFT COUNT 2
LMOVE @l @m LEFT RIGHT
LMOVE @none @m LEFT RIGHT
RPOPLPUSH @l @m
BLPOP @none @l 1
BRPOP @l 1
BLMPOP 1 1 @l RIGHT
BLMOVE @l @m RIGHT LEFT 1
BRPOPLPUSH @l @m 1
BLPOP @none 0.001
BLMOVE @none @m LEFT LEFT 0.001

XADD @x 1-1 a 1
XADD @x 2-* b 2 c 3
XADD @x MAXLEN 9 3-0 d 4
XADD @none NOMKSTREAM * a 1
XLEN @x
XRANGE @x - + COUNT 2
XREVRANGE @x + (1-1
XREAD COUNT 2 STREAMS @x @none 0 0
XREAD STREAMS @x $
XGROUP CREATE @x mail 0
XGROUP CREATECONSUMER @x mail bob
XREADGROUP GROUP mail ada COUNT 2 STREAMS @x >
XREADGROUP GROUP mail ada STREAMS @x 0
XPENDING @x mail
XCLAIM @x mail bob 0 1-1
XAUTOCLAIM @x mail bob 0 0 COUNT 1
XACK @x mail 1-1
XINFO GROUPS @x
XINFO CONSUMERS @x mail
XINFO STREAM @x
XGROUP SETID @x mail $
XGROUP DELCONSUMER @x mail ada
XGROUP DESTROY @x mail
XDEL @x 2-0
XTRIM @x MINID 2
XSETID @x 9-0
XADD @x 9-* e 5

SET @text 1
XADD @x 1-1 a 1
XDEL @none ${invalidIds}
XDEL @text ${invalidIds}
XDEL @x 1-1 ${invalidIds}
XACK @none mail ${invalidIds}
XACK @x none ${invalidIds}

GEOADD @g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania
GEODIST @g Palermo Catania km
GEOHASH @g Palermo none
GEOPOS @g Palermo none
GEOSEARCH @g FROMLONLAT 15 37 BYBOX 400 400 km ASC WITHCOORD WITHDIST WITHHASH
GEOSEARCHSTORE @a @g FROMMEMBER Palermo BYRADIUS 200 km
GEORADIUS @g 15 37 200 km DESC WITHDIST
GEORADIUS @g 15 37 100 km STORE @b
GEORADIUS_RO @g 15 37 200 km COUNT 1
GEORADIUSBYMEMBER @g Palermo 200 km ASC
GEORADIUSBYMEMBER_RO @g Palermo 1 m WITHCOORD

EVAL "${writingScript}" 1 @z 0.1
EVAL_RO "${readingScript}" 1 @z
SCRIPT LOAD "${writingScript}"
SCRIPT EXISTS ${sha(writingScript)} ${sha('')}
EVALSHA ${sha(writingScript)} 1 @z 19.99
EVALSHA_RO ${sha(readingScript)} 1 @z
EVALSHA ${sha('')} 1 @z
EVAL "redis.call('RPUSH', KEYS[1], 19.99, 1e9, 1e18, 1e300, 1/3, 1/0, -1/math.huge) return {{double=19.99}, 3.7, tostring(0.1), cjson.encode(19.99)}" 1 @l
EVAL "redis.call('INCR', KEYS[1]) return redis.call('LPOP', KEYS[1])" 1 @a
EVAL "redis.call('INCR', KEYS[1]) return redis.error_reply('TRYAGAIN mine')" 1 @a
EVAL "return redis.call('INCR', ARGV[1])" 1 @a @undeclared
EVAL_RO "return redis.call('INCR', KEYS[1])" 1 @a
SCRIPT KILL
SCRIPT FLUSH

FUNCTION LOAD REPLACE "${library}"
FCALL credit 1 @a 5
FCALL_RO balance 1 @a
FCALL_RO credit 1 @a 5
FCALL none 1 @a
FUNCTION LIST
FUNCTION STATS
FUNCTION KILL
FUNCTION DELETE shop
FUNCTION FLUSH

MSETEX 2 @a 1 @b 2 EX 500000
DELEX @a IFEQ 1
DELIFEQ @b 2
HSETEX @h EX 500000 FIELDS 1 a 1
HGETEX @h PERSIST FIELDS 1 a
HGETDEL @h FIELDS 1 a
XADD @x 1-0 a 1
XADD @x 2-0 a 1
XGROUP CREATE @x mail 0
XREADGROUP GROUP mail ada STREAMS @x >
XDELEX @x IDS 1 1-0
XACKDEL @x mail IDS 1 2-0
DEL @x

PING
PING hello
ECHO "\xff"
TIME
SELECT 0
AUTH default anything
ACL WHOAMI
ACL USERS
CLIENT SETNAME shop
CLIENT GETNAME
CLIENT SETINFO LIB-NAME shop
CLIENT TRACKINGINFO
CLIENT NONSENSE
CONFIG GET databases
CONFIG RESETSTAT
COMMAND GETKEYS MSET a 1 b 2
SLOWLOG RESET
LATENCY LATEST
MODULE LIST
DEBUG SLEEP 0
LASTSAVE
HELLO
INFO server
ROLE
WAIT 0 0
WAITAOF 0 0 0
CLUSTER KEYSLOT a
ASKING
READONLY
READWRITE
SENTINEL MASTERS
PUBLISH news hello
SPUBLISH news hello
PUBSUB NUMSUB news
PUBSUB CHANNELS
PUBSUB NUMPAT

WATCH @a
UNWATCH
MULTI
PING
EXEC
MULTI
DISCARD
EXEC

RESET
SUBSCRIBE news
PSUBSCRIBE n*
SSUBSCRIBE news
SUNSUBSCRIBE news
PUNSUBSCRIBE
UNSUBSCRIBE news

MONITOR

QUIT
`;

export const scenarios: readonly (readonly string[])[] = text
  .trim()
  .split('\n\n')
  .map((paragraph) => paragraph.split('\n'));

/** The scenarios, in which every command also gets missing keys and keys of a wrong type. */
export const scenariosWithVariants = addKeyVariants(scenarios);
