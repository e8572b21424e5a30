#!/bin/bash
# What goes wrong with the archive of a PostgreSQL is reported and repaired: it hangs, a backup is damaged, its disk gets full,
# and it meets a damaged page.
# shellcheck source=tests/databases/faults.sh disable=SC2119
. "$REPOSITORY/tests/databases/faults.sh"
DATA=/var/lib/regrow-apps/shop/databases/shop-db
BACKUPS="$DATA-archive/repository/backup/generation-*"

full_backups() { inside 2 "ls -d $BACKUPS/*F | wc -l"; }
has_row() { has "$1" regrow db export --at "$2" -- --format plain; } # NAME TIME
now() { date -u +%FT%T.%3NZ; }

start_mirror
switch_on 2
create_cluster 2
echo "{cluster: prod, runtimes: {mirror: '$MIRROR/conda'}, backups: {verify_every: 1m}}" >regrow.yaml
regrow apply
idle_app '{db: postgres}'
regrow deploy
soon database .verified
as_app "create table customers (name text); insert into customers values ('Ada')"
early=$(now)

echo '--- the archive hangs'
inside 2 "pkill -STOP -f 'pgbackrest server'"
as_app "insert into customers values ('Bo')"
within 5 has 'write-ahead log wait for the archive' exits '0|1' regrow status
has 'wait for the archive' all_events
inside 2 'pkill -CONT -f pgbackrest'
within 3 is 0 database '.problems // {} | length'
has_row Bo "$(now)"

echo '--- a damaged backup is replaced'
inside 2 "for bundle in \$(ls -d $BACKUPS/*F)/bundle/*; do dd if=/dev/zero of=\$bundle bs=1K seek=1 count=64 conv=notrunc status=none; done"
within 3 has 'a test restore has failed' regrow logs db-archive
failed_at=$(date +%s%3N)
within 2 database ".verified > $failed_at"
is 2 full_backups
has_row Bo "$(now)"
has 'pgbackrest has failed' exits 1 regrow db export --at "$early"

echo '--- a nearly full disk costs the older backup'
# shellcheck disable=SC2016 # the machine expands it
inside 2 'fallocate -l $(($(df --output=avail -B1 /srv | tail -n 1) - 450 * 2**20)) /srv/filler'
within 2 is 1 full_backups
free_disk 2
has_row Bo "$(now)"

echo '--- a damaged page is reported, and a restore repairs it'
regrow db shell --admin -- -c checkpoint </dev/null
table=$(sql "select pg_relation_filepath('customers')" 2>/dev/null)
inside 2 "printf damaged | dd of=\$(echo $DATA/generation-*/$table) bs=1 seek=4000 conv=notrunc status=none"
# The archive makes a backup at each start.
regrow restart db-archive
within 2 has 'found damaged pages' regrow db ls
regrow db restore --latest --yes
has 'Ada Bo' as_app "select string_agg(name, ' ' order by name) from customers"
within 2 lacks 'damaged pages' regrow db ls
