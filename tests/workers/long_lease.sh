#!/bin/bash
# A worker of a large fleet has a longer lease, and renews it less often. Its instance with `at_most_one` runs on between two
# renewals, and stops before another node starts it when the worker is cut off.
# shellcheck source=tests/workers/lib.sh
. "$REPOSITORY/tests/workers/lib.sh"
let_groups_write

own_node 1
for number in $(seq 51); do etcd_as 1 2379 put "/regrow/desired/worker/absent-$number" '{"tags": {}}'; done
worker 2
lease=$(etcd_as 1 2379 get /regrow/observed/node/n2 -w fields | grep -oP '"Lease" : \K\d+')
time_to_live() { etcd_as 1 2379 lease timetolive "$(printf %x "$lease")"; }
has 'granted with TTL\(20s\)' time_to_live

cp "$(command -v sleep)" single
cat >regrow.yaml <<END
cluster: shop
groups:
  single:
    command: [sh, -c, "exec 9>$PWD/lock; flock -n 9 || touch $PWD/twice; exec $PWD/single 600"]
    at_most_one: true
END
regrow node drain n1 --wait 10s
regrow apply
soon is 1 count 2 single
regrow node ready n1
first=$(pids 2 single)
soon has 'remaining\([0-9]s\)' time_to_live
is "$first" pids 2 single
soon has 'remaining\(1[0-9]s\)' time_to_live
is "$first" pids 2 single
# It bears heartbeats without an answer. A busy machine may cost it one session.
has '"Version" : [12]\b' etcd_as 1 2379 get /regrow/observed/session/n2 -w fields

on 2 ip link set eth0 down
soon is 1 count 1 single
is 0 count 2 single
exits 1 test -e twice
