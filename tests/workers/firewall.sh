#!/bin/bash
# A firewall hides a worker's instance from the control node. When only the agent dies, the lease is not revoked: the instance
# may still serve. It is revoked when the whole host falls silent.
# shellcheck source=tests/workers/lib.sh
. "$REPOSITORY/tests/workers/lib.sh"

own_node 1
# With the long lease of a large fleet, both cases fit before its end.
for number in $(seq 51); do etcd_as 1 2379 put "/regrow/desired/worker/absent-$number" '{"tags": {}}'; done
worker 2
cp "$REPOSITORY/examples/web/server.py" .
cat >regrow.yaml <<END
cluster: shop
groups:
  web: {command: [python3, server.py], size: 2, check: /}
END
regrow apply
soon is 'n1 n2' places web
port=$(regrow status --json | jq '.groups[].instances[] | select(.node == "n2").port')
on 2 ip rule add to 10.77.0.1 ipproto tcp sport "$port" blackhole

lease=$(etcd_as 1 2379 get /regrow/observed/node/n2 -w fields | grep -oP '"Lease" : \K\d+')
soon has 'remaining\(1[7-9]s\)' etcd_as 1 2379 lease timetolive "$(printf %x "$lease")"
stop KILL n2
soon has '"failed"' regrow kv get /regrow/observed/member/n2
sleep 4
exits 1 grep 'revoking the lease' n1.log

on 2 ip link set eth0 down
soon grep 'revoking the lease of n2' n1.log
soon is 'n1 n1' places web
