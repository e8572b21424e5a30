#!/bin/bash
# An app from a folder runs on two workers. A new release, the restart of a worker's agent and the loss of a control node lose no
# request. The instance of a lost worker starts on the other one, and a removed worker is out for good.
# shellcheck source=tests/workers/lib.sh disable=SC2119,SC2218
. "$REPOSITORY/tests/workers/lib.sh"

own_node 1
worker 4
for host in 2 3; do own_node $host; done
regrow store replicate
worker 5
has 'n3 .*control.*n4 .*worker' regrow node ls
peers_as() { on "$1" curl -fsS --http1.1 --cacert n1/keys/ca.pem --cert "n$1/keys/node.pem" --key "n$1/keys/node.key" https://10.77.0.1:2390/members; }
etcd_as 2 2389 get /any
exits 1 etcd_as 4 2389 get /any --command-timeout 2s
peers_as 2
exits '35|52|55|56' peers_as 4

echo -n hunter2 | regrow secret set version
cp app.py shop
cat >shop/regrow.yaml <<END
app: shop
groups:
  web:
    command: [python3, app.py]
    size: 2
    check: {http: /up, timeout: 10s}
    domain: shop.localhost
    drain: 1s
    environment: {VERSION: {secret: version}}
    placement: {nodes: [role=worker]}
END
deploy
is 'n4 n5' places shop-web
for host in 1 4 5; do soon has hunter2 via $host get -k https://shop.localhost; done
echo '10.77.0.4 shop.localhost' >>hosts
start_load 4 load https://shop.localhost
echo 2 >shop/version
deploy
is 2 regrow shell shop-web -- cat version
before=$(group_pids shop-web)
stop TERM n5
worker 5

echo "--- a control node is lost"
soon is 3 grep -c . n4/agents
lost=$(control_of 4)
export REGROW_DATA=$PWD/n$((lost % 3 + 1))
on "$lost" ip link set eth0 down
# From here on, commands run on a host that has its link.
regrow() { on $((lost % 3 + 1)) regrow "$@"; }
for host in 4 5; do soon has "^[^$lost]\$" control_of $host; done
soon has "n$lost .*failed" regrow serf members
is "$before" group_pids shop-web
lacks 'node/n[45].*(fail|dead)|(fail|dead).*node/n[45]' all_events
on "$lost" ip link set eth0 up
end_load load

echo "--- a worker is lost"
power_off 5
soon is 'n4 n4' places shop-web
worker 5
soon has 'n5 +ready' regrow node ls
has 'certificate of n5 is revoked' regrow node remove n5
wait "$(<n5.pid)"
soon lacks n5 regrow node ls
soon exits '35|55|56' curl -sS --http1.1 --cacert n5/keys/ca.pem --cert n5/keys/node.pem --key n5/keys/node.key https://10.77.0.4:8500/api/health
