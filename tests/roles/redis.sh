#!/bin/bash
# A name on a worker, a route and DNS follow the primary of three Redis servers. A restart of the group ends with a switchover.
# Two primaries get no connections.
# shellcheck source=tests/workers/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/workers/lib.sh"
let_groups_write

REGROW_DNS=127.0.0.1:8600 own_node 1
worker 2
cat >server.sh <<'END'
follow="--replicaof ${PRIMARY%:*} ${PRIMARY#*:}"
[ "$SLOT" != 0 ] || ! mkdir founded || follow=
exec redis-server --bind "$ADDRESS" --port "$PORT" --protected-mode no --dbfilename "$SLOT.rdb" --repl-diskless-sync-delay 0 \
    --replica-announce-ip "$ADDRESS" $follow
END
cat >regrow.yaml <<'END'
cluster: prod
groups:
  db:
    command: [sh, server.sh]
    size: 3
    drain: 0s
    placement: {nodes: [n1]}
    environment: {PRIMARY: "${service.db}"}
    check: {script: [sh, -c, 'redis-cli -h $ADDRESS -p $PORT role | grep -qxE "master|connected"'], interval: 3s, timeout: 3s}
    primary: {redis: {role: primary}}
    hooks:
      switchover:
        job: failover
        parameters: {old: "redis://${ADDRESS}:${PORT}", address: "${SUCCESSOR_ADDRESS}", port: "${SUCCESSOR_PORT}"}
  client:
    command: [sh, -c, 'echo ${service.db} >address; exec sleep 600']
    placement: {nodes: [n2]}
    after: [group/db]
routes:
  db: {port: 6379, service: db}
jobs:
  failover:
    parameters: {old: {}, address: {}, port: {}}
    exec: {command: [redis-cli, -e, -u, "${old}", failover, to, "${address}", "${port}", timeout, "20000"]}
END
regrow apply --wait 1m
by_name() { on 2 timeout 10 redis-cli -u "redis://$(<address)" "$@"; }
port_of() { regrow status --json | jq -er --arg id "$1" '.groups[].instances[] | select(.id == $id).port'; }
direct() { redis-cli -h 10.77.0.1 -p "$(port_of "$1")" "${@:2}"; }
roles() { regrow status --json | jq -r '[.groups[] | select(.name == "db").instances[].role] | join(" ")'; }

echo '--- only the primary gets connections'
soon is 'primary replica replica' roles
for count in 1 2 3; do
    is $count by_name incr by-name
    is $count redis-cli -h 10.77.0.1 incr by-route
done
is "$(port_of db-0)" awk '{print $3}' <(dig +short -p 8600 @127.0.0.1 primary.db.service.consul SRV)
has 'regrow_primary\{service="db",slot="db-0"\} 1' curl -s --unix-socket n1/regrow.sock localhost/metrics
has 'db-0 is the primary' regrow explain service/db

echo '--- the primary restarts last, after a switchover'
regrow group restart db --wait 1m
soon is 'replica primary replica' roles
has 'db-2[^/]*stopping.*db-1[^/]*is the primary.*db-0[^/]*stopping' all_events
is 4 by_name incr by-name

echo '--- with two primaries, open connections are closed and new ones wait'
start 2 subscriber redis-cli -u "redis://$(<address)" subscribe news
soon is 1 direct db-1 publish news first
direct db-2 replicaof no one
soon has 'degraded.*db-1 and db-2 each claim to be the primary' regrow status
is '' dig +short -p 8600 @127.0.0.1 primary.db.service.consul SRV
soon is 0 direct db-1 publish news second
exits 124 on 2 timeout 1 redis-cli -u "redis://$(<address)" ping
start 2 waiting redis-cli -u "redis://$(<address)" incr by-name
direct db-2 replicaof 10.77.0.1 "$(port_of db-1)"
soon is 5 cat waiting.log

echo '--- a wait does not end before a wrong check of the primary has failed'
sed -i 's/primary: {redis: {role: primary}}/primary: {script: ["false"], interval: 1s, timeout: 1s}/' regrow.yaml
has 'not healthy after' exits 6 regrow apply --wait 15s
