#!/bin/bash
# A PostgreSQL on three machines. Each machine has two writers: one uses the app's URL, and one talks to the PostgreSQL beside it, also
# while the machine is cut off. SEED repeats a run.
# shellcheck source=tests/databases/faults.sh disable=SC2119,SC2120
. "$REPOSITORY/tests/databases/faults.sh"
HOSTS=(2 3 4)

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
