#!/bin/bash
# A replica has the ports and paths of a running cluster without touching it, also for a user who is not root.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

cp -rL "$REPOSITORY/examples/template" shop && cd shop && rm -rf run && mkdir run
sed -i 's|^    size: 3|&\n    data: ["/var/lib/shop/${SLOT}"]|' regrow.yaml
cat >tests.yaml <<'EOF2'
replica:
  setup:
    - [sh, -c, 'echo test >/var/tmp/setting; ${SETUP:-true}']
    - [sh, -c, 'regrow secret new-key /etc/regrow/master.key && echo test | regrow secret set password']
  tests: [answers, alone]
jobs:
  answers: {http: {url: "http://127.0.0.1:8080/"}}
  alone: {exec: {command: [sh, -ex, alone.sh]}}
EOF2
cat >alone.sh <<'EOF2'
[ "$(grep -c '^ *server' run/haproxy.cfg)" = 1 ]
[ "$(cat /var/tmp/setting)" = test ]
[ ! -e /var/lib/shop/0/orders ]
echo test >/var/lib/shop/0/orders
if curl -s http://10.77.0.1:8000/ || regrow status --data ../n1; then exit 1; fi
EOF2
export REGROW_DATA=$top/n1
start 1 www python3 -m http.server 8000
start 1 n1 regrow agent
soon regrow apply . --wait 1m
soon curl -fs http://10.77.0.1:8000/
echo real >/var/lib/shop/0/orders
state() { regrow status --json | jq '.groups[].instances[].pid' && cat run/haproxy.cfg /var/lib/shop/0/orders; }
before=$(state)

regrow up . --as test-42 --scale 0.1 --json >result
is 'test-42 true true' jq -r '[.name, .tests[].passed | tostring] | join(" ")' result
[ ! -e /var/tmp/setting ]
fails $'answers: passed\nalone: failed.*has failed, and is removed' regrow up . --as whole
SETUP=false fails 'setup: .* failed' regrow up . --as test
SETUP='dd if=/dev/zero of=/big bs=1M count=300' fails 'No space left' regrow up . --as test --memory 200MiB
fails 'above 0' regrow up . --as test --scale 0
fails 'not the inside' unshare --mount regrow up . --as test --inside "$top"

SETUP='sleep 7777' killed 'sleep 7777' regrow up . --as test
echo 'sleep 7777' >alone.sh
killed 'sleep 7777' regrow up . --as test
is 3 pgrep -cfx 'python3 server.py'
is "$before" state

mkdir ../own && cd ../own && cp ../shop/server.py . && install "$(command -v regrow)" /usr/local/bin/
cat >regrow.yaml <<'EOF2'
cluster: shop
services: {web: {checks: [{http: /, interval: 200ms}]}}
groups: {web: {service: web, command: [python3, server.py], port: 8080, data: [data/new]}}
jobs: {answers: {http: {url: "http://127.0.0.1:8080/"}}}
replica: {tests: [answers]}
builds: {copy: {command: [cp, server.py, copy.py], inputs: [server.py], outputs: [copy.py]}}
EOF2
chown -R 65534:65534 .
nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups /usr/local/bin/regrow "$@" --cache cache; }
has 'answers: passed' nobody up --as mine
has 'copy: built' nobody build
[ ! -e data ]
sed -i 's/python3, server.py/sh, -c, "echo broken; exit 1"/; s/^replica: {/&health_within: 5s, /' regrow.yaml
fails 'Output of group web:.*broken.*not healthy' nobody up --as mine
