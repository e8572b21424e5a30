#!/bin/bash
# Service files are followed as they change; a wrong one changes nothing. Each kind of result has its status, and all of it
# outlasts a killed agent.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

mkdir consul.d
printf '\xef\xbb\xbf{"server": true,\r\n"service": {"name": "a", "address": "10.0.0.1"}}\r\n' >consul.d/a.JSON
agent 1 --services consul.d
soon is 10.0.0.1 lookup a.service.consul
for wrong in '{"service": ' '' '{"service": {"name": "a", "prot": 1}}' '{"servce": {"name": "a"}}' '{"name": "a"}' \
    '{"service": {"name": "a"}, "service": {"name": "b"}}'; do
    echo "$wrong" >consul.d/a.JSON
    has 'a.JSON is not used' put agent/reload
    is 10.0.0.1 lookup a.service.consul
done
soon has 'a.JSON is not used' cat n1.log
has 'PROBLEM.*a.JSON' exits 1 regrow doctor

start 1 redis redis-server --save ''
echo 1 >code
cat >consul.d/b.json <<END
{"services": [
  {"name": "script", "check": {"args": ["sh", "-c", "exit \$(cat $PWD/code)"], "interval": "1s"}},
  {"name": "alias", "check": {"alias_service": "script"}},
  {"name": "slow", "check": {"args": ["sh", "-c", "sleep 9", "hunter2"], "interval": "1s", "timeout": "10ms"}},
  {"name": "redis", "check": {"redis": {"address": ":6379"}, "interval": "1s"}},
  {"name": "grpc", "check": {"grpc": "127.0.0.1:2379", "interval": "1s"}},
  {"name": "brief", "check": {"ttl": "1s", "status": "passing", "deregister_critical_service_after": "1m"}},
  {"name": "ttl", "check": {"ttl": "1h"}}
]}
END
rm consul.d/a.JSON
health() { get "agent/health/service/id/$1?format=text"; }
soon is warning health alias
is 127.0.0.1 lookup script.service.consul
is '[]' get 'health/service/script?passing'
is '' lookup a.service.consul
soon is passing health redis
soon is passing health grpc
echo 2 >code
soon is critical health alias
soon has 'TTL expired' regrow explain service/brief
soon has 'slow is critical: ' regrow service ls
is '' exits 1 grep hunter2 n1.log
lacks hunter2 regrow service ls
lacks hunter2 get agent/checks --fail

is '' put agent/check/pass/service:ttl
regrow service disable redis --why 'new disk'
has deregistered regrow service deregister ttl --dry-run
before=$(index health/service/ttl)
stop KILL n1
agent 1 --services consul.d
is '' put agent/reload
is passing health ttl
has 'new disk' regrow service ls
[ "$(index health/service/ttl)" -ge "$before" ]
if [ -n "${REGROW_FULL:-}" ]; then
    sleep 10
    soon has 'unknown service' health brief
fi
