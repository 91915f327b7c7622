# SCAN pages through the keys of the cluster in the order of their tokens

SCAN 0
    *2
    $1
    0
    *0
> SET user:1 a | SET user:2 b | SET user:3 c | SET order:1 d
    +OK
    +OK
    +OK
    +OK
SCAN 0
    *2
    $1
    0
    *4
    $6
    user:1
    $7
    order:1
    $6
    user:3
    $6
    user:2
SCAN 0 MATCH user:* COUNT 100
    *2
    $1
    0
    *3
    $6
    user:1
    $6
    user:3
    $6
    user:2
SCAN 0 COUNT 2
    *2
    $16
    9006786937880576
    *2
    $6
    user:1
    $7
    order:1
SCAN @next COUNT 2
    *2
    $16
    9006855657357312
    *2
    $6
    user:3
    $6
    user:2
SCAN @next COUNT 2
    *2
    $1
    0
    *0
HSET hash a b
    :1
SCAN 0 TYPE hash
    *2
    $1
    0
    *1
    $4
    hash
SCAN 0 TYPE list
    *2
    $1
    0
    *0
DEL user:2
    :1
KEYS user:*
    *2
    $6
    user:1
    $6
    user:3
DBSIZE
    :4

# A cursor is a 64-bit number. Any cursor is valid, at every node.

SCAN 18446744073709551615
    *2
    $1
    0
    *0
SCAN 18446744073709551616
    -ERR invalid cursor
SCAN -1
    -ERR invalid cursor
SCAN x
    -ERR invalid cursor
SCAN 0 COUNT 0
    -ERR syntax error
SCAN 0 MATCH
    -ERR syntax error

# Without a quorum, SCAN returns an error rather than a partial page.

scans unavailable
SCAN 0
    -NOQUORUM 1 of the required 2 replicas answered the read.
KEYS *
    -NOQUORUM 1 of the required 2 replicas answered the read.
DBSIZE
    -NOQUORUM 1 of the required 2 replicas answered the read.
