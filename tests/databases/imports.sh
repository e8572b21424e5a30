#!/bin/bash
# An import changes no answer, or is refused with the reason. The sources are a PostgreSQL 18 that is laid out as Heroku's, a Redis with
# its own certificate, and Valkey's export. The target is an older PostgreSQL.
# shellcheck source=tests/databases/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/databases/lib.sh"
export OLD=postgres://web:old-password@10.77.0.1/shop ADMIN=postgres://postgres:old-password@10.77.0.1/shop
ANSWERS="set app.tenant = 1; select (select string_agg(text, ',') from notes), (select count(*) from people where email = 'ADA@example.com'),
    (select string_agg(name, ',' order by name) from people), timestamptz '2027-01-01 23:30Z'::date"
# It is in this test's own network, but not a private address.
ON_INTERNET=203.0.113.7
EXPECTED='of one|1|ada,Bo,Émil,zed|2027-01-02'

foreign() { runuser -u postgres -- env PGHOST="$TOP/old" PGDATABASE=shop "$(command -v "$1")" "${@:2}"; } # PROGRAM ARGUMENT…
import_with() { # SQL: the dump of one schema, and these statements behind it
    cat ../public.sql - <<<"$1" >../longer.sql
    regrow db import ../longer.sql --old-role web --yes
}
answers() { as_app "$ANSWERS" 2>/dev/null; }
cache() { regrow db shell cache --admin -- "$@" 2>/dev/null </dev/null; }

install -d -o postgres old
foreign initdb --no-sync -D old/data --locale C.UTF-8 >/dev/null
echo 'host all all all trust' >>old/data/pg_hba.conf
foreign openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=old -keyout old/data/server.key -out old/data/server.crt 2>/dev/null
ip address add $ON_INTERNET/32 dev lo
foreign pg_ctl -D old/data -o "-h 10.77.0.1,$ON_INTERNET -c ssl=on -k $TOP/old" -l old/log start
foreign psql -d postgres -qc "create database shop template template0 locale_provider icu icu_locale 'en-US'"
foreign psql -q -v ON_ERROR_STOP=1 <<'END'
create role web login;
create schema heroku_ext;
create extension citext schema heroku_ext;
alter database shop set search_path = public, heroku_ext;
alter database shop set timezone = 'Europe/Berlin';
create table people (name text, email heroku_ext.citext);
insert into people values ('zed', null), ('Émil', null), ('Bo', null), ('ada', 'ada@example.com');
create table notes (tenant int, text text);
insert into notes values (1, 'of one'), (2, 'of two');
alter table notes enable row level security;
create policy tenants on notes to web using (tenant = current_setting('app.tenant')::int);
grant usage on schema heroku_ext to web;
grant all on people, notes to web;
END
is "$EXPECTED" psql "$OLD" -qAtXc "$ANSWERS"
foreign pg_dump --format custom >all.dump
foreign pg_dump --create --schema public >public.sql

start_mirror
rent 2
create_cluster 2
idle_app '{db: {engine: postgres, version: 17}, cache: valkey}'
regrow deploy

echo '--- row-level security needs the role that the app had'
has 'row-level security.*--old-role.*keeps its data' exits 1 regrow db import ../all.dump --yes
regrow db import ../all.dump --old-role web --yes
soon is "$EXPECTED" answers

echo '--- a newer server'
has 'row-level security' exits 1 regrow db import --from-env OLD --old-role web --yes
regrow db import --from-env ADMIN --old-role web --yes
soon is "$EXPECTED" answers

echo '--- a server on the internet must prove who it is'
inside 2 ip route add $ON_INTERNET via 10.77.0.1
export FAR="${ADMIN/10.77.0.1/$ON_INTERNET}?sslmode=require"
has 'certificate.*--insecure' exits 1 regrow db import --from-env FAR --old-role web --yes
regrow db import --from-env FAR --old-role web --insecure --yes
soon is "$EXPECTED" answers

echo '--- a dump of one schema'
regrow db import ../public.sql --old-role web --yes
soon is "$EXPECTED" answers

echo '--- functions through which the app would see other rows'
has 'function public.all_notes.* is exempt' exits 1 import_with \
    "create function public.all_notes() returns setof public.notes language sql security definer as 'table public.notes';"
has 'policy mine .* depends on the name of the role' exits 1 import_with \
    "create function public.me() returns name language sql as 'select current_user';
    create policy mine on public.notes using (text = public.me());"

echo '--- an error names its line'
has "psql:dump:$(($(wc -l <../public.sql) + 1)): ERROR.*nonsense" exits 1 import_with 'select nonsense;'
is "$EXPECTED" answers

echo '--- a schema with a file of data that is cut off'
foreign pg_dump --data-only | sed -n '1,/^zed/p' >../data.sql
foreign pg_dump --schema-only | cat - ../data.sql >../both.sql
has 'cut off' exits 1 regrow db import ../both.sql --old-role web --yes

