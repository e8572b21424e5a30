#!/bin/bash
# The agent is killed while restic runs, and in each phase of a restore. Nothing that it started is left, and the work is finished.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

own_disk 1
own_node 1
# The app ignores this signal, so that it takes a while to stop.
write_app shop 'stop: {signal: WINCH, grace: 8s}'
deploy
upload logo.png first
inside 'ln -s logo.png uploads/link'
# With a key file of its own, restic runs for long enough to be caught.
RESTIC_PASSWORD=$(regrow backup key) restic -r n1/data-backups/repositories/shop-web-0 init
mkdir n1/data-backups/repositories/shop-web-0/tmp
phase() { backup ls --json | jq -er .restores.shop.phase; }
pause_restic() { # ITS COMMAND
    local pid
    for pid in $(pids 1 restic); do
        if grep -sqzx "$1" "/proc/$pid/cmdline" && kill -STOP "$pid"; then return; fi
    done
    return 1
}
catch_restic() { # ITS COMMAND
    local end=$((SECONDS + 60))
    until pause_restic "$1"; do [ $SECONDS -lt $end ]; done
}
kill_during_restic() { # ITS COMMAND
    catch_restic "$1"
    stop KILL n1
    soon is 0 count 1 restic
    own_node 1
}

echo "--- during a backup, and during its verification"
start 1 now regrow backup --app shop now
catch_restic backup
# Where restic reads, the kernel follows no link of the app.
is first cat "/proc/$(pids 1 restic)/cwd/files/uploads/logo.png"
has 'Too many levels of symbolic links' exits 1 cat "/proc/$(pids 1 restic)/cwd/files/uploads/link"
kill_during_restic backup
kill_during_restic restore
wait "$(<now.pid)"
soon has verified, backup ls
soon is '' find n1/data-backups/scratch -mindepth 1
soon exits 1 test -e n1/data-backups/abandoned

echo "--- while the backup is unpacked, and while the instance stops"
upload logo.png second
start 1 restore regrow backup --app shop restore --yes
kill_during_restic restore
soon is stopping phase
stop KILL n1

echo "--- with the database replaced, and the uploads not yet"
suffix=$(<files1/shop/shared/.regrow-restore-uploads/fetched)
mkdir "files1/shop/shared/uploads$suffix"
own_node 1
soon has 'is running: cannot replace .*uploads' backup ls
has 'is being restored' regrow status --app shop
is 0 count 1 perl
stop KILL n1
rmdir "files1/shop/shared/uploads$suffix"
own_node 1
wait "$(<restore.pid)"
is_healthy
is first inside 'cat uploads/logo.png'
is ok sql 'pragma integrity_check'
is second cat "files1/shop/shared/uploads$suffix/logo.png"
is ok sqlite3 "files1/shop/shared/db.sqlite3$suffix" 'pragma integrity_check'
