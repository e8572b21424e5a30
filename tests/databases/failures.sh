#!/bin/bash
# FAILURES random failures, most of them of the primary's machine. No acknowledged commit is lost, no two primaries acknowledge, and
# nobody intervenes. At the end, writers that turn synchronous commits off show that the judge finds losses.
# shellcheck source=tests/databases/writers.sh disable=SC2119
. "$REPOSITORY/tests/databases/writers.sh"
FAULTS=(power power power partition partition mute deaf pause pause full_disk full_disk all_off drain drain)
# An upgrade takes minutes, so it is not left to chance.
UPGRADE_EVERY=40

lasts() { sleep $((2 + RANDOM % 8)) && writes_again; }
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
