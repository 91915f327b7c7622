# a clock that is an hour ahead is outvoted, and its writes do not override later writes
#
# The last write wins, so a node with timestamps in the future would make the other nodes' writes lose for an hour.
# Instead, the node takes its timestamps from the time that most members report, and warns its operator.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples
    stored
clock n3 +1h
health n3
    CLOCK_AHEAD
put n3 cart/1 pears
    stored
delete n1 cart/1
    stored
get n3 cart/1
    nothing
clock n3 -1h
health n3
    ok
put n3 cart/1 plums
    stored
get n2 cart/1
    plums

# If all running clocks were ahead together, stored versions may have timestamps an hour in the future. Later writes get
# even later timestamps, and the node that was down adopts that time from the other nodes.

kill n3
clock n1 +1h
clock n2 +1h
sleep 2s
put n1 cart/1 from-the-future
    stored
clock n1 -1h
clock n2 -1h
start n3
sleep 2s
put n3 cart/1 figs
    stored
put n2 cart/1 dates
    stored
get n1 cart/1
    dates
sleep 1s
held cart/1
    n1: dates
    n2: dates
    n3: dates
health n1
    ok
