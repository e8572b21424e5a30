#!/bin/bash
# With the certificate of n2, `stolen.py` tries every key of the store through the uplink. The APIs of agents give it
# nothing. `failures.sh` tries etcd itself, and `access_tests` of the crate `regrow` every route.
# shellcheck source=tests/workers/lib.sh
. "$REPOSITORY/tests/workers/lib.sh"

own_node 1
for host in 2 3; do worker $host; done
for secret in ours theirs; do echo -n "value-of-$secret" | regrow secret set $secret; done
regrow kv put /theirs 1
regrow token create theirs --role admin >/dev/null
cat >regrow.yaml <<END
cluster: shop
services: {ours: {}, theirs: {}}
groups:
  ours: {command: [sleep, "600"], service: ours, environment: {A: {secret: ours}}, placement: {nodes: [n2]}}
  theirs: {command: [sleep, "600"], service: theirs, environment: {A: {secret: theirs}}, placement: {nodes: [n3]}}
jobs:
  theirs: {exec: {command: ["true"]}}
END
regrow apply --wait 1m
regrow job run theirs

for call in 'get --prefix /' 'get /regrow/desired/group/ours' 'put /a b' 'del /theirs' 'lease grant 9' 'lease list' 'snapshot save a'; do
    read -ra words <<<"$call"
    has 'permission denied' exits '1|2|5' etcd_as 2 2379 "${words[@]}"
done
for host in 1 3; do
    for path in api/status api/groups/theirs/logs api/uplink/files/theirs v1/kv/theirs; do
        has '40[0345]' curl -s -o /dev/null -w '%{http_code}' --cacert n1/keys/ca.pem --cert n2/keys/node.pem --key n2/keys/node.key \
            "https://10.77.0.$host:8500/$path"
    done
done
is 'ca.pem node.key node.pem' eval 'ls n2/keys | grep -v ca.crl | xargs'

etcd_as 1 2379 get --prefix '' -w json >store.json
regrow secret new-key thief.key
stop TERM n2
on 2 python3 "$REPOSITORY/tests/workers/stolen.py"
is n3 places theirs
has 'worker/n2' regrow audit
