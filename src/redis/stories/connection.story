# a client identifies itself, and inspects its connection and the server

PING
    +PONG
PING "a b"
    $3
    a b
ECHO "a b"
    $3
    a b
SELECT 0
    +OK
CLIENT ID
    :1552939915149313
CLIENT SETNAME worker-1
    +OK
CLIENT SETNAME "two words"
    -ERR Client names cannot contain spaces, newlines or special characters.
CLIENT GETNAME
    $8
    worker-1
CLIENT SETINFO LIB-NAME teller
    +OK
CLIENT SETINFO LIB-VER 1.0
    +OK
CLIENT NO-EVICT on
    +OK
CLIENT NO-EVICT maybe
    -ERR syntax error
TIME
    *2
    $10
    1700000000
    $3
    288
READONLY
    +OK
READWRITE
    +OK
CONFIG GET max*
    *4
    $9
    maxmemory
    $1
    0
    $16
    maxmemory-policy
    $10
    noeviction
CONFIG GET notify-* [s]lowlog-log*
    *4
    $22
    notify-keyspace-events
    $0
    
    $23
    slowlog-log-slower-than
    $6
    100000
CONFIG GET nothing
    *0
INFO persistence
    $316
    # Persistence
    loading:0
    rdb_changes_since_last_save:0
    rdb_bgsave_in_progress:0
    rdb_last_save_time:1700000000
    rdb_last_bgsave_status:ok
    aof_enabled:1
    aof_rewrite_in_progress:0
    aof_last_bgrewrite_status:ok
    aof_last_write_status:ok
    aof_current_size:0
    storage_engine:log
    storage_state:open
    storage_bytes:0
    
INFO nothing
    $0
    
COMMAND COUNT
    :243

# DEBUG lets a program be tested against errors and delayed replies.

DEBUG ERROR "LOADING Redis is loading the dataset in memory"
    -LOADING Redis is loading the dataset in memory
DEBUG SLEEP 0.001
    +OK
DEBUG JMAP
    -ERR unknown subcommand 'JMAP'. Try DEBUG HELP.
COMMAND INFO PING
    *1
    *10
    $4
    ping
    :-1
    *1
    +fast
    :0
    :0
    :0
    *2
    +@connection
    +@fast
    *2
    $25
    request_policy:all_shards
    $29
    response_policy:all_succeeded
    *0
    *0
