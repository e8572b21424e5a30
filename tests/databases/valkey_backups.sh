#!/bin/bash
# BACKUPS backups of a Valkey that rewrites its log all the time. Each one loads, and has one moment with all earlier writes.
# shellcheck source=tests/databases/lib.sh disable=SC2119
. "$REPOSITORY/tests/databases/lib.sh"
COUNT="redis.call('incr', 'first'); redis.call('set', KEYS[1], string.rep('x', 2000)); redis.call('incr', 'second')"

cache() { regrow db shell --admin -- "$@" 2>/dev/null </dev/null; }
in_copy() { valkey-cli -s "$TOP/copy.sock" "$@"; }

check_newest() { # COUNT: the writes before the backup began
    rm -rf copy
    regrow backup restore --group cache --to copy >/dev/null
    start 1 "$TOP/copy" valkey-server --port 0 --unixsocket "$TOP/copy.sock" --save '' --appendonly yes --aof-load-truncated no \
        --dir "$(dirname "$(find "$PWD/copy" -name appendonlydir)")"
    soon has '^[0-9]+$' in_copy get first
    is "$(in_copy get first)" in_copy get second
    (($(in_copy get first) >= $1))
    stop KILL "$TOP/copy"
}

start_mirror
rent 2
create_cluster 2
idle_app '{cache: valkey}'
regrow deploy
cache config set auto-aof-rewrite-min-size 1mb auto-aof-rewrite-percentage 50
url=$(regrow shell web -- printenv REDIS_URL 2>/dev/null </dev/null)
start 2 "$TOP/writer" valkey-benchmark -u "redis://default${url#redis://}" -q -l -c 4 -r 5000 eval "$COUNT" 1 key:__rand_int__
soon has '[0-9]{4}' cache get first

for ((number = 1; number <= BACKUPS; number++)); do
    before=$(cache get first)
    regrow backup now --group cache
    check_newest "$before"
done
(($(cache get first) > before))
rewrites=$(cache info persistence | grep -oP 'aof_rewrites:\K\d+')
echo "$BACKUPS backups are right, with $(cache get first) writes and $rewrites rewrites"
((rewrites > BACKUPS))

echo '--- a test restore loads it'
regrow backup verify --group cache
has verified regrow backup ls --group cache
stop TERM "$TOP/writer"
regrow backup restore --group cache --yes
soon has '^[1-9]' cache get first
is "$(cache get second)" cache get first
