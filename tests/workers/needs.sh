#!/bin/bash
# A worker gets the services and keys of its templates and its DNS, and nothing for others' work. Commands, hooks and registrations
# work there. Without a control node it restarts what crashes.
# shellcheck source=tests/workers/lib.sh
. "$REPOSITORY/tests/workers/lib.sh"

own_node 1
for host in 2 3; do worker $host --dns 127.0.0.1:8600 --etcd 127.0.0.1:2379; done
echo '{% for e in services.db %}{{ e.address }} {% endfor %}{{ getv("/app/mode") }}' >list.j2
regrow kv put /app/mode slow
cat >regrow.yaml <<END
cluster: shop
services: {db: {}, cache: {}, web: {}}
groups:
  db: {command: [sleep, "600"], service: db, drain: 0s, placement: {nodes: [n1]}}
  cache: {command: [sleep, "600"], service: cache, drain: 0s, placement: {nodes: [n3]}, hooks: {on_boot: {job: announce}}}
  web:
    command: [sh, -c, "echo begun; exec sleep 600"]
    service: web
    drain: 0s
    placement: {nodes: [n2]}
jobs:
  announce: {exec: {command: [touch, $PWD/announced]}}
  talk: {exec: {command: [seq, "20000"]}}
templates:
  list: {source: list.j2, destination: $PWD/n1-apps/list, keys: [/app]}
END
regrow apply --wait 1m
soon test -e announced
soon is '10.77.0.1 slow' cat files2/list
regrow kv put /app/mode fast
regrow group scale db 2
soon is '10.77.0.1 10.77.0.1 fast' cat files2/list
regrow status --wait 1m

echo "--- the work of others"
received() { on 2 ss -Htin 'dport = 8500' | grep -oP 'bytes_received:\K\d+' | sort -n | tail -n 1; }
before=$(received) begun=$SECONDS
regrow job run talk >/dev/null
regrow kv put /other "$(seq 10000)"
regrow group scale cache 8
soon is 8 count 3 sleep
# Only the answers to its heartbeats.
after=$(received)
[ $((after - before)) -lt $((1000 + 100 * (SECONDS - begun))) ]

echo "--- DNS"
ask() { on 2 dig -p 8600 @127.0.0.1 +tries=1 +time=20 "$@"; }
is 10.77.0.3 ask +short cache.service.consul
is 10.77.0.3 ask +short +tcp n3.node.consul
has NXDOMAIN ask legacy.service.consul
regrow group scale cache 0
soon has NXDOMAIN ask cache.service.consul

echo "--- registrations"
echo '{"service": {"name": "legacy", "port": 99}}' >legacy.json
has 'regrow node tag n3 registers=legacy' exits '2|3' at 3 service register legacy.json
regrow node tag n3 registers=legacy
soon at 3 service register legacy.json
soon is 10.77.0.3 ask +short legacy.service.consul

echo "--- commands"
has 'n2 is a worker' exits 3 regrow key node n2 --address 10.77.0.2
cp master.key none.key
has 'connections get from n2.*clock agrees.*has a master key' exits 1 at 2 doctor --json
rm none.key
has 'another node' curl -sS --cacert n1/keys/ca.pem 'https://10.77.0.2:8500/api/health?node=n3'
has begun regrow logs web
has begun at 2 logs web
has 'n2 is a worker' exits 3 at 2 group scale db 1
for role in reader operator; do regrow token create $role --role $role >$role.token; done
soon has regrow_clock_offset curl -sS --cacert n1/keys/ca.pem -H "authorization: Bearer $(<reader.token)" https://10.77.0.2:8500/metrics
exits 3 at 2 --token-file reader.token group scale db 1
at 2 --token-file operator.token group scale db 1
has 'cache.*db.*web' at 2 --token-file reader.token group ls
is fast at 2 --token-file reader.token kv get /app/mode
has '"Service": *"db"' curl -sS --cacert n1/keys/ca.pem -H "token: $(<reader.token)" https://10.77.0.2:8500/v1/health/service/db
# Its local clients need no TLS, but a token.
has '"Service": *"db"' on 2 curl -sS -H "x-consul-token: $(<reader.token)" http://127.0.0.1:8500/v1/health/service/db
has 403 exits 22 on 2 curl -fsS http://127.0.0.1:8500/v1/health/service/db

echo "--- a restart that fails"
cp /bin/sleep nap
sed -i "s|^groups:|&\n  nap: {command: [$PWD/nap, '600'], placement: {nodes: [n3]}}|" regrow.yaml
regrow apply --wait 1m
mv nap nap.away
kill -KILL "$(pids 3 nap)"
soon has 'nap-0.*failed.*/nap' regrow events
mv nap.away nap
soon is 1 count 3 nap
regrow status --wait 1m

echo "--- without a control node"
stop TERM n1
crashed=$(pids 2 sleep)
kill -KILL "$crashed"
is_restarted() { [ "$(count 2 sleep)" = 1 ] && [ "$(pids 2 sleep)" != "$crashed" ]; }
soon is_restarted
is 10.77.0.3 ask +short legacy.service.consul
has 'cannot check the token' exits 5 at 3 --token-file reader.token status
has SERVFAIL ask unheard.service.consul
own_node 1
soon is "[$(pids 2 sleep)]" group_pids web
soon has NXDOMAIN on 3 dig -p 8600 @127.0.0.1 unheard.service.consul

regrow down --cluster shop
for host in 1 2 3; do soon is 0 count $host regrow; done
