#!/bin/bash
# Three Galera nodes register themselves by examples/galera/galera.json, and a client finds them through BIND. It can write
# while a node is stopped, killed or cut off, and no acknowledged row is lost.
#
# With REGROW_FULL=1 the file is unchanged, each node has each fault, and DNS must be right within the interval and a
# second. Icinga 2 then writes too, and goes on through each stop and kill.
# Otherwise the interval is 1 s, and each node has one fault.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

# shellcheck source=tests/registry/icinga.sh
. "$(dirname "$0")/icinga.sh"

mkdir consul.d
cp "$REPOSITORY/examples/galera/galera.json" consul.d
faults=({2,3,4}:{TERM,KILL,cut})
if [ -z "${REGROW_FULL:-}" ]; then
    sed -i s/10s/1s/ consul.d/galera.json
    faults=(2:TERM 3:KILL 4:cut)
fi
small=(--no-defaults --innodb-log-file-size=4M --innodb-buffer-pool-size=16M --skip-name-resolve --user=mysql)

database() { # HOST FLAG…
    start "$1" "db$1" mariadbd "${small[@]}" --datadir="$PWD/db$1" --socket="$PWD/db$1/socket" --skip-grant-tables \
        --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --binlog-format=row --innodb-autoinc-lock-mode=2 \
        --wsrep-cluster-address=gcomm://10.77.0.2,10.77.0.3,10.77.0.4 --wsrep-node-address="10.77.0.$1" \
        --wsrep-node-name="db$1" --wsrep-provider-options='gcache.size=8M;evs.suspect_timeout=PT3S' "${@:2}"
}

sql() { timeout 20 mysql --no-defaults --connect-timeout=1 -N -h "$1" -e "$2"; }
synced() { soon has Synced sql "10.77.0.$1" "SHOW STATUS LIKE 'wsrep_local_state_comment'"; }
insert() { sql galeradb.service.consul 'INSERT INTO shop.orders VALUES (); SELECT LAST_INSERT_ID()' >>acknowledged; }

dns_becomes() { # ADDRESSES WHAT
    local began=${EPOCHREALTIME/./} ms
    soon is "$1" lookup galeradb.service.consul -p 53
    ms=$(((${EPOCHREALTIME/./} - began) / 1000))
    echo "$2: DNS was right after $ms ms"
    [ -z "${REGROW_FULL:-}" ] || [ $ms -le 11000 ]
}

member 1
start_bind
echo 'nameserver 127.0.0.1' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
mariadb-install-db "${small[@]}" --datadir="$PWD/db2" --skip-test-db >install.log
cp -a db2 db3
cp -a db2 db4
database 2 --wsrep-new-cluster
synced 2
for host in 2 3 4; do
    [ $host = 2 ] || database $host
    member $host --services consul.d
done
synced 3
synced 4
all='10.77.0.2 10.77.0.3 10.77.0.4'
dns_becomes "$all" start
sql galeradb.service.consul 'CREATE DATABASE shop; CREATE TABLE shop.orders (id SERIAL PRIMARY KEY)'
while [ ! -e finished ]; do
    insert 2>>refused || true
    sleep 0.2
done &
client=$!
[ -z "${REGROW_FULL:-}" ] || start_icinga

for fault in "${faults[@]}"; do
    host=${fault%:*} kind=${fault#*:}
    if [ "$kind" = cut ]; then on "$host" ip link set eth0 down; else stop "$kind" "db$host"; fi
    dns_becomes "$(xargs <<<"${all/10.77.0.$host/}")" "$fault"
    soon has 2 sql galeradb.service.consul "SHOW STATUS LIKE 'wsrep_cluster_size'"
    for _ in {1..10}; do insert; done
    # Its connection has no time limit, so it waits for a node that is cut off.
    [ -z "${REGROW_FULL:-}" ] || [ "$kind" = cut ] || icinga_writes
    if [ "$kind" = cut ]; then on "$host" ip link set eth0 up; else database "$host"; fi
    synced "$host"
    dns_becomes "$all" "$host returned"
done

touch finished
wait $client
sql galeradb.service.consul 'SET wsrep_sync_wait = 1; SELECT id FROM shop.orders' >stored
test -s acknowledged
for rows in acknowledged stored; do sort -o $rows $rows; done
is '' comm -23 acknowledged stored
echo "$(wc -l <acknowledged) rows acknowledged, $(grep -c ERROR refused || true) attempts refused"
