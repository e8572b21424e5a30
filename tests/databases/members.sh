#!/bin/bash
# Trouble with single members that neither Patroni nor Sentinel handles by itself.
# shellcheck source=tests/databases/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/databases/lib.sh"
DATA=/var/lib/regrow-apps/shop/databases
PATRONI=^/runtime/patroni/bin/python
# The cache has the first four ports.
PATRONI_PORT=15437

cache() { regrow db shell cache -- "$@" 2>/dev/null </dev/null; }
crash_valkey() { # HOST COMMAND: it damages the file $log
    inside "$1" "log=\$(ls $DATA/shop-cache/appendonlydir/*.incr.aof); pkill -STOP valkey-server; $2; pkill -KILL valkey-server"
}
copiers() { regrow db shell --admin -- -At -c "select sync_state from pg_stat_replication where application_name = 'pg_basebackup' and state = 'streaming'" 2>/dev/null </dev/null; }
# The copy of the files waits, while the stream of the log beside it goes on. Patroni repeats a copy that began before the promotion.
hold_copies() { # HOST
    # shellcheck disable=SC2016 # the machine expands it
    local loop='while [ -e /run/hold ]; do [ $(pgrep -c pg_basebackup) != 2 ] || pkill -STOP -o pg_basebackup; sleep 0.01; done'
    inside "$1" "touch /run/hold && setsid -f flock /run/hold sh -c '$loop' </dev/null &>/dev/null"
}
release_copies() { inside "$1" 'exec 3</run/hold && rm /run/hold && flock 3 && pkill -CONT pg_basebackup'; } # HOST
ask_patroni() { on "$1" curl -fs "http://$(on "$1" ss -Hltn "sport = $PATRONI_PORT" | awk '{print $4}')/$2"; } # HOST PATH
is_voter() { ask_patroni "$1" quorum; }
position() { ask_patroni "$1" patroni | jq .xlog.received_location; }
in_replica() { # HOST SQL: as the superuser, by the server's socket
    local socket='/proc/$(pgrep -of "^postgres: .*startup")/root/run/postgresql'
    inside "$1" "psql -qAtX -h $socket -p 15436 -U regrow postgres" <<<"$2"
}
# Patroni writes that key a moment after it has let the first replica confirm commits.
remove_voters() { # PRIMARY_HOST: its Patroni is stopped before that
    local key primary
    patiently has 'ANY 1 \(.*,.*\)' sql 'show synchronous_standby_names'
    key=/databases/shop-db/patroni/$(generation)/sync
    primary=$(members '.[] | select(.role == "primary").id')
    inside "$1" "pkill -STOP -f '$PATRONI'"
    regrow kv put "$key" "{\"leader\": \"$primary\", \"quorum\": 0, \"sync_standby\": null}"
}

start_mirror
rent 2 3 4
create_cluster 2 3 4
idle_app '{db: postgres, cache: valkey}'
sed -i 's/web: {/web: {placement: {per_node: 1}, /' regrow.yaml
regrow deploy
sql 'create table notes (text text)'

echo "--- Valkey's primary returns at once with a file that is too short"
cache eval "for key = 1, 1000 do redis.call('set', key, key) end" 0
soon is 0 database '.lag_bytes | add' cache
host=$(primary_host cache)
# shellcheck disable=SC2016 # the machine expands it
crash_valkey "$host" 'truncate -s 100 $log'
patiently has "^[^$host]$" primary_host cache
patiently is_whole cache
is 1000 cache dbsize

echo "--- a replica's file ends with zeros"
cache set last 1
# shellcheck disable=SC2016 # the machine expands it
crash_valkey "$host" 'head -c 4096 /dev/zero >>$log'
patiently inside "$host" test -d $DATA/shop-cache/appendonlydir.damaged
patiently is_whole cache

echo '--- the primary is drained together with the archive, and each moment stays restorable'
host=$(members '.[0].node[1:]' db-archive)
[ "$(primary_host)" = "$host" ] || regrow db switchover --to "$(members ".[] | select(.node == \"n$host\").id")"
soon is_whole
soon database '.newest_backup'
sql "insert into notes values ('first')"
segment=$(regrow db shell --admin -- -Atc 'select pg_walfile_name(pg_switch_wal())' </dev/null)
sql "insert into notes values ('before')"
regrow node drain "n$host" --wait 3m
soon sql "insert into notes values ('during')"
moment=$(date -u +%FT%T.%3NZ)
regrow node ready "n$host"
patiently is_whole
soon is '' inside "$host" "find $DATA/shop-db -name '*.ready'"
soon has 'before.during' regrow db export --at "$moment" -- --format plain

echo '--- two members have another version of a segment of the ended timeline than the archive'
for other in "$host" "$(primary_host)"; do
    inside "$other" "cd $DATA/shop-db/generation-*/pg_wal && printf other | dd of=$segment bs=1 seek=16777000 conv=notrunc status=none &&
        cd archive_status && rm -f $segment.done && touch new && chown --reference=. new && mv new $segment.ready"
