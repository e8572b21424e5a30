#!/bin/bash
# A cluster fetches and installs the programs of a database once, although its leader changes and a second app needs them.
# shellcheck source=tests/databases/lib.sh
. "$REPOSITORY/tests/databases/lib.sh"

leader() { regrow kv get /regrow/leader | grep -oP 'n\K[234]'; }
fetched() { grep -oP '"GET \K\S+' "$TOP/mirror.log" | grep -v repodata; }
fetched_twice() { fetched | sort | uniq -d; }
installations() { cat "$TOP"/m?/var/lib/regrow/agent.log | grep -c ': installing PostgreSQL'; }
signal_agent() { inside "$2" "pkill -$1 -f '^(/usr/local/bin/)?regrow agent'"; } # SIGNAL HOST
lost_leases() { inside "$1" 'grep -c "lease in the store had expired" /var/lib/regrow/agent.log || true'; } # HOST

change_leader() {
    local former losses
    former=$(leader)
    losses=$(lost_leases "$former")
    signal_agent STOP "$former"
    soon has "^[^$former]$" leader
    signal_agent CONT "$former"
    soon is $((losses + 1)) lost_leases "$former"
}

start_mirror
rent 2 3 4
create_cluster 2 3 4
soon has healthy regrow status
server=$(basename "$CHANNEL"/linux-*/postgresql-18*)
touch "$server.held"
idle_app '{db: {engine: postgres, size: 1}}'

echo '--- the progress is shown while a file is missing'
regrow deploy &
deploy=$!
soon has /patroni fetched
soon has 'installing the programs of the database shop-db: [0-9]+ of [0-9]+ MiB fetched' exits '0|1' regrow status
lacks 'PORT' exits '0|1' regrow status
lacks 'has no database' regrow db ls

echo '--- the leader changes'
change_leader
rm "../$server.held"
wait $deploy
sql 'select 1'
is '' fetched_twice

echo '--- a second app'
mkdir ../blog
sed 's/app: shop/app: blog/' regrow.yaml >../blog/regrow.yaml
cd ../blog
regrow deploy
sql 'select 1'
is '' fetched_twice
is 1 installations
