#!/bin/bash
# Opens the sealed keyring, creates the database the first time, and starts it.
set -euo pipefail
data=/srv/mysql
sealed=$data/keyring
private=/run/mysql-keyring

create_keyring() {
    [ ! -e $data/tables ] || { echo "the tables need their keyring: restore $sealed" >&2 && exit 1; }
    rm -rf $sealed.new
    install -d -o mysql -m 700 $sealed.new
    gocryptfs -q -init -plaintextnames -passfile "$KEYRING_PASSWORD" $sealed.new
    sync -f $data
    mv $sealed.new $sealed
}

open_keyring() {
    # MySQL never syncs its keyring. With this attribute, a new key is on the disk before MySQL encrypts anything with it.
    chattr -R +S $sealed
    mount --mkdir -t tmpfs -o mode=755 none $private
    mkdir $private/open
    gocryptfs -q -fg -allow_other -passfile "$KEYRING_PASSWORD" $sealed $private/open &
    until mountpoint -q $private/open; do
        kill -0 $! 2>/dev/null || { echo "cannot open $sealed: if keyring-password was set again, undo that with regrow secret restore" >&2 && exit 1; }
        sleep 0.1
    done
    # MySQL writes this file first. At its start it copies the file over the keyring, even if a power cut has left half of it.
    local backup=$private/open/keys.backup
    if [ -e $backup ] && ! jq empty $backup 2>/dev/null && jq empty $private/open/keys; then
        mv $backup $backup.incomplete
    fi
}

# MySQL reads the keyring's settings only from its own folders. This adds a file there for this instance alone.
add_file() { # FOLDER NAME TEXT
    mkdir "$private/$2"
    install -m 444 /dev/stdin "$private/$2/$2" <<<"$3"
    mount -t overlay -o "lowerdir=$private/$2:$1" none "$1"
}

create_tables() {
    rm -rf $data/tables.new
    "${server[@]}" --initialize-insecure --datadir=$data/tables.new
    sync -f $data
    mv $data/tables.new $data/tables
    sync $data
}

mysqld=$(realpath "$(command -v mysqld)")
# With its own option `user`, mysqld would create the keyring while it is still root.
server=(setpriv --reuid mysql --regid mysql --init-groups "$mysqld" --defaults-file="$PWD/my.cnf")
[[ $("$mysqld" --version) != *MariaDB* ]] || { echo "$mysqld is MariaDB: put MySQL first on the agent's PATH" >&2 && exit 1; }
plugins=$("$mysqld" --no-defaults --verbose --help | awk '$1 == "plugin-dir" {print $2}')
install -d -o mysql -m 700 $data
[ -d $sealed ] || create_keyring
open_keyring
add_file "${mysqld%/*}" mysqld.my '{"components": "file://component_keyring_file"}'
add_file "$plugins" component_keyring_file.cnf "{\"path\": \"$private/open/keys\", \"read_only\": false}"
[ -d $data/tables ] || create_tables
exec "${server[@]}" --bind-address="$ADDRESS" --port="$PORT"
