#!/bin/bash
# `backup: {command}` runs before a backup. With `backup: stop`, the backup has the files of a stopped program, which starts again
# even if the agent is killed meanwhile.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

own_disk 1
own_node 1
# Its files fit together only after it has stopped.
cat >shop/run.sh <<'END'
trap 'while [ -e state/slow ]; do sleep 0.1; done; echo "clean $count" >state/mark; exit' TERM
echo running >state/mark
while count=$((count + 1)); do echo $count >state/count; sleep 0.01; done
END
with_backup() {
    echo "{app: shop, groups: {web: {command: [sh, run.sh], data: [state], drain: 0s, backup: $1}}}" >shop/regrow.yaml
    deploy
}
in_backup() {
    rm -rf copy
    backup restore --to copy >/dev/null
    cat "copy/shop-web-0/files/state/$1"
}

echo '--- a command'
with_backup '{command: [sh, -c, "test ! -e state/broken || { echo no lock >&2; exit 4; }; cp state/mark state/saved"]}'
backup now
is running in_backup saved
inside 'touch state/broken'
has '`backup.command` has failed: no lock' exits 1 backup now
is 1 jq '.backups | length' <(backup ls --json)

echo '--- a stop'
with_backup stop
lacks changed backup now
has '^clean [0-9]+$' in_backup mark
is 2 jq '.backups | length' <(backup ls --json)
is_healthy
soon is running inside 'cat state/mark'
has 'stops for a backup' all_events --object instance/shop-web-0

echo '--- the agent is killed during the stop'
inside 'touch state/slow'
before=$(newest)
start 1 now regrow backup --app shop now
soon regrow kv get /regrow/desired/backup-stop/shop-web-0
stop KILL n1
rm files1/shop/shared/state/slow
own_node 1
wait "$(<now.pid)"
[ "$(newest)" != "$before" ]
has '^clean [0-9]+$' in_backup mark
is_healthy
