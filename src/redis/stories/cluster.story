# cluster-mode clients get slots that spread their keys over the live nodes

CLUSTER SLOTS
    -ERR This instance has cluster support disabled for this connection: put cluster-mode in its name, or use a standalone client
CLIENT SETNAME cluster-mode
    +OK
CLUSTER SLOTS
    *4
    *3
    :0
    :5460
    *3
    $9
    127.0.0.1
    :9001
    $40
    40b3eab63f3f1d4fa48e09559401c5ed4efceaa6
    *3
    :5461
    :10921
    *3
    $9
    127.0.0.1
    :9002
    $40
    40243476fcaaf8dca4d9eda7fde4232c5c18f75d
    *3
    :10922
    :13652
    *3
    $9
    127.0.0.1
    :9001
    $40
    40b3eab63f3f1d4fa48e09559401c5ed4efceaa6
    *3
    :13653
    :16383
    *3
    $9
    127.0.0.1
    :9002
    $40
    40243476fcaaf8dca4d9eda7fde4232c5c18f75d
CLUSTER NODES
    $315
    40b3eab63f3f1d4fa48e09559401c5ed4efceaa6 127.0.0.1:9001@9001 myself,master - 0 0 0 connected 0-5460 10922-13652\n40243476fcaaf8dca4d9eda7fde4232c5c18f75d 127.0.0.1:9002@9002 master - 0 0 0 connected 5461-10921 13653-16383\n26c2ce28d0df94c010c5255203b885cba81b9018 127.0.0.1:9003@9003 master,fail - 0 0 0 disconnected\n
CLUSTER SHARDS
    *2
    *4
    $5
    slots
    *4
    :0
    :5460
    :10922
    :13652
    $5
    nodes
    *1
    *14
    $2
    id
    $40
    40b3eab63f3f1d4fa48e09559401c5ed4efceaa6
    $4
    port
    :9001
    $2
    ip
    $9
    127.0.0.1
    $8
    endpoint
    $9
    127.0.0.1
    $4
    role
    $6
    master
    $18
    replication-offset
    :0
    $6
    health
    $6
    online
    *4
    $5
    slots
    *4
    :5461
    :10921
    :13653
    :16383
    $5
    nodes
    *1
    *14
    $2
    id
    $40
    40243476fcaaf8dca4d9eda7fde4232c5c18f75d
    $4
    port
    :9002
    $2
    ip
    $9
    127.0.0.1
    $8
    endpoint
    $9
    127.0.0.1
    $4
    role
    $6
    master
    $18
    replication-offset
    :0
    $6
    health
    $6
    online
CLUSTER INFO
    $201
    cluster_state:ok
    cluster_slots_assigned:16384
    cluster_slots_ok:16384
    cluster_slots_pfail:0
    cluster_slots_fail:0
    cluster_known_nodes:3
    cluster_size:2
    cluster_current_epoch:1
    cluster_my_epoch:1
    
CLUSTER MYID
    $40
    40b3eab63f3f1d4fa48e09559401c5ed4efceaa6
CLUSTER KEYSLOT {user}:name
    :5474
ASKING
    +OK
READONLY
    +OK
READWRITE
    +OK

MSET {user}:name a {user}:mail b other c
    +OK
CLUSTER COUNTKEYSINSLOT 5474
    :2
CLUSTER COUNTKEYSINSLOT 16384
    -ERR Invalid slot
CLUSTER GETKEYSINSLOT 5474 1
    *1
    $11
    {user}:name
CLUSTER GETKEYSINSLOT 5474 -1
    -ERR Invalid slot or number of keys
CLUSTER REPLICAS 40b3eab63f3f1d4fa48e09559401c5ed4efceaa6
    *0
CLUSTER REPLICAS n1
    -ERR Unknown node n1
CLUSTER SLOTS now
    -ERR wrong number of arguments for 'cluster|slots' command
CLUSTER KEYSLOT
    -ERR wrong number of arguments for 'cluster|keyslot' command
CLUSTER MEET 127.0.0.1 9004
    -ERR unknown subcommand 'MEET'. Try CLUSTER HELP.
CLUSTER HELP
    *1
    +CLUSTER SLOTS | SHARDS | NODES | INFO | MYID | MYSHARDID | KEYSLOT key | COUNTKEYSINSLOT slot | GETKEYSINSLOT slot count | REPLICAS node-id
