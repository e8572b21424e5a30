#!/bin/bash
# A cluster of the release OLD with PostgreSQL 17, Valkey and an archive is upgraded under writes and requests. Its databases get the
# new programs without a deploy and lose no row, and PostgreSQL can return to a moment before the upgrade. Beside it run two apps of edition 1.
# shellcheck source=tests/databases/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/databases/lib.sh"
# shellcheck source=tests/released/apps_lib.sh
. "$REPOSITORY/tests/released/apps_lib.sh"
ENTRY=10.77.0.2

use() { strip -o "$TOP/bin/regrow" "$1"; } # PROGRAM
cache() { regrow db shell cache -- "$@" 2>/dev/null </dev/null; }
programs() { # their versions in the primary's sandbox
    regrow db shell db --admin -- -c '\! cd /runtime/patroni/bin && ./patroni --version && ./pgbackrest version' </dev/null
}
has_written_since() { tail -qn 1 "$TOP"/app?.log | awk -v since="$1" '$4 > since {found = 1} END {exit !found}'; } # TIME
pids() { # [PATTERN of the groups to leave out]
    regrow status --all --json |
        jq -ce --arg others "${1-^$}" '[.groups[] | select(.name | test($others) | not).instances[].pid] | select(length >= 6 and all)'
}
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
write_apps n4 /srv/blog
echo 'edition: 1' >>blog/regrow.yaml
commit_blog edition
sed -i "s|^{|{runtimes: {mirror: '$MIRROR/conda'}, groups: {door: {command: [busybox, httpd, -f, -p, '8080', -h, $TOP/site], port: 8080, placement: {nodes: [n2]}}}, |" regrow.yaml
regrow apply --wait 2m
regrow deploy -C site --domain site.localhost --edition 1
idle_app '{db: postgres, cache: valkey}'
sed -i 's/web: .*/web: {command: [busybox, httpd, -f, -p, "${PORT}"], placement: {per_node: 1}, domain: shop.localhost}/' regrow.yaml
echo one >index.html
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
printf '10.77.0.2 site.localhost\n10.77.0.3 blog.localhost\n10.77.0.4 shop.localhost\n' >"$TOP/hosts"
mount --bind "$TOP/hosts" /etc/hosts
all_pids=$(pids) other_pids=$(pids 'shop-(db|cache)')
regrow deploy pause shop
cd "$TOP"
for app in site blog shop; do start_load 1 $app "https://$app.localhost"; done
start_load 1 door http://10.77.0.2:8080
cd shop
use "$TOP/new-regrow"
has 'group/door: after the next `apply`, only nodes' regrow node upgrade --dry-run
regrow node upgrade
soon is 16 regrow kv get /regrow/format
is "$all_pids" pids
regrow deploy resume shop
within 15 has 'is deployed: update the programs of db' all_events
within 15 has 'is deployed: update the programs of cache' all_events
has 'patroni 5\..*pgBackRest 2\.6' programs
has 'db: postgres 17' regrow db ls
patiently is_whole
soon has_written_since "$EPOCHREALTIME"
for host in 2 3 4; do stop TERM "$TOP/app$host"; done
judge "$TOP"/app?.log
has 999 as_app 'set enable_seqscan = off; select count(*) from generate_series(1, 999) n where exists (select from words where word = md5(n::text))'
is hello cache get greeting
patiently is 0 database '.problems // {} | length'
is "$other_pids" pids 'shop-(db|cache)'

echo "--- an open port stays open until the spec decides"
cd "$TOP"
has 'port 8080 of group/door.*`public: true`' exits 3 regrow apply
sed -i 's/port: 8080/&, public: true, user: root/' regrow.yaml
regrow apply --wait 1m
is "$other_pids" pids 'shop-(db|cache)'
for load in site blog shop door; do end_load $load; done

echo '--- each app takes a release and a rollback with its data'
for app in site shop; do
    echo two >$app/index.html
    regrow deploy -C $app
    is two page $app
    regrow rollback --app $app
    is one page $app
done
posts=$(page blog)
sed -i /edition/d blog/regrow.yaml
touch blog/new
commit_blog second
regrow deploy sync blog --wait 2m
regrow rollback --app blog
is "$posts post post" page blog
cd shop
judge "$TOP"/app?.log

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
