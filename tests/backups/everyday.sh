#!/bin/bash
# On one node and without settings: a backup under writes, its verification, a copy in a folder, and a restore in place.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

own_disk 1
own_node 1
write_app shop
has 'backed up' deploy
has 'backups.*shop-web-0 +none yet' regrow status --app shop
has 'there is no such backup' exits 4 backup restore --yes

echo "--- a backup has all committed rows, and follows no link of the app"
upload logo.png first
inside "ln -s $PWD/master.key uploads/link; sqlite3 'uploads/a[1]*.db' 'pragma journal_mode = wal' 'create table t (a)'"
committed=$(sql 'select max(id) from orders')
has 'Backup [0-9a-f]{8} of shop-web-0 is made.*protects only against mistakes' backup now
good=$(newest)
soon has 'verified, manual' backup ls
lacks 'changed meanwhile' backup ls
has 'regrow_data_backup_last_verified_timestamp_seconds\{slot="shop-web-0"\} 1' curl -s --unix-socket n1/regrow.sock localhost/metrics
metric_names() { grep -o 'regrow_data_backup_[a-z_]*' "$@" | sort -u; }
is "$(metric_names "$REPOSITORY/docs/reference/backups.md")" metric_names <(curl -s --unix-socket n1/regrow.sock localhost/metrics)
backup restore --to copy
is "ok 1" eval "sqlite3 copy/shop-web-0/files/db.sqlite3 'pragma integrity_check' 'select max(id) >= $committed from orders' | xargs"
is "$PWD/master.key" readlink copy/shop-web-0/files/uploads/link
has 'exists already' exits 2 backup restore --to copy

echo "--- plain restic reads it with the recovery key, also after a rotation of the master key"
regrow secret new-key master.key
regrow secret rotate
key=$(regrow backup key 2>/dev/null)
RESTIC_PASSWORD=$key is first restic -r n1/data-backups/repositories/shop-web-0 dump --no-cache latest files/uploads/logo.png
RESTIC_PASSWORD=other exits 12 restic -r n1/data-backups/repositories/shop-web-0 snapshots --no-cache
is 'recovery 1024' jq -r '"\(.username) \(.N * .p)"' n1/data-backups/repositories/shop-web-0/keys/*
lacks -F "$key" cat n1.log
lacks -F "$key" regrow kv get --prefix /regrow/

echo "--- a restore shows its plan, and keeps what it replaces"
sql 'create table later (a)'
inside 'rm uploads/*; echo second >uploads/new.png'
backup now
has "less than half of .*uploads.*--backup ${good:0:8}" backup restore --dry-run
has 'add --yes' exits 2 backup restore --backup "${good:0:8}"
has 'uploads: 2 files.*The data is restored' backup restore --backup "${good:0:8}" --yes
is_healthy
is first inside 'cat uploads/logo.png; test ! -e uploads/new.png'
is 0 sql 'select count(*) from sqlite_schema where name = "later"'
upload after.png third
is second cat files1/shop/shared/uploads.replaced-*/new.png
has later sqlite3 files1/shop/shared/db.sqlite3.replaced-*Z .tables
soon lacks regrow-restore ls -A files1/shop/shared

echo "--- a copy gets the data, as its own user"
has 'no app or group `staging-shop`' exits 4 backup restore --as staging --yes
deploy --as staging --domain staging.test
pids=$(group_pids shop-web)
has 'staging-shop-web-0 gets the backup' backup restore --as staging --backup "$good" --yes
is_healthy staging-shop
is first regrow shell --app staging-shop web -- sh -c 'cat uploads/logo.png; echo other >uploads/logo.png; test -w db.sqlite3'
is first inside 'cat uploads/logo.png'
is "$pids" group_pids shop-web

echo "--- the backups outlive the app, also under its new name"
regrow app rename shop store
regrow app rm store --yes
has 'only backups are left' exits 3 regrow backup restore --app store --yes
regrow backup restore --app store --backup "$good" --to later/copy
is first cat later/copy/shop-web-0/files/uploads/logo.png
has 'no app or group `stor`' exits 4 regrow backup ls --app stor