done
sql "insert into notes values ('behind')"
soon has behind regrow db export --at "$(date -u +%FT%T.%3NZ)" -- --format plain
soon is '' inside "$host" "find $DATA/shop-db -name '*.ready'"
has "the timeline of $segment has ended" regrow logs db --since 5m --limit 10000

echo '--- a former primary rewinds from a primary whose machine then hangs'
host=$(primary_host)
inside "$host" "setsid -f timeout 180 sh -c 'until pkill -STOP -f \"[p]g_rewind -D\"; do sleep 0.01; done' </dev/null &>/dev/null"
unplug "$host"
patiently has "^[^$host]$" primary_host
source=$(primary_host)
soon is_voter $((2 + 3 + 4 - host - source))
plug "$host"
patiently inside "$host" 'pgrep --runstates T pg_rewind'
signal_all STOP "$source"
inside "$host" 'pkill -CONT pg_rewind'
patiently timeout 20 regrow db shell -- -c "insert into notes values ('rewound')" </dev/null
signal_all CONT "$source"
patiently has 'so pg_rewind from it was killed' regrow logs db --since 10m --limit 10000
within 8 is_whole

echo '--- a restarted replica has no vote until it has replayed its own log'
host=$(members 'map(select(.role == "replica"))[0].node[1:]')
soon in_replica "$host" 'select pg_wal_replay_pause()'
sql 'create table bulk (text text primary key); insert into bulk select md5(n::text) from generate_series(1, 500000) n'
soon is t in_replica "$host" "select pg_last_wal_receive_lsn() >= '$(sql 'select pg_current_wal_flush_lsn()' 2>/dev/null)'"
inside "$host" "pkill -KILL -f '^(/runtime/postgres-.*/postgres|postgres: )'"
patiently in_replica "$host" 'select pg_wal_replay_pause()'
soon is 0 position "$host"
in_replica "$host" 'select pg_wal_replay_resume()'
soon has '^[1-9]' position "$host"
sql 'drop table bulk'
patiently is_whole

echo "--- the superuser's password is changed by hand"
regrow db shell --admin -- -c "alter role current_user password 'mine'" </dev/null
soon regrow db shell --admin -- -c 'select 1'

echo '--- the primary hangs'
host=$(primary_host)
inside "$host" "kill -STOP \$(head -n 1 $DATA/shop-db/generation-*/postmaster.pid)"
patiently sql "insert into notes values ('after')"
has 'so it was killed' regrow logs db --since 5m --limit 10000
patiently is_whole

echo '--- a member that still copies the data confirms no commit'
host=$(primary_host)
regrow db restore --empty --yes &
restore=$!
for other in 2 3 4; do [ $other = "$host" ] || hold_copies $other; done
for other in 2 3 4; do [ $other = "$host" ] || patiently inside $other 'pgrep --runstates T pg_basebackup'; done
soon has async copiers
# They would notice within a minute that the primary has lost power.
for other in 2 3 4; do [ $other = "$host" ] || soon inside $other "ss -Htnop | grep -E 'pg_basebackup.*keepalive,[0-9.]*(sec|ms)'"; done
exits 124 timeout 8 regrow db shell -- -c 'create table lonely ()' </dev/null
for other in 2 3 4; do [ $other = "$host" ] || release_copies $other; done
wait $restore

echo '--- the primary is lost after a replica has confirmed a commit, and before Patroni counts it for the quorum'
soon is_whole
sql "create table notes as select 'kept' as text"
has 'is the primary, or is starting' exits 1 regrow db promote --yes
host=$(primary_host)
remove_voters "$host"
sql 'update notes set text = upper(text)'
unplug "$host"
patiently has KEPT sql 'update notes set text = text returning text'
has 'so a failover needs all replicas' exits '0|5' regrow logs db --since 5m --limit 10000
plug "$host"
inside "$host" "pkill -CONT -f '$PATRONI' || true"
within 8 is_whole

echo '--- the same while a replica does not respond'
host=$(primary_host)
silent=$(members 'map(select(.role == "replica"))[0].node[1:]')
remove_voters "$host"
inside "$silent" "pkill -STOP -f '$PATRONI'"
unplug "$host"
kill -KILL "$(<"../m$host.pid")"
patiently has 'not the healthiest node' exits 5 regrow logs db --since 10s
soon has 'read .regrow db promote --help' regrow db ls
has 'add --yes' exits 3 regrow db promote </dev/null
regrow db promote --yes
inside "$silent" "pkill -CONT -f '$PATRONI' || true"
soon has KEPT sql 'update notes set text = text returning text'
soon has '`regrow db promote` at .* may have lost acknowledged commits' all_events
