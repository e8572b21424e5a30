#!/bin/bash
# A PostgreSQL and a Valkey grow from one node to three, get new passwords, fail over, and keep their data when they are removed.
# shellcheck source=tests/databases/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/databases/lib.sh"

url() { regrow shell web -- printenv "$1" 2>/dev/null </dev/null; } # VARIABLE
password() { url "$1" | sed -E 's/.*:(.*)@.*/\1/'; }
valkey() { # WORD…: as the app
    regrow shell web -- sh -c 'exec 2>&1; redis-cli --no-auth-warning -e -u "redis://default${REDIS_URL#redis://}" "$@"' - "$@" 2>/dev/null </dev/null
}
has_data() {
    soon has Ada as_app 'update customers set name = name returning name'
    soon is hello valkey getset greeting hello
}

start_mirror
rent 2 3 4
create_cluster 2
idle_app
regrow deploy
has 'shop has no database' exits 4 regrow db shell
has 'with three nodes, the next deploy makes it three' regrow db add postgres
regrow db add valkey
as_app "create table customers (name text); insert into customers values ('Ada')"

echo '--- the keys of another server'
start 1 ../redis redis-server --bind 10.77.0.1 --save '' --requirepass old-password
soon is OK redis-cli -h 10.77.0.1 -a old-password --no-auth-warning set greeting hello
OLD=redis://:old-password@10.77.0.1 regrow db import --from-env OLD --into cache
has_data
has 'NOPERM' exits 1 valkey replicaof no one

echo '--- the app reaches only the servers'
patroni=http://$(regrow status --json | jq -r '.services[] | select(.name == "shop-db").endpoints[0].address | split(":")[0]'):15433/config
inside 2 curl -fs "$patroni"
exits '7|28' regrow shell web -- curl -sm 3 "$patroni"
inside 2 ls /var/lib/regrow-apps/shop/databases
exits 2 regrow shell web -- ls /var/lib/regrow-apps/shop/databases

echo '--- three nodes'
regrow node add root@10.77.0.3 root@10.77.0.4
regrow deploy
soon is_whole
soon is_whole cache
soon has 'ANY 1' sql 'show synchronous_standby_names'
has_data
soon has 'database: postgres 18.*shop-db-. is 0 B behind' regrow explain group/shop-db

echo '--- a primary that restarts without replicas acknowledges nothing'
host=$(primary_host)
timeline() { sql 'select left(pg_walfile_name(pg_current_wal_lsn()), 8)' 2>/dev/null; }
is_promoted_since() { local new && new=$(timeline) && [ "$new" != "$1" ]; }
before=$(timeline)
signal_replicas STOP "$host"
patiently has 'No active replication connections' regrow logs db --since 1m --limit 10000
soon has 'degraded.*it has lacked a replica' exits '0|1' regrow status
inside "$host" "pkill -KILL -f '^(/runtime/p|postgres: )'"
patiently is_promoted_since "$before"
exits 124 timeout 8 regrow db shell -- -c 'create table lonely ()' </dev/null
signal_replicas CONT "$host"
patiently is_whole
has_data

echo '--- new passwords'
old_passwords=("$(password DATABASE_URL)" "$(password REDIS_URL)")
old_url=$(url DATABASE_URL)
regrow db rotate db
regrow db rotate cache
has_data
soon has 'authentication failed' exits 2 regrow shell web -- psql "$old_url" -c ''
soon has WRONGPASS exits 1 valkey auth "${old_passwords[1]}"
for secret in "${old_passwords[@]}" "$(password DATABASE_URL)" "$(password REDIS_URL)"; do
    lacks -F "$secret" regrow logs --since 1h --limit 100000
    lacks -F "$secret" cat ../m?/var/lib/regrow/agent.log
    lacks -F "$secret" all_events
done

echo '--- switchovers'
for name in db cache; do
    host=$(primary_host $name)
    regrow db switchover $name
    has "^[^$host]$" primary_host $name
done
has_data

echo '--- a copy has single, empty databases'
regrow deploy --as staging
is '[1,1]' sh -c 'regrow db ls --app staging-shop --json | jq -c "map(.size)"'
has 'does not exist' exits 1 regrow db shell --app staging-shop -- -c 'table customers'
regrow app rm staging-shop --yes

echo '--- removing deletes no data'
regrow db rm db --yes
exits 1 url DATABASE_URL
has shop-db-0 regrow data ls
regrow db add postgres
has_data

echo "--- the machine of Valkey's primary is destroyed"
soon is_whole cache
soon is_whole
host=$(primary_host cache)
unplug "$host"
kill -KILL "$(<"../m$host.pid")"
patiently has "^[^$host]$" primary_host cache
patiently has_data
