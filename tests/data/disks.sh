#!/bin/bash
# A database with a disk of its own starts on nothing else, and that disk is monitored. Each start adds a line to its table.
# shellcheck source=tests/support/lib.sh disable=SC2016
. "$REPOSITORY/tests/support/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

apply() { # USER DATA
    cat >regrow.yaml <<END
cluster: shop
governor: {budget: {changes: 100}}
groups:
  db:
    command: [sh, -c, 'files=\$\$(ls -A db); echo "found \$\$files" >>db/table && exec sleep 600']
    user: $1
    data: [$2]
    backoff: {first: 300ms, max: 300ms}
    update: {rollback: false}
END
    regrow apply
}
starts() { grep -c ^found db/table; }
with_disk() { # FOLDER: the database stops, and is to start with this folder as its disk
    stop_group db
    umount db
    mount --bind "$1" db
    regrow group scale db 1
}

# The agent has mounts of its own, which must follow those of this script.
mount --make-rprivate /
mount --make-rshared /
mkdir disk blank db
mount --bind disk db
agent 1

# A failed first start leaves nothing in the way, and the program finds an empty folder.
apply no-such-user db
is_refused 'no user'
is '' listed
apply nobody db
soon is 'found ' cat db/table
is 'n1 db-0 used db' listed
cp -a disk snapshot

# The files follow the user. A link does not lead the change out of the data.
touch outside
chown nobody outside
ln -s "$PWD/outside" db/link
apply daemon db
soon is 2 starts
is 'daemon nobody' eval 'stat -c %U db/table outside | xargs'
rm db/link

stop_group db
umount db
apply daemon 'db, journal'
is_refused 'is not mounted'
is '' ls -A db
test ! -e journal
mount --bind disk db
soon is 3 starts
test -d journal
# After three refused starts, the version counts as failed until it has been healthy.
soon is healthy eval 'regrow status --json | jq -r .health'

with_disk blank
is_refused 'replaced by an empty one'
with_disk journal
is_refused 'has other data'
with_disk snapshot
is_refused 'outdated copy'
is 1 starts
has 'confirm with --yes' exits 3 regrow data accept db-0
chown -R daemon snapshot
regrow data accept db-0 --yes
soon is 2 starts
soon runs_on db-0 n1
has 'is running' exits 3 regrow data accept db-0 --yes
has 'has no data' exits 4 regrow data accept web-0 --yes
with_disk disk
is_refused 'outdated copy'

# Files that were restored without their marker need no confirmation.
mkdir small
mount -t tmpfs -o size=4m none small
cp -p snapshot/table small
with_disk small
soon is 3 starts

exits 1 dd if=/dev/zero of=db/ballast bs=1M count=5
soon has "the disk of $PWD/db is full" regrow node ls
has "the disk of $PWD/db is full" exits 1 regrow doctor
has 'db-0 +used +4(\.[0-9])? M' regrow data ls
rm db/ballast
soon lacks 'is full' regrow node ls
