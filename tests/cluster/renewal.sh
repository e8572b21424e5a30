#!/bin/bash
# Four nodes with a replicated store and certificates of one minute live through three renewals. Requests to a service,
# writes to the store and requests to an agent never fail. The first node is off until its certificate has ended, and
# comes back by itself. So does n4, which does not have the authority's key.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

for host in 1 2 3 4; do keys $host --lifetime 1m; node $host --share-keys; done
regrow store replicate --members 3
regrow key client reader --role reader >/dev/null 2>&1
echo hello >index.html
cat >regrow.yaml <<END
cluster: shop
groups:
  web:
    command: [busybox, httpd, -f, -p, "8080", -h, $PWD]
    placement: {per_node: 1}
END
regrow apply
soon curl -fs http://10.77.0.2:8080/

load() {
    local round=0 keys=(--cacert reader-keys/ca.pem --cert reader-keys/client.pem --key reader-keys/client.key)
    until [ -e stop ]; do
        round=$((round + 1))
        is hello curl -fsSm 10 http://10.77.0.2:8080/
        has '"nodes"' curl -fsSm 10 "${keys[@]}" https://10.77.0.2:8500/api/status
        at 2 kv put round $round >/dev/null
        is $round at 3 kv get round
        sleep 0.1
    done
}
has_changed() { lacks -F "$2" serial "$1"; }
renewal() { # HOST…
    local host before=() round
    round=$(at 3 kv get round)
    for host in "$@"; do before[host]=$(serial "$host"); done
    for host in "$@"; do soon has_changed "$host" "${before[host]}"; done
    # The load went on.
    [ "$(at 3 kv get round)" -gt "$round" ]
}

key=$(<n2/keys/node.key)
soon grep -q 10.77.0.2 n4/agents
for host in 2 3; do soon test -e n$host/keys/ca.key; done
# The load starts when the store has a leader again: a write during an election has no certain outcome.
power_off 4
power_off 1
soon at 3 kv put round 0
load &
load=$!
renewal 2 3
renewal 2 3
for host in 1 4; do
    soon exits 1 openssl x509 -in n$host/keys/node.pem -noout -checkend 0
    node $host --share-keys
done
soon has '"can_lose": *1' regrow store status --json
renewal 2 3
touch stop
wait $load

is "$key" cat n2/keys/node.key
for host in 1 2 3 4; do openssl x509 -in n$host/keys/node.pem -noout -checkend 10; done
is 4 grep -c ^node <(regrow key ls)
lacks 'is not renewed' all_events
