#!/bin/bash
# A stale lock, a full disk, flipped bytes, missing data, a missing target and a foreign repository: each is reported with
# what to do, and the last good backup can still be restored.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

own_disk 1 100m
mkdir nas
mount -t tmpfs -o size=100m none nas
own_node 1
write_app shop
deploy
upload logo.png first
backup now
soon has verified, backup ls
good=$(newest)
own=n1/data-backups/repositories/shop-web-0
RESTIC_PASSWORD=$(regrow backup key 2>/dev/null)
export RESTIC_PASSWORD
has_room_again() { [ "$(df --output=avail -m n1/data-backups | tail -n 1)" -ge 90 ]; }
has_good() {
    rm -rf copy
    backup restore --backup "$good" --to copy && is first cat copy/shop-web-0/files/uploads/logo.png
}

echo "--- a lock of a restic that runs, and then of one that was killed"
start 1 checker restic -r $own check --no-cache
until [ "$(find $own/locks -type f ! -name '*tmp*')" ]; do
    kill -0 "$(<checker.pid)" 2>/dev/null || start 1 checker restic -r $own check --no-cache
done
kill -STOP "$(<checker.pid)"
has 'locked by another restic' exits 1 backup now
has_good
stop KILL checker
backup now

echo "--- data that is larger than the disk"
inside 'head -c 120M /dev/urandom >uploads/video'
has 'there is no room.*make room' exits 1 backup now
has 'cannot back up its data' regrow status --app shop
soon has_room_again
has_good
inside 'rm uploads/video'

echo "--- flipped bytes in the newest backup"
touch before
inside 'head -c 2M /dev/urandom >uploads/photo'
backup now
damaged=$(newest)
pack=$(find $own/data -type f -newer before -size +1M)
printf 'flipped' | dd of="$pack" bs=1 seek=100000 conv=notrunc status=none
pids=$(group_pids shop-web)
has 'is damaged.*no data was changed' exits 1 backup restore --yes
is "$pids" group_pids shop-web
soon lacks regrow-restore ls -A files1/shop/shared
has 'has not arrived completely' exits 1 backup restore --to broken
[ ! -e broken ]
has 'is damaged.*new repository' exits 1 backup verify
has "${damaged:0:8}.*damaged" backup ls
has 'backup-failed.*cannot verify its backup' all_events
has_good
soon is shop-web-0.2 newest repository.name
backup verify
lacks cannot backup ls

echo "--- files that come and go, also with restic's words in their names"
start 1 churn regrow shell --app shop web -- sh -c \
    'mkdir uploads/queue; cd uploads/queue; while seq -f "wrong data returned %g" 300 | xargs -d "\n" touch; do rm -f ./*; done'
soon test -d files1/shop/shared/uploads/queue
has 'files changed while they were copied' backup now
stop TERM churn
is shop-web-0.2 newest repository.name

echo "--- missing data makes no backup"
count=$(backup ls --json | jq '.backups | length')
mv files1/shop/shared/uploads away
has 'uploads is missing' exits 1 backup now
mkdir files1/shop/shared/uploads
has 'uploads was replaced by an empty one: mount its disk' exits 1 backup now
rmdir files1/shop/shared/uploads
is "$count" eval "backup ls --json | jq '.backups | length'"
mv away files1/shop/shared/uploads

echo "--- a target that is not mounted, and one with the repository of another cluster"
cluster_spec "backups: {to: $PWD/nas/prod}"
has 'nas/prod does not exist; mount its disk' exits 1 backup now
RESTIC_PASSWORD=other restic -r nas/prod/shop-web-0 init
has 'has another key.*its own path' exits 1 backup now
mkdir nas/own
cluster_spec "backups: {to: $PWD/nas/own, every: 3s, verify_every: 6s, keep: {last: 1, hourly: 0, daily: 0, monthly: 0}}"

echo "--- the schedule makes, verifies and deletes backups by itself"
soon has "$PWD/nas/own +verified" backup ls
first=$(backup ls --json | jq -er '[.backups[] | select(.repository.place.offsite)][0].id')
soon exits 1 test -e "nas/own/shop-web-0/snapshots/$first"
soon lacks cannot backup ls

echo "--- a corrupt database"
cluster_spec "backups: {to: $PWD/nas/own}"
inside 'sqlite3 uploads/bad.db "create table t (a)" "insert into t values (1)"; printf XXXXXXXX | dd of=uploads/bad.db bs=1 seek=4096 conv=notrunc'
backup now
has 'SQLite database is corrupt.*files/uploads/bad.db' exits 1 backup verify
