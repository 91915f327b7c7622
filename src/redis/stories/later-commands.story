# commands and options of Redis 7.2 to 8.4, and of Valkey

MSETEX 2 a 1 b 2 NX EX 100
    :1
MSETEX 2 b 3 c 3 NX
    :0
MSETEX 2 b 3 c 3 XX
    :0
MSETEX 2 b 3 c 3 KEEPTTL
    :1
MGET a b c
    *3
    $1
    1
    $1
    3
    $1
    3
TTL b
    :100
TTL c
    :-1
MSETEX 2 a 1
    -ERR wrong number of key-value pairs
MSETEX 1 a 1 GET
    -ERR syntax error
COMMAND GETKEYS MSETEX 2 a 1 b 2 EX 100
    *2
    $1
    a
    $1
    b

DELIFEQ a 2
    :0
DELIFEQ a 1
    :1
DELIFEQ a 1
    :0

ZADD board 1 ada
    :1
ZSCAN board 0 NOSCORES
    *2
    $1
    0
    *1
    $3
    ada
DELIFEQ board ada
    -WRONGTYPE Operation against a key holding the wrong kind of value

# `+` is the last entry that a stream still has.

XREAD STREAMS log +
    *-1
XADD log 1-1 n 1
    $3
    1-1
XADD log 2-0 n 2
    $3
    2-0
XADD log 3-0 n 3
    $3
    3-0
XDEL log 3-0
    :1
XREAD COUNT 5 BLOCK 0 STREAMS log +
    *1
    *2
    $3
    log
    *1
    *2
    $3
    2-0
    *2
    $1
    n
    $1
    2
XTRIM log MAXLEN 0
    :2
XREAD STREAMS log +
    *-1

SET a 1
    +OK
WAITAOF 1 1 0
    *2
    :1
    :0
WAITAOF 2 0 0
    -ERR value is out of range, value must between 0 and 1
WAITAOF 0 0 -1
    -ERR timeout is negative
