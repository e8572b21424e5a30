#!/bin/bash
# The lease of a failed node is revoked, so that its work starts sooner. A node keeps its lease while it has the store, or while
# an instance there answers. A failed leader and a failed worker lose theirs too.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

export STORE=http://10.77.0.1:2379 REGROW_DATA=$PWD/n2
places() { regrow status --json | jq -r '[.groups[].instances[] | select(.healthy).node] | sort | join(" ")'; }
revoked() { grep -ohP 'revoking the lease of \K\w+' n?.log | sort -u | xargs; }
has_failed() { has '"failed"' regrow kv get "/regrow/observed/member/n$1"; }

start 1 etcd etcd --data-dir etcd --listen-client-urls $STORE --advertise-client-urls $STORE
for host in 3 2 4; do node $host --insecure; done
agent 5 --insecure --address 10.77.0.5 --http 0.0.0.0:8500 --control http://10.77.0.2:8500
cp "$REPOSITORY/examples/web/server.py" .
cat >regrow.yaml <<END
cluster: shop
governor: {freeze: {share: 0.8}}
groups:
  web: {command: [python3, server.py], size: 4, check: /}
END
regrow apply
soon is 'n2 n3 n4 n5' places

echo "--- n4 reaches only the store"
stop KILL n4
# Without gossip it cannot overrule the verdict.
agent 4 --insecure --address 10.77.0.4 --store $STORE --gossip off
for host in 2 3; do on 4 ip route add blackhole 10.77.0.$host; done
soon has_failed 4
sleep 6
has_failed 4
exits 1 revoked
for host in 2 3; do on 4 ip route del blackhole 10.77.0.$host; done

echo "--- only its agent dies"
stop KILL n4
soon has node-dead regrow explain node/n4
exits 1 revoked

echo "--- a worker fails, and then the leader"
power_off 5
soon is n5 revoked
has '"n3"' regrow kv get /regrow/leader
power_off 3
soon is 'n3 n5' revoked
soon is 'n2 n2 n2 n2' places
