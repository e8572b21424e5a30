#!/bin/bash
# `${service.NAME}` leads to the same service on every node and through all changes, for instances, shells and jobs.
# shellcheck source=tests/network/lib.sh disable=SC2016
. "$REPOSITORY/tests/network/lib.sh"

own_node 1
worker 2
cp app.py caller.py shop
cat >shop/regrow.yaml <<END
app: shop
sandbox: false
environment: {API: "http://\${service.api}/"}
groups:
  api:
    command: [python3, app.py]
    environment: {VERSION: one, BOOT_SECONDS: "1"}
    check: /up
    watch: []
  front:
    command: [python3, caller.py, "\${API}", "$PWD/\${GROUP}.calls"]
    placement: {per_node: 1}
    watch: []
jobs:
  call: {exec: {command: [sh, -c, 'curl -sS "\$API"']}}
copies:
  staging: {groups: {api: {environment: {VERSION: staged}}}}
END

echo '--- an unknown name'
sed -i 's/service.api/service.apy/' shop/regrow.yaml
has 'the app has no service/apy' exits 3 deploy
is 0 jq '.groups | length' <(regrow status --json)
sed -i 's/service.apy/service.api/' shop/regrow.yaml

echo '--- one address on both nodes'
deploy
goes_on shop-front.calls
front=$(group_pids shop-front)
address=$(regrow shell shop-front -- printenv API)
has '^shop-api-0 one' on 1 curl -sS "$address"
has '^shop-api-0 one' on 2 curl -sS "$address"
has 'api-0 one' regrow job run shop-call
has 'has addresses for 1 service' exits '0|1' regrow doctor --node n2

echo '--- a neighbour of the nodes does not get through'
on 3 ip route add 240.0.0.0/4 via 10.77.0.1
exits '52|56' on 3 curl -sm 3 "$address"

echo '--- an update, a move, and a killed agent'
sed -i 's/VERSION: one/VERSION: two/' shop/regrow.yaml
deploy
old=$(node_of shop-api-0)
regrow node drain "n$old" --wait 1m
soon is "n$((3 - old))" places shop-api
regrow node ready "n$old"
stop KILL n2
goes_on shop-front.calls
worker 2
settled
goes_on shop-front.calls
has 'two' tail -n 1 shop-front.calls
is "$front" group_pids shop-front

echo '--- a copy calls its own'
deploy --as staging
goes_on staging-shop-front.calls
exits 1 grep -v 'staging-shop-api-0 staged' staging-shop-front.calls
exits 1 grep staged shop-front.calls

echo '--- an agent that is not root'
mkdir -m 777 user
cp "$(command -v regrow)" user
cat >user/regrow.yaml <<'END'
cluster: own
groups:
  api: {command: [python3, ../app.py], check: /up}
  front: {command: [python3, ../caller.py, "http://${service.api}/", calls]}
END
as_user=(setpriv --reuid nobody --regid nogroup --clear-groups env -u REGROW_MASTER_KEY_FROM -C user REGROW_DATA=data HOME=. ./regrow)
start 3 user "${as_user[@]}" up
soon test -e user/calls
goes_on user/calls
