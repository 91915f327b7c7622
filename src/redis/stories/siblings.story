# a read of a key with siblings returns one value, or an error that says how to merge them

SET cart/1 milk
    +OK
GET cart/1
    $4
    milk
> MGET cart/1 other | EXISTS cart/1 | TYPE cart/1 | STRLEN cart/1 | TTL cart/1
    *2
    $4
    milk
    $-1
    :1
    +string
    :4
    :-1

# A second write has no causal context, so it becomes a sibling of the first.

SETEX cart/1 60 bread
    +OK
GET cart/1
    -SIBLINGS this key has 2 values (siblings). Read them with GET /kv/<key> over HTTP, then PUT the merged value with the X-Causal-Context header of that response
> MGET cart/1 other | EXISTS cart/1 | TYPE cart/1 | STRLEN cart/1 | TTL cart/1
    -SIBLINGS this key has 2 values (siblings). Read them with GET /kv/<key> over HTTP, then PUT the merged value with the X-Causal-Context header of that response
    -SIBLINGS this key has 2 values (siblings). Read them with GET /kv/<key> over HTTP, then PUT the merged value with the X-Causal-Context header of that response
    -SIBLINGS this key has 2 values (siblings). Read them with GET /kv/<key> over HTTP, then PUT the merged value with the X-Causal-Context header of that response
    -SIBLINGS this key has 2 values (siblings). Read them with GET /kv/<key> over HTTP, then PUT the merged value with the X-Causal-Context header of that response
    -SIBLINGS this key has 2 values (siblings). Read them with GET /kv/<key> over HTTP, then PUT the merged value with the X-Causal-Context header of that response
SCAN 0 TYPE string
    *2
    $1
    0
    *1
    $6
    cart/1

# DEL deletes all siblings.

> DEL cart/1 other | GET cart/1 | DEL cart/1
    :1
    $-1
    :0
> MSET cart/1 a cart/2 b plain c | MGET cart/1 cart/2 plain | UNLINK cart/1 cart/2 plain | EXISTS cart/1
    +OK
    *3
    $1
    a
    $1
    b
    $1
    c
    :3
    :0

# Commands that depend on the value are refused.

> INCR cart/1 | SETNX cart/1 a | SET cart/1 a XX | HSET cart/1 a 1 | APPEND cart/1 a | EXPIRE cart/1 9 | GETDEL cart/1
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
EVAL "return redis.call('SET', KEYS[1], 1)" 1 cart/1
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
> WATCH cart/1 | MULTI | SET cart/1 a | EXEC | GET cart/1
    -ERR cannot WATCH a key that is configured to keep siblings (concurrent versions)
    +OK
    +QUEUED
    -ERR cannot WATCH a key that is configured to keep siblings (concurrent versions)
    $-1

# Reads and plain writes are allowed in a transaction, but run one by one.

> MULTI | SET cart/1 a | GET cart/1 | INCR cart/1 | DEL cart/1 | GET cart/1 | EXEC
    +OK
    +QUEUED
    +QUEUED
    +QUEUED
    +QUEUED
    +QUEUED
    *5
    +OK
    $1
    a
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result
    :1
    $-1
> MULTI | SET cart/1 a | SET plain b | GET cart/1 | EXEC
    +OK
    +QUEUED
    +QUEUED
    +QUEUED
    *3
    +OK
    +OK
    $1
    a

# Under profile/ a write replaces the existing siblings, and a read returns the newest.

> SET profile/1 one | SET profile/1 two | SET profile/1 three EX 60 | GET profile/1 | TTL profile/1 | MGET profile/1 | DEL profile/1 | GET profile/1
    +OK
    +OK
    +OK
    $5
    three
    :60
    *1
    $5
    three
    :1
    $-1
INCR profile/1
    -ERR this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result

writes unknown
SET cart/1 a
    -UNKNOWN outcome unknown: 1 of the required 2 replicas acknowledged the write within 2000 ms; it may still take effect.
writes refused
> SET profile/1 a | DEL profile/1
    -BUSY 8192 requests are under way; try again later
    -BUSY 8192 requests are under way; try again later
writes fine
reads unavailable
> GET cart/1 | GET profile/1 | DEL cart/1
    -NOQUORUM 1 of the required 2 replicas answered the read.
    -NOQUORUM 1 of the required 2 replicas answered the read.
    -NOQUORUM 1 of the required 2 replicas answered the read.
SET profile/1 lonely
    +OK
reads fine
GET profile/1
    $6
    lonely
