#!/bin/bash
# A PostgreSQL is silent while all is well, and not `healthy` when it is not. Restores land where they say.
# shellcheck source=tests/databases/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/databases/lib.sh"

now() { date -u +%FT%T.%3NZ; }
admin() { regrow db shell --admin -- -qAtX -v ON_ERROR_STOP=1 "$@" 2>/dev/null </dev/null; }
rows() { as_app "select count(*) from $1" 2>/dev/null; } # TABLE
add_order() { as_app 'insert into orders default values; insert into lines ("order") values (currval($$orders_id_seq$$))'; }
health() { regrow status --json | jq -r .health; }
has_new_backup() { database '.restorable[-1] | .until == null and .from < now * 1000'; }
audit_lines() { inside 2 'cat /var/lib/regrow/audit*' | wc -l; }

start_mirror
rent 2
create_cluster 2
idle_app '{db: postgres}'

echo '--- a first deploy fails, and the next one is calm'
sed -i "s/sleep, infinity/'false'/" regrow.yaml
exits 1 regrow deploy
sed -i "s/'false'/sleep, infinity/" regrow.yaml
regrow deploy 2>&1 | tee ../deploy.out
lacks 'warning: shop-db' cat ../deploy.out
as_app 'create table orders (id serial primary key, total int generated always as (id * 2) stored);
    create table lines (id int generated always as identity primary key, "order" int references orders on delete cascade);
    insert into orders select from generate_series(1, 3); insert into lines ("order") values (1), (2)'
soon has_new_backup
soon is healthy health

echo '--- nothing is audited while all is well'
before=$(audit_lines)
sleep 25
is "$before" audit_lines

echo '--- deleted rows come back, later rows stay, and no id is used twice'
moment=$(now)
as_app 'delete from orders where id < 3'
add_order
has 'violates foreign key.*name each table.*keeps its data' exits 1 regrow db restore --at "$moment" --table lines --yes
has 'had no table `ordres`' exits 1 regrow db restore --at "$moment" --table ordres --yes
regrow db restore --at "$moment" --table lines --table orders --yes
add_order
is 5 rows orders
is 4 rows lines

echo '--- a row whose key was used again is not passed over in silence'
as_app "create table votes (id serial primary key, choice json); insert into votes (choice) values ('1'), ('2'), ('3')"
moment=$(now)
as_app "truncate votes restart identity; insert into votes (choice) values ('1'), ('9')"
output=$(regrow db restore --at "$moment" --table votes --yes 2>&1)
has 'rows that are back: 1' echo "$output"
has 'their key has other values now: 1' echo "$output"
is 1,9,3 sh -c 'regrow db shell -- -Atc "select choice from votes order by id" 2>/dev/null </dev/null | paste -sd,'

echo '--- a dropped table comes back with its constraints'
moment=$(now)
as_app 'drop table lines; insert into orders default values'
regrow db restore --at "$moment" --table lines --yes
add_order
is 5 rows lines
has 'violates foreign key' exits 1 as_app 'insert into lines ("order") values (9999)'

echo '--- and with the foreign keys that led to it'
as_app 'create table reviews ("order" int references orders)'
moment=$(now)
as_app 'drop table orders cascade; insert into reviews values (9999)'
output=$(regrow db restore --at "$moment" --table orders --yes 2>&1)
has 'lines: the foreign key lines_order_fkey is back' echo "$output"
has 'reviews_order_fkey is not back: .*violates.*alter table public.reviews add constraint' echo "$output"
has 'violates foreign key' exits 1 as_app 'insert into lines ("order") values (9999)'

echo '--- no trigger fires again, a partition comes back, and a renamed column is refused'
as_app 'create table events (id serial, note text, primary key (id)) partition by range (id);
    create table early partition of events for values from (0) to (10); create table late partition of events default;
    create table outbox (); create function send() returns trigger language plpgsql as $$begin insert into outbox default values; return null; end$$;
    create trigger send after insert on events for each row execute function send();
    insert into events (id) values (1), (11); select setval($$events_id_seq$$, 11)'
moment=$(now)
as_app 'delete from late; alter sequence events_id_seq restart with 500; alter table events rename note to memo'
has 'had the column note, and has memo now' exits 1 regrow db restore --at "$moment" --table events --yes
as_app 'alter table events rename memo to note'
regrow db restore --at "$moment" --table events --yes
is 2 rows outbox
has '50[01]' as_app 'select nextval($$events_id_seq$$)'
as_app 'drop table early'
regrow db restore --at "$moment" --table early --yes
is 2 rows events

echo '--- all connections are in use'
url=$(regrow shell web -- printenv DATABASE_URL 2>/dev/null </dev/null)
start 2 "$TOP/pool" "$PYTHON" -c 'import psycopg2, sys, time
pool = []
while True:
    try: pool.append(psycopg2.connect(sys.argv[1]))
    except psycopg2.Error: time.sleep(1)' "$url"
soon has 'degraded.*all its connections are in use' exits '0|1' regrow status
stop TERM "$TOP/pool"
soon is healthy health

echo '--- the last moment before DROP DATABASE'
moment=$(now)
sleep 1
admin -d postgres -c 'drop database app with (force)'
soon has "degraded.*the app's database was dropped" exits '0|1' regrow status
has 'had been dropped by then.*keeps its data' exits 1 regrow db restore --at "$(now)" --yes
regrow db restore --at "$moment" --yes
soon is 7 rows orders
soon has 'whole restore, at 20[^ ]*Z serves again' exits 3 regrow db undo </dev/null
soon is healthy health

echo '--- both ends of each span of `db ls` can be restored'
soon has_new_backup
for moment in $(regrow db ls | grep -oP 'restorable .*' | grep -oP '20[-\dT:.]+Z'); do
    regrow db export --at "$moment" -- --schema-only >/dev/null
done

echo '--- a single instance stays the primary while the store hangs'
inside 2 "pkill -STOP -f '^(/usr/local/bin/)?regrow agent'"
sleep 40
on 2 psql "$url" -c 'insert into orders default values'
inside 2 "pkill -CONT -f '^(/usr/local/bin/)?regrow agent'"
soon is healthy health
lacks 'demot' regrow logs db --since 5m --limit 10000

echo '--- indexes are rebuilt for another ICU'
as_app 'create table words (word text collate "en-x-icu" primary key, plain text unique)'
as_app "create table twice as select 'a' collate \"en-x-icu\" as word from generate_series(1, 2)"
exits 1 as_app 'create unique index concurrently on twice (word)'
files() { admin -c "select pg_relation_filenode('words_pkey'), pg_relation_filenode('words_plain_key')"; }
before=$(files)
admin -c "update pg_collation set collversion = '1.1' where collname = 'en-x-icu'"
regrow kv put "/databases/shop-db/control/collations/$(generation)" '"libicuuc.so.60"'
is_rebuilt() { [[ $(files) = *"|${before#*|}" && $(files) != "$before" ]]; }
soon is_rebuilt
soon lacks 'version mismatch' as_app "select from words order by word"
