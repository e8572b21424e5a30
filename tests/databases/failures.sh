#!/bin/bash
# FAILURES random failures, most of them of the primary's machine. Each machine has two writers: one uses the app's URL, and one talks
# to the PostgreSQL beside it, also while the machine is cut off. No acknowledged commit is lost, no two primaries acknowledge, and
# nobody intervenes. At the end, writers that turn synchronous commits off show that the judge finds losses. SEED repeats a run.
# shellcheck source=tests/databases/faults.sh disable=SC2119
. "$REPOSITORY/tests/databases/faults.sh"
HOSTS=(2 3 4)
FAULTS=(power power power partition partition mute deaf pause pause full_disk full_disk all_off drain drain)
# An upgrade takes minutes, so it is not left to chance.
UPGRADE_EVERY=40

start_writers() { # VARIABLE=VALUE…
    local host address
    URL=$(regrow shell web -- printenv DATABASE_URL 2>/dev/null </dev/null)
    export URL
    for host in "${HOSTS[@]}"; do
        address=$(on "$host" ss -Hltn 'sport = 15432' | grep -oP '[\d.]+(?=:15432)')
        start "$host" "$TOP/app$host" env "$@" "$PYTHON" "$REPOSITORY/tests/databases/writer.py"
        start "$host" "$TOP/direct$host" env "$@" "$PYTHON" "$REPOSITORY/tests/databases/writer.py" "$address" 15432
    done
}

has_written_since() { # TIME: with the app's URL
    tail -qn 1 "$TOP"/app?.log | awk -v since="$1" '$4 > since {found = 1} END {exit !found}'
}
writes_again() { patiently has_written_since "$EPOCHREALTIME"; }
lasts() { sleep $((2 + RANDOM % 8)) && writes_again; }

judge() {
    cat "$TOP"/{app,direct}?.log >"$TOP/acknowledged"
    sql 'table commits' 2>/dev/null >"$TOP/stored"
    python3 "$REPOSITORY/tests/databases/judge.py" "$TOP/stored" "$TOP/acknowledged"
}

# A machine that returns has its earlier health for some seconds, so the primary is asked too.
has_both_replicas() {
    local streaming="select count(*) from pg_stat_replication where state = 'streaming' and application_name like 'shop-db-%'"
    is_whole && [ "$(regrow db shell --admin -- -Atc "$streaming" 2>/dev/null </dev/null)" = 2 ]
}

recovers() {
    writes_again
    within 8 has_both_replicas
    patiently lacks 'store member|failed for' regrow status
}

power() { cut_power "$1" && lasts && switch_on "$1"; }
partition() { drop_sent "$1" && drop_received "$1" && lasts && plug "$1"; }
mute() { drop_sent "$1" && lasts && plug "$1"; }
deaf() { drop_received "$1" && lasts && plug "$1"; }
pause() { signal_all STOP "$1" && lasts && signal_all CONT "$1"; }
# The files of a table have room for some more commits, so they do not show that a full primary has handed over.
full_disk() { fill_disk "$1" && patiently has "^[^$1]$" primary_host && lasts && free_disk "$1"; }
all_off() { cut_power "${HOSTS[@]}" && for host in "${HOSTS[@]}"; do switch_on "$host"; done; }
drain() { regrow node drain "n$1" --wait 3m && lasts && regrow node ready "n$1"; }
upgrade() { regrow db upgrade; }

RANDOM=${SEED:=$SRANDOM}
echo "SEED=$SEED"
start_mirror
for host in "${HOSTS[@]}"; do switch_on "$host"; done
create_cluster "${HOSTS[@]}"
idle_app '{db: postgres}'
sed -i 's/web: {/web: {placement: {per_node: 1}, /' regrow.yaml
regrow deploy
sql 'create table commits (id uuid primary key)'
start_writers
recovers

for ((number = 1; number <= FAILURES; number++)); do
    fault=${FAULTS[RANDOM % ${#FAULTS[@]}]}
    ((number % UPGRADE_EVERY != 0)) || fault=upgrade
    primary=$(soon primary_host && primary_host)
    host=$((RANDOM % 2 ? primary : HOSTS[RANDOM % 3]))
    echo "--- $number: $fault of n$host; the primary is on n$primary"
    $fault "$host"
    recovers
    soon judge
done
judge

echo '--- without synchronous commits'
for writer in {app,direct}{2,3,4}; do stop TERM "$TOP/$writer"; done
start_writers PGOPTIONS='-c synchronous_commit=local'
recovers
host=$(primary_host)
drop_sent "$host"
drop_received "$host"
patiently has "^[^$host]$" primary_host
plug "$host"
recovers
has ': [1-9][0-9]* lost' exits 1 judge
