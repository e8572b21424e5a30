#!/bin/bash
# Patroni in an app's sandbox, on two control nodes and two workers, under a writer that knows one address. The primary is updated,
# is drained, loses its agent, and loses power. No acknowledged row is lost, and a new node gets the missing replica.
# shellcheck source=tests/network/lib.sh disable=SC2119
. "$REPOSITORY/tests/network/lib.sh"

start_node() { if [ "$1" -le 3 ]; then own_node "$1"; else worker "$1"; fi; }
patiently() { soon "$@" || soon "$@" || soon "$@"; }
instances() { regrow status --json | jq -er "[.groups[] | select(.name == \"shop-db\").instances[]] | $1"; }
primary_host() { instances '.[] | select(.role == "primary").node[1:]'; }
is_whole() { is 'primary replica replica' instances 'map(.role) | sort | join(" ")'; }
acknowledged() { regrow logs shop-writer --since 1h --limit 100000 --node n1 | grep -oP 'row \K[-0-9a-f]{36} [0-9.]+' | sort -k 2; }
has_written_since() { acknowledged | awk -v since="$1" '$2 > since {found++} END {exit found < 10}'; }
switchovers() { all_events | grep -c 'switchover succeeded'; }
checked_at=0
loses_nothing() {
    patiently has_written_since "$EPOCHREALTIME"
    acknowledged >rows
    # shellcheck disable=SC2016 # the instance expands it
    regrow shell --app shop writer -- sh -c 'psql -qAt "$DATABASE_URL" -c "table orders"' | sort >stored
    cut -d ' ' -f 1 rows | sort >expected
    is '' comm -23 expected stored
    awk -v since=$checked_at '$2 > since && last && $2 - last > most {most = $2 - last} {last = $2}
        END {printf "%d rows; the longest pause was %.1f s\n", NR, most}' rows
    checked_at=$EPOCHREALTIME
}

for host in 1 2 3 4; do start_node $host; done
echo '{cluster: prod, network: {private: true}}' >regrow.yaml
regrow apply --wait 1m
regrow token create patroni --role operator --prefix /patroni/ | regrow secret set store-token
openssl rand -hex 16 | regrow secret set db
cp "$REPOSITORY"/tests/roles/patroni/* n1/keys/ca.pem shop
ln -s "$PATRONI" shop/programs
deploy
soon is_whole
loses_nothing

echo '--- an update'
echo '# changed' >>shop/server.sh
deploy
soon is_whole
is 1 switchovers
loses_nothing

echo '--- a drain'
drained=$(primary_host)
regrow node drain "n$drained" --wait 2m
is 2 switchovers
loses_nothing
regrow node ready "n$drained"
patiently is_whole

echo "--- the primary's agent is killed"
host=$(primary_host)
stop KILL "n$host"
soon has lost instances '.[].state'
has 'the node of the primary shop-db-. has failed' regrow status
loses_nothing
start_node "$host"
soon is_whole
is "$host" primary_host

echo "--- the primary's node loses power"
sed -i 's/rebuild_lost_after: 2m/rebuild_lost_after: 5s/' shop/regrow.yaml
deploy
# Its kernel must close no connection.
on "$host" iptables -t raw -I OUTPUT -j DROP
power_off "$host"
loses_nothing
soon has 'no node is free of the data of group shop-db' regrow status
regrow status

echo '--- a new node'
start_node 5
patiently is_whole
has n5 places shop-db
loses_nothing
