#!/bin/bash
# Who may register what, and use which keys. A check gives nobody the rights of the agent.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups curl -qsS "localhost:8500/v1/$1" "${@:2}"; }
script='{"name": "a", "check": {"args": ["id"], "interval": "1s"}}'
password='{"name": "a", "check": {"redis": {"address": ":1", "password": {"file": "/secret"}}, "interval": "1s"}}'

agent 1 --local-users keys
register '{"name": "ttl", "check": {"ttl": "1h"}}'
has ttl nobody catalog/services
has 'denied.*--local-users services' nobody agent/service/register -X PUT -d '{"name": "a"}'
has denied nobody agent/check/pass/service:ttl -X PUT
has denied nobody kv/regrow/leader
has denied nobody kv/%2Fregrow%2Fleader -X DELETE
is true nobody 'kv/?recurse' -X DELETE
has n1 regrow kv get /regrow/leader
is '' nobody 'kv/reg?recurse'
has 'another origin' put agent/service/register "$script" -H 'Origin: http://other.example'
stop TERM n1

agent 1 --local-users services
has 'runs a program' nobody agent/service/register -X PUT -d "$script"
has 'reads a password' nobody agent/service/register -X PUT -d "$password"
has 'runs a program' nobody catalog/register -X PUT -d "{\"Node\": \"x\", \"Address\": \"x\", \"Service\": $script}"
for target in 8500/v1/agent/leave 2379/v2/keys/regrow/x; do
    check="{\"http\": \"http://127.0.0.1:$target\", \"method\": \"PUT\", \"interval\": \"1s\"}"
    is '' nobody agent/service/register -X PUT -d "{\"name\": \"a\", \"check\": $check}"
    soon has '"Output":"[^"]*40[13]' get health/checks/a
done
stop TERM n1

regrow init --node n1 --address 127.0.0.1
agent 1
get() { curl -sS --cacert n1/keys/ca.pem "https://127.0.0.1:8500/v1/$1" "${@:2}"; }
as() { put "$2" "${3:-}" -H "X-Consul-Token: $1"; }
app=$(regrow token create app --role operator --kind service --prefix /app/)
admin=$(regrow token create root --role admin)
has ' 403' get catalog/services -i
has ttl get "catalog/services?token=$app"
is '' as "$app" agent/service/register '{"name": "b"}'
has 'runs a program' as "$app" agent/service/register "$script"
echo '{cluster: shop, services: {web: {}}, groups: {web: {service: web, command: [sleep, "600"]}}}' >regrow.yaml
regrow apply
soon has web-0 get "catalog/service/web?token=$app"
has 'belongs to a group' as "$app" agent/service/register '{"name": "web", "address": "gone.invalid"}'
is '' as "$admin" agent/service/register '{"name": "web", "port": 80}'
is '' as "$app" agent/service/register '{"name": "web", "port": 80, "tags": ["again"]}'
for change in '"port": 81' '"port": 80, "address": "10.77.0.9"' '"port": 80, "id": "second"' '"port": 80, "weights": {"passing": 9, "warning": 1}'; do
    has 'belongs to a group.*--service web' as "$app" agent/service/register "{\"name\": \"web\", $change}"
done
is true as "$app" kv/app/a
has denied as "$app" txn '[{"KV": {"Verb": "delete", "Key": "app/a"}}, {"KV": {"Verb": "get", "Key": "other"}}]'
session=$(as "$admin" session/create | cut -d '"' -f 4)
is true as "$admin" "kv/other?acquire=$session"
has denied as "$app" "session/destroy/$session"
soon has 'token/app.*/app/a' regrow audit
is '' exits 1 grep -rF "$app" n1 n1.log

echo '--- a listing has the keys of its token, and local clients need no TLS'
is true as "$admin" kv/apple
plain() { curl -s "http://127.0.0.1:8500/$1" "${@:2}"; }
for tree in '' app app/; do is '["app/a"]' plain "v1/kv/$tree?keys&token=$app"; done
has denied plain "v1/kv/other?keys&token=$app"
has ' 403' plain v1/catalog/services -i
has 'refused a client of Consul' cat n1.log
has 'speaks TLS' plain api/status -H "Authorization: Bearer $admin"
has 'speaks TLS' plain "v1/catalog/services?token=$app" --interface 10.77.0.1
has 'not an address' plain "v1/kv/app/a?token=$app" -X PUT -H 'Host: consul' -H 'Origin: http://consul'

echo '--- a TCP check with TLS'
tls() { echo "{\"name\": \"$1\", \"check\": {\"tcp\": \"127.0.0.1:8500\", \"interval\": \"1s\", \"tcp_use_tls\": true, \"tls_skip_verify\": $2}}"; }
is '' as "$app" agent/service/register "$(tls trusting true)"
is '' as "$app" agent/service/register "$(tls verifying false)"
soon has 'passing.*accepts TLS' plain "v1/health/checks/trusting?token=$app"
soon has 'critical.*certificate' plain "v1/health/checks/verifying?token=$app"
