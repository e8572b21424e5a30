#!/bin/bash
# A node that is cut off says so, restarts what crashes, takes registrations, and stops its instance of a group with `at_most_one` before another
# node starts it. That also holds when its agent is killed.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"
let_groups_write

for host in 1 2; do keys $host; node $host; done
# The lock is lost only when its holder ends, so a second instance would fail to get it.
cp "$(command -v sleep)" single
cp "$(command -v sleep)" worker
cat >regrow.yaml <<END
cluster: shop
groups:
  single:
    command: [sh, -c, "exec 9>$PWD/lock; flock -n 9 || touch $PWD/twice; trap '' TERM; exec $PWD/single 600"]
    at_most_one: true
    stop: {grace: 4s}
  worker:
    command: [$PWD/worker, "600"]
    placement: {per_node: 1}
END
regrow node drain n1 --wait 10s
regrow apply
regrow node ready n1
soon is 1 count 2 single
soon is 1 count 2 worker

on 2 ip link set eth0 down
crashed=$(pids 2 worker)
kill -KILL "$crashed"
is_restarted() { [ "$(count 2 worker)" = 1 ] && [ "$(pids 2 worker)" != "$crashed" ]; }
soon is_restarted
restarted=$(pids 2 worker)
soon has 'cannot reach the store' exits 5 at 2 node ls
has 'cannot reach the store' at 2 group ls
consul() { on 2 curl -fsS --unix-socket n2/regrow.sock "http://localhost/v1/$1" "${@:2}"; }
consul agent/service/register -X PUT -d '{"Name": "late", "Port": 1}'
has '"Service": *"late"' consul health/service/late
soon is 1 count 1 single
is 0 count 2 single
grep 'single-0 .*stopped for .at_most_one' n2.log

on 2 ip link set eth0 up
soon has 'n2 +ready' regrow node ls
soon has late regrow service ls
is "$restarted" pids 2 worker

regrow node drain n1 --wait 30s
regrow node ready n1
soon is 1 count 2 single
stop KILL n2
soon is 1 count 1 single
is 0 count 2 single
is "$restarted" pids 2 worker
exits 1 test -e twice
