#!/bin/bash
# A replicated PostgreSQL gets other data: by a restore, by imports and by an upgrade. Whatever fails leaves the old data serving.
# shellcheck source=tests/databases/lib.sh disable=SC2119
. "$REPOSITORY/tests/databases/lib.sh"

names() { as_app "select string_agg(name, ' ' order by name) from customers" 2>/dev/null; }
serves() { # NAMES VERSION: the app reads and writes
    soon is "$1" names
    soon as_app 'update customers set name = name'
    has "$2\.[0-9]+" as_app 'show server_version'
}
start_upgrade() { # returns in the middle of it
    rm -f ../upgrade.out
    regrow db upgrade --to 17 --yes >../upgrade.out 2>&1 &
    upgrade=$!
    patiently grep -q Converting ../upgrade.out
}
foreign() { runuser -u postgres -- env PGHOST="$PWD/old" "$(echo /usr/lib/postgresql/*/bin)/$1" "${@:2}"; } # PROGRAM ARGUMENT…

# Another server, whose roles own its tables.
install -d -o postgres old
foreign initdb --no-sync -D old/data >/dev/null
foreign pg_ctl -D old/data -o "-h '' -k $PWD/old" -l old/log start
foreign psql -q -v ON_ERROR_STOP=1 <<'END'
create role "Shop Owner";
create role reporter;
create extension citext;
create schema sales authorization "Shop Owner";
create table customers (id serial primary key, name citext);
create table sales.orders (customer integer references customers);
alter table customers owner to "Shop Owner";
grant select on customers to reporter;
create policy reports on sales.orders to reporter using (true);
insert into customers (name) values ('Edda'), ('Finn');
create role provider superuser;
create function refuse() returns event_trigger language plpgsql as 'begin raise ''not here''; end';
create event trigger guard on ddl_command_start when tag in ('CREATE VIEW') execute function refuse();
alter event trigger guard owner to provider;
END
foreign pg_dump --format custom >foreign.dump
foreign psql -qc "insert into customers (name) values ('Gus')"
foreign pg_dump --clean | gzip >foreign.sql.gz
foreign pg_ctl -D old/data stop

start_mirror
rent 2 3 4
create_cluster 2 3 4
idle_app '{db: {engine: postgres, version: 16, extensions: [vector]}}'
regrow deploy
as_app "create table customers (name text, taste vector(2)); insert into customers values ('Ada', '[1,2]'), ('Bo', '[3,4]')"

echo '--- a dropped table comes back'
soon database '.oldest_backup and .oldest_backup < now * 1000'
before=$(date -u +%FT%T.%3NZ)
as_app 'drop table customers'
has 'nothing was changed: add --yes' exits 3 regrow db restore --at "$before"
has 'cannot restore that moment' exits 1 regrow db restore --at 2d --yes
regrow db restore --at "$before" --yes
serves 'Ada Bo' 16

echo '--- one table comes back, and later commits stay'
soon database '.newest_backup and .newest_backup < now * 1000 and .newest_backup > .oldest_backup'
dropped=$(date -u +%FT%T.%3NZ)
as_app 'drop table customers; create table later ()'
regrow db export --at "$dropped" -- --table customers --format plain >../customers.sql
regrow db shell -- --single-transaction -v ON_ERROR_STOP=1 -f - <../customers.sql
serves 'Ada Bo' 16
as_app 'drop table later'
has 'no matching tables' exits 1 regrow db export --at "$dropped" -- --table later
for host in 2 3 4; do soon is '' inside $host 'find /var/lib/regrow-apps/shop/databases -path "*/incoming/*"'; done

echo '--- broken dumps'
head -c 3000 ../foreign.dump >../short.dump
zcat ../foreign.sql.gz | sed '/^1\tEdda/q' >../short.sql
zcat ../foreign.sql.gz | sed 's/^CREATE SCHEMA/CREATE SCHEME/' >../wrong.sql
for dump in ../short.dump ../short.sql ../wrong.sql /dev/null; do
    has 'the database keeps its data' exits 1 regrow db import $dump --yes
done
serves 'Ada Bo' 16

echo '--- dumps with foreign owners'
regrow db import ../foreign.dump --yes
serves 'Edda Finn' 16
as_app 'alter table customers add email text; alter table sales.orders add total integer; create table sales.refunds ()'
has 'permission denied' exits 1 as_app "copy customers to program 'true'"
has 'left out: guard' regrow db import - --yes <../foreign.sql.gz
serves 'Edda Finn Gus' 16
as_app 'create view everybody as table customers'
has '^regrow$' sh -c "regrow db shell -- -At -c 'select rolname from pg_roles where rolsuper' 2>/dev/null"

echo '--- unknown versions'
has 'postgres 99 is not supported: use 15, 16, 17, 18' exits 2 regrow db upgrade --to 99 --yes
sed -i 's/version: 16/version: 99/' regrow.yaml
has 'postgres 99 is not supported' exits 2 regrow deploy
sed -i 's/version: 99/version: 17/' regrow.yaml
has 'regrow db upgrade' exits '1|2|3' regrow deploy
serves 'Edda Finn Gus' 16

echo '--- an upgrade waits for a replica, and is killed'
regrow db upgrade --install 17
soon is_whole
host=$(primary_host)
late=$(members 'map(select(.role == "replica"))[0].node[1:]')
soon inside "$late" "pkill -STOP -f '^postgres: .*walreceiver'"
patiently lacks 'ANY 1 \(.*,.*\)' sql 'show synchronous_standby_names'
(patiently grep -qs 'Waiting until shop-db-. has caught up' ../upgrade.out && inside "$late" "pkill -CONT -f '^postgres: .*walreceiver'") &
start_upgrade
has 'Waiting until.*Stopping the database' cat ../upgrade.out
inside "$host" "kill -KILL \$(pgrep -f '^/regrow database-manager upgrade')"
exits '1|137' wait "$upgrade"
serves 'Edda Finn Gus' 16
patiently is_whole

echo '--- an upgrade loses its machine'
host=$(primary_host)
start_upgrade
signal_all STOP "$host"
patiently has "^[^$host]$" primary_host
patiently as_app 'update customers set name = name'
signal_all CONT "$host"
exits 1 wait "$upgrade"
serves 'Edda Finn Gus' 16
patiently is_whole

echo '--- an upgrade, and the way back'
regrow db upgrade --to 17 --yes
serves 'Edda Finn Gus' 17
regrow deploy
as_app "insert into customers (name) values ('Hal')"
regrow db undo --yes
serves 'Edda Finn Gus' 16
regrow db undo --yes
serves 'Edda Finn Gus Hal' 17
regrow db prune --yes
for host in 2 3 4; do soon is 1 inside $host 'ls -d /var/lib/regrow-apps/shop/databases/shop-db/generation-* | wc -l'; done
has 'no earlier data' exits 1 regrow db undo --yes
regrow db export | regrow db import - --yes
serves 'Edda Finn Gus Hal' 17
