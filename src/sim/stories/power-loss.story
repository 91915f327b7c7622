# a power loss of all nodes loses no acknowledged write
#
# A write is acknowledged only after an fsync on W disks. All other data, in page caches and in directories, may vanish or
# be torn at any byte.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples
    stored
put n2 cart/2 pears
    stored
put n3 cart/3 plums
    stored
delete n1 cart/2
    stored
power-loss tear
running
    none

start all
get n3 cart/1
    apples
get n1 cart/2
    nothing
get n2 cart/3
    plums

# With W = 3 the write is on all three disks, so every replica still has it after the power loss.

put n1 cart/1 figs w=3
    stored
power-loss lose
start all
held cart/1
    n1: figs
    n2: figs
    n3: figs
