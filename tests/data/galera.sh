#!/bin/bash
# examples/galera on hosts 2 to 4 keeps every acknowledged row through a rolling update, the loss of a node, and the loss of all.
# shellcheck source=tests/network/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/network/lib.sh"
trap '[ $? = 0 ] || { regrow status; regrow logs icinga-galeradb --tail 40; regrow logs icinga --tail 20; } || true' EXIT

patiently() { soon "$@" >/dev/null || soon "$@" >/dev/null || soon "$@"; }
on_member() { mariadb --no-defaults -S "/srv/galera/galeradb-$1/socket" -Ne "$2"; }
sql() { timeout 20 mariadb --no-defaults -h "${database%:*}" -P "${database#*:}" -u icinga -N icinga -e "$1"; }
has_more_rows() { [ "$(wc -l <acknowledged)" -gt "$1" ]; }
writes_go_on() { soon has_more_rows $(($(wc -l <acknowledged) + 10)); }
icinga_writes() { patiently is 1 sql "SELECT UNIX_TIMESTAMP(last_check) > $EPOCHSECONDS FROM icinga_hoststatus"; }
founders() { regrow logs icinga-galeradb '"Starting the cluster"' --json | jq -r .instance | tac | xargs; }

is_whole() {
    sort acknowledged >expected
    for slot in 0 1 2; do
        patiently has Synced on_member $slot "SHOW STATUS LIKE 'wsrep_local_state_comment'"
        patiently has 3 on_member $slot "SHOW STATUS LIKE 'wsrep_cluster_size'"
        # Until this file is gone, a member that is killed takes its data for incomplete.
        patiently test ! -e "/srv/galera/galeradb-$slot/joining"
        on_member $slot 'SELECT id FROM icinga.orders' | sort >stored
        is '' comm -23 expected stored
    done
}

mount -t tmpfs -o mode=755 none /srv
# While /srv/slow exists, a copy stops before the tables. The files with the position have arrived by then.
cp /usr/bin/rsync /srv/rsync
install /dev/stdin slow-rsync <<'END'
#!/bin/bash
[[ ! -e /srv/slow || $* != */icinga* ]] || { touch /srv/galera/galeradb-1/copying && sleep 600; }
exec /srv/rsync "$@"
END
mount --bind slow-rsync /usr/bin/rsync
for host in 1 2 3 4; do own_node $host; done
soon has n4 regrow node ls
cp "$REPOSITORY"/examples/galera/* shop
sed -i 's/{spread: node}/{spread: node, nodes: [n2, n3, n4]}/' shop/regrow.yaml
echo '  client: {command: [sleep, "3600"], watch: [], environment: {DB: "${service.galeradb}"}, placement: {nodes: [n1]}}' >>shop/regrow.yaml
sed -n '/secret set icinga-db/,/^regrow deploy/p' "$REPOSITORY/examples/galera/README.md" | env -C shop timeout 240 bash -e
database=$(regrow shell icinga-client -- printenv DB)
MYSQL_PWD=$(regrow shell icinga-client -- printenv DB_PASSWORD)
export MYSQL_PWD

sql 'CREATE TABLE orders (id int PRIMARY KEY)'
has NO_ENGINE_SUBSTITUTION exits 1 sql 'CREATE TABLE unreplicated (id int) ENGINE = MyISAM'
touch acknowledged
for ((id = 1; id < 10000; id++)); do
    if sql "INSERT INTO orders VALUES ($id)" 2>/dev/null; then echo $id >>acknowledged; fi
    sleep 0.1
done &
icinga_writes
patiently is 2 sql 'SELECT SUM(is_connected) FROM icinga_endpointstatus'

echo '--- a rolling update'
echo 'max_connections = 99' >>shop/my.cnf
deploy
for slot in 0 1 2; do is 99 on_member $slot 'SELECT @@max_connections'; done
writes_go_on

echo '--- the node of the writing master is lost'
lost=$(node_of "$(sql 'SELECT endpoint_name FROM icinga_programstatus')")
power_off "$lost"
writes_go_on
icinga_writes
own_node "$lost"
is_whole
soon is icinga-galeradb-0 founders

echo '--- all nodes are lost, and the one with old data returns first'
# Such a file from an earlier day must not start a cluster.
touch /srv/galera/galeradb-{0,1}/start-alone
hosts=("$(node_of icinga-galeradb-0)" "$(node_of icinga-galeradb-1)" "$(node_of icinga-galeradb-2)")
power_off "${hosts[0]}"
writes_go_on
for host in "${hosts[1]}" "${hosts[2]}" 1; do
    if [ "$host" = 1 ]; then stop KILL n1; else power_off "$host"; fi
done
for host in 1 "${hosts[0]}" "${hosts[1]}"; do own_node "$host"; done
for slot in 0 1; do
    soon has 'member 2 is absent' regrow logs "icinga-galeradb-$slot" --tail 1
    exits 1 on_member $slot 'SELECT 1'
done
soon has 'Waiting at position [0-9]+: member 2 is absent' regrow status
touch /srv/galera/galeradb-0/start-alone
soon has 'start-alone: member 1 has the newest data' regrow logs icinga-galeradb-0 --tail 1
own_node "${hosts[2]}"
is_whole
soon has '^icinga-galeradb-0 icinga-galeradb-[12]$' founders
writes_go_on
icinga_writes

echo '--- the only donor is lost while a member has half a copy'
regrow group scale icinga-galeradb 2 --wait 2m
touch /srv/slow
on_member 0 SHUTDOWN
soon has 1 on_member 1 "SHOW STATUS LIKE 'wsrep_cluster_size'"
power_off "${hosts[0]}"
writes_go_on
rm -r /srv/galera/galeradb-0/tables
own_node "${hosts[0]}"
soon test -e /srv/galera/galeradb-1/copying
power_off "${hosts[1]}"
rm /srv/slow
patiently has 'member 1 is absent' regrow logs icinga-galeradb-0 --tail 1
own_node "${hosts[1]}"
regrow group scale icinga-galeradb 3
is_whole
soon has '^icinga-galeradb-0 icinga-galeradb-[12] icinga-galeradb-1$' founders

echo '--- two nodes stay off, and an operator starts the third alone'
for host in "${hosts[0]}" "${hosts[1]}"; do power_off "$host"; done
patiently has 'member 0 is absent' regrow logs icinga-galeradb-2 --tail 1
touch /srv/galera/galeradb-2/start-alone
writes_go_on
echo "$(wc -l <acknowledged) rows were acknowledged"
