#!/bin/bash
# One resource with each backend. A watch outlasts its server, and a server that is down changes no file.
# shellcheck source=tests/confd/lib.sh
. "$REPOSITORY/tests/confd/lib.sh"

resource out '{{getvs "/web/*"}} {{exists "/other"}}' 'prefix = "app"' 'keys = ["/web"]'
gives() { once "${@:2}" && is "[$1] false" cat out; }

APP_WEB_A=variable APP_OTHER=1 gives variable --backend env
TEST_WEB_A=other gives other --backend env --prefix /test
mkdir values
printf '\xef\xbb\xbfapp:\r\n  web: [first, 80]\r\n' >values/1.yaml
echo '{"app": {"web": {"0": "file"}}}' >values/2.json
gives '80 file' --backend file --file values

start 1 redis redis-server --save '' --requirepass sesame
export REDISCLI_AUTH=sesame
soon redis-cli mset /app/web/a redis app:web:a colon
redis-cli -n 2 hset /app/web a hash
printf '%s\n' 'backend = "redis"' 'client_key = "sesame"' >confd.toml
gives redis
gives colon --separator :
gives hash --node 127.0.0.1:1 --node 127.0.0.1:6379/2
rm confd.toml

start 1 etcd etcd --enable-v2
soon etcdctl put /app/web/a v3
has 'use --backend etcdv3' exits 1 once --node 127.0.0.1:2379
ETCDCTL_API=2 etcdctl set /app/web/a v2
gives v2 --node 127.0.0.1:2379
gives v3 --backend etcdv3
stop KILL etcd
has 'no file was changed' exits 1 once --node 127.0.0.1:2379
is '[v3] false' cat out

agent 1
start 1 run regrow template run --confdir . --watch
for value in one two; do
    regrow kv put /app/web/a $value
    soon is "[$value] false" cat out
    stop TERM n1
    agent 1
done
stop TERM run
regrow kv put /app/web/a three
gives three --backend consul
has 'no file was changed' exits 1 once --backend consul --node 127.0.0.1:8500/elsewhere

resource out '{{getv "/db/host"}} {{getv "port" "80"}}' 'keys = ["DB_HOST"]'
DB_HOST=db once --backend env
is 'db 80' cat out
