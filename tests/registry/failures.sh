#!/bin/bash
# When a node fails, its endpoints leave DNS, its locks are freed, other agents check the external nodes, and any node can
# remove its registrations. Without the store, DNS and reads go on and changes are refused.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

member 1
member 2
member 3
on 3 curl -sSf -X PUT localhost:8500/v1/agent/service/register -d '{"name": "app"}'
soon is 10.77.0.3 lookup app.service.consul
has 'node n3 has one' put agent/service/deregister/app
echo '{"service": {"name": "db", "check": {"tcp": "10.77.0.1:80", "interval": "1s"}}}' >db.json
for n in {1..9}; do regrow service register db.json --node "db$n" --address "10.0.0.$n"; done
has 'has an agent' exits 2 regrow service register db.json --node n2 --address 10.0.0.1
has 'localhost' exits 2 regrow service register "$REPOSITORY/examples/galera/galera.json" --node db1 --address 10.0.0.1
has 'app on n3' regrow node drain n3 --dry-run
held=$(session '{"Node": "n3", "LockDelay": "60s"}')
expiring=$(session '{"TTL": "2s", "Behavior": "delete", "LockDelay": "0s"}')
is true put "kv/ephemeral?acquire=$expiring"
is true put "kv/leader?acquire=$held" n3
soon has 'n3 +[^ ]+ +alive' regrow serf members
get "kv/leader?index=$(index kv/leader)" >woken &
watcher=$!

stop KILL n3
soon is '' lookup app.service.consul
wait $watcher
is 0 exits 1 grep -c Session woken
is n3 get 'kv/leader?raw'
is false put "kv/leader?acquire=$(session '')"
soon is '' get kv/ephemeral
has 'not found' put "session/renew/$expiring"
start 1 db python3 -m http.server 80
soon is "$(echo 10.0.0.{1..9})" lookup db.service.consul
regrow service deregister app --node n3 --data n2
member 3
is '{}' on 3 curl -s localhost:8500/v1/agent/services

stop KILL n1
soon has 'x-consul-knownleader: false.*10.0.0.9' on 2 curl -si 'localhost:8500/v1/health/service/db?passing&stale'
has 'ANSWER: 9' on 2 dig @127.0.0.1 -p 8600 db.service.consul
has 'HTTP/1.1 500' on 2 curl -si 'localhost:8500/v1/health/service/db?consistent'
has 'nothing was changed' exits 5 regrow service deregister db --node db1 --data n2
stop KILL n2
start 2 n2 regrow agent --node n2 --data n2 --store http://10.77.0.1:2379
soon has SERVFAIL on 2 dig @127.0.0.1 -p 8600 db.service.consul
member 1
soon has 'ANSWER: 9' on 2 dig @127.0.0.1 -p 8600 db.service.consul