echo '--- other encodings'
foreign psql -d postgres -qc 'create database latin template template0 encoding LATIN1 locale "C"' \
    -c 'create database bytes template template0 encoding SQL_ASCII locale "C"'
PGCLIENTENCODING=UTF8 foreign psql -d latin -qc 'create schema büro; alter database latin set search_path = büro' \
    -c "create table büro.staff as select 'Müller' as name"
foreign psql -d bytes -qc "create table staff as select E'M\\xfcller' as name"
foreign pg_dump -Fc latin >../latin.dump
has 'not in UTF-8' exits 1 regrow db import ../latin.dump --yes
LATIN=${ADMIN%/*}/latin regrow db import --from-env LATIN --yes
soon has Müller as_app 'table staff'
foreign pg_dump -Fc bytes >../bytes.dump
has 'invalid byte sequence.*keeps its data' exits 1 regrow db import ../bytes.dump --yes
foreign pg_dump -Fc --encoding LATIN1 bytes >../bytes.dump
regrow db import ../bytes.dump --yes
soon has Müller as_app 'table staff'

echo '--- unlogged tables keep their rows'
has 'logged from now on: public.carts, public.visitors' import_with \
    'create unlogged table public.visitors (id serial primary key); insert into public.visitors default values;
    create unlogged table public.carts (visitor int references public.visitors); insert into public.carts values (1);
    create unlogged table public.scratch ();'
soon has '1\|2\|u$' as_app "select count(*), nextval('visitors_id_seq'), (select relpersistence from pg_class where relname = 'scratch') from carts"

echo '--- a new unlogged table is no obstacle to the restore of another table'
soon database '.restorable[-1] | .until == null and .from < now * 1000'
as_app 'create unlogged table sessions (id serial); insert into sessions default values; create table public."Orders" as select 1 as id'
moment=$(date -u +%FT%T.%3NZ)
as_app 'delete from "Orders"'
has 'rows that are back: 1' regrow db restore --at "$moment" --table public.Orders --yes

echo '--- an upgrade, and an export'
has 'logged from now on: public.sessions' regrow db upgrade db --to 18 --yes
soon is "$EXPECTED" answers
soon has '^[^0-9]*1$' as_app 'table sessions'
regrow db export db >../own.dump
regrow db import ../own.dump --yes
soon is "$EXPECTED" answers

echo "--- a collation of the source's system"
sed 's/name text,/name text COLLATE pg_catalog."en_US.utf8",/' ../public.sql >../system.sql
has 'en_US.utf8.*x-icu' exits 1 regrow db import ../system.sql --old-role web --yes
foreign pg_ctl -D "$TOP/old/data" stop

echo '--- a Redis with its own certificate'
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=redis -keyout ../redis.key -out ../redis.pem 2>/dev/null
tls=(--tls-port 6380 --tls-cert-file ../redis.pem --tls-key-file ../redis.key --tls-auth-clients no)
hosted=(--rename-command PSYNC '' --rename-command SYNC '')
start 1 ../redis redis-server --bind 10.77.0.1 127.0.0.1 --save '' --requirepass old-password "${tls[@]}" "${hosted[@]}"
soon is OK redis-cli -a old-password --no-auth-warning set greeting hello
export REDIS=rediss://:old-password@10.77.0.1:6380
has 'add `--insecure`' exits 1 regrow db import --from-env REDIS --into cache
regrow db import --from-env REDIS --into cache --insecure
is hello cache get greeting

echo '--- a Redis that hides its settings too'
start 1 ../redis-hidden redis-server --bind 10.77.0.1 127.0.0.1 --port 6382 --save '' --requirepass old-password "${hosted[@]}" --rename-command CONFIG ''
soon is OK redis-cli -p 6382 -a old-password --no-auth-warning mset greeting hello farewell bye
cache flushall
HIDDEN=redis://:old-password@10.77.0.1:6382 regrow db import --from-env HIDDEN --into cache
is bye cache get farewell

echo "--- Valkey's own export"
cache expire greeting 9000
cache -n 3 set job waiting
regrow db export cache >../cache.rdb
cache flushall
has 'not an RDB file' exits 1 regrow db import ../public.sql --into cache
regrow db import ../cache.rdb --into cache
is hello cache get greeting
is waiting cache -n 3 get job
has '^8[0-9]{3}' cache ttl greeting

echo '--- a file of Redis 8'
start 1 ../redis-8 "$REDIS_8/bin/redis-server" --bind 127.0.0.1 --port 6381 --save ''
soon is 1 redis-cli -p 6381 hset user name Ada
redis-cli -p 6381 --rdb ../newer.rdb
cache flushall
regrow db import ../newer.rdb --into cache
is Ada cache hget user name

echo '--- PostGIS on request'
sed -i 's/version: 17/version: 18, extensions: [postgis, vector]/' regrow.yaml
regrow deploy
soon has '111319\.49' as_app "select st_x(st_transform(st_point(1, 0, 4326), 3857)), '[1,2]'::vector"
