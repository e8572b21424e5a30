#!/bin/bash
# An app with a SQLite database and uploads. It writes a row every 50 ms, and notes each one that is committed.
# shellcheck source=tests/workers/lib.sh
. "$REPOSITORY/tests/workers/lib.sh"

write_app() { # FOLDER [GROUP'S KEYS]
    mkdir -p "$1"
    cp "$REPOSITORY/tests/apps/server.pl" "$1"
    echo one >"$1/version"
    cat >"$1/run.sh" <<'END'
sqlite3 db.sqlite3 'pragma journal_mode = wal' 'create table if not exists orders (id integer primary key)'
while echo 'insert into orders default values;'; do sleep 0.05; done | sqlite3 -cmd '.timeout 9000' db.sqlite3 &
exec perl server.pl
END
    echo "app: $1
groups:
  web: {command: [sh, run.sh], check: /, domain: $1.test, drain: 0s, data: [db.sqlite3, uploads], ${2:-}}" >"$1/regrow.yaml"
}

own_disk() { # HOST [SIZE]: for its backups, so that this machine's free space does not matter
    mkdir -p "n$1/data-backups"
    mount -t tmpfs -o "size=${2:-400m}" none "n$1/data-backups"
}

cluster_spec() { # SECTIONS
    echo "{cluster: prod, $1}" >regrow.yaml
    regrow apply
}

backup() { regrow backup --app shop "$@"; }
inside() { regrow shell --app shop web -- sh -c "$1"; }
sql() { inside "sqlite3 -cmd '.timeout 9000' db.sqlite3 '$1'"; }
upload() { inside "echo $2 >uploads/$1"; }
newest() { backup ls --json | jq -er ".backups[-1].${1:-id}"; }
is_healthy() { soon has '1 of 1 healthy' regrow status --app "${1:-shop}"; }
