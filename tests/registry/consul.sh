#!/bin/bash
# Consul's own command line, and with it Go's client: keys, locks, semaphores, watches, events and maintenance. It runs
# against the embedded store and against etcd.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

try_all() {
    has 'n1 .*alive +server' consul members
    has 'n1 .*leader' consul operator raft list-peers
    consul kv put -flags 7 app/colour red
    has red regrow kv get /app/colour
    is red get 'kv//app//colour?raw'
    regrow kv put /app/size 3
    consul kv export app >export.json
    before=$(index 'kv/app?recurse')
    regrow kv put /other 1
    is "$before" index "kv/app?recurse&index=$before&wait=50ms"
    consul kv delete app/size
    [ "$(index "kv/app?recurse&index=$before")" -gt "$before" ]
    has '"Errors":null' put txn '[{"KV": {"Verb": "delete-tree", "Key": "app"}}, {"KV": {"Verb": "set", "Key": "app/new"}}]'
    has '"OpIndex":1' put txn '[{"KV": {"Verb": "delete", "Key": "app/new"}}, {"KV": {"Verb": "get", "Key": "app/size"}}]'
    is '["app/new"]' get 'kv/app?keys'
    consul kv import @export.json
    has 'Flags +7' consul kv get -detailed app/colour

    echo 0 >counter
    local holders=()
    for _ in {1..6}; do
        # shellcheck disable=SC2016 # for the shell that holds the lock
        consul lock job 'n=$(cat counter); sleep 0.1; echo $((n + 1)) >counter' &
        holders+=($!)
    done
    wait "${holders[@]}" || true
    is 6 cat counter
    is held consul lock -n 2 pool echo held

    start 1 watch consul watch -type service -service galeradb cat
    consul services register "$REPOSITORY/examples/galera/galera.json"
    has 'galeradb +galera' consul catalog services -tags
    consul maint -enable -service galeradb -reason "disk $1"
    soon has "disk $1" cat watch.log
    stop TERM watch
    has n1 consul catalog nodes -near _agent -filter 'Node == n1'
    consul services deregister -id galeradb
    consul event -name deploy -node other
    id=$(consul event -name deploy -node n1 v2)
    soon has "^\[\{\"ID\":\"${id##* }[^}]*\}\]" get event/list
}

agent 1
try_all embedded
stop TERM n1
rm -r n1
start 2 etcd etcd --listen-client-urls http://10.77.0.2:2379 --advertise-client-urls http://10.77.0.2:2379
agent 1 --store http://10.77.0.2:2379
try_all etcd
