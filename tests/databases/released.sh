#!/bin/bash
# A cluster of the release OLD with PostgreSQL 17, Valkey and an archive is upgraded under writes. Its database gets the new programs
# without a deploy and loses no row, and it can return to a moment before the upgrade.
# shellcheck source=tests/databases/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/databases/lib.sh"

use() { strip -o "$TOP/bin/regrow" "$1"; } # PROGRAM
cache() { regrow db shell cache -- "$@" 2>/dev/null </dev/null; }
programs() { # their versions in the primary's sandbox
    regrow db shell db --admin -- -c '\! cd /runtime/patroni/bin && ./patroni --version && ./pgbackrest version' </dev/null
}
has_written_since() { tail -qn 1 "$TOP"/app?.log | awk -v since="$1" '$4 > since {found = 1} END {exit !found}'; } # TIME
judge() { # OUTPUT…
    sql 'table commits' 2>/dev/null >"$TOP/stored"
    python3 "$REPOSITORY/tests/databases/judge.py" "$TOP/stored" "$@"
}

mv bin/regrow new-regrow
use "$OLD"
cp -as "$OLD_CHANNEL" channel
cp -asn "$CHANNEL/." channel || true
CHANNEL=$PWD/channel start_mirror
rent 2 3 4
create_cluster 2 3 4
idle_app '{db: postgres, cache: valkey}'
sed -i 's/web: {/web: {placement: {per_node: 1}, /' regrow.yaml
regrow deploy
sql 'create table commits (id uuid primary key)'
sql 'create table words (word text collate "en-x-icu" primary key); insert into words select md5(n::text) from generate_series(1, 999) n'
cache set greeting hello
URL=$(regrow shell web -- printenv DATABASE_URL 2>/dev/null </dev/null)
for host in 2 3 4; do URL=$URL start $host "$TOP/app$host" "$PYTHON" "$REPOSITORY/tests/databases/writer.py"; done
soon database '.oldest_backup and .oldest_backup < now * 1000'
soon has_written_since "$EPOCHREALTIME"
cat "$TOP"/app?.log >"$TOP/early"
moment=$(date -u +%FT%T.%3NZ)
has 'patroni 4\.1\.6.*pgBackRest 2\.55' programs
(cd .. && regrow backup now)

echo '--- the upgrade'
use "$TOP/new-regrow"
regrow node upgrade
within 15 has 'is deployed: update the programs of db' all_events
has 'patroni 5\..*pgBackRest 2\.6' programs
has 'db: postgres 17' regrow db ls
patiently is_whole
soon has_written_since "$EPOCHREALTIME"
for host in 2 3 4; do stop TERM "$TOP/app$host"; done
judge "$TOP"/app?.log
has 999 as_app 'set enable_seqscan = off; select count(*) from generate_series(1, 999) n where exists (select from words where word = md5(n::text))'
is hello cache get greeting
patiently is 0 database '.problems // {} | length'

echo '--- a moment before the upgrade'
regrow db restore db --at "$moment" --yes
judge "$TOP/early"
has ': [1-9][0-9]* lost' exits 1 judge "$TOP"/app?.log
regrow db undo db --yes
judge "$TOP"/app?.log

echo "--- Valkey's backup from before the upgrade"
cache del greeting
regrow backup restore --group cache --at "$(date -u +%FT%TZ)" --yes
soon is hello cache get greeting
