#!/bin/sh
# Runs inside the container of a database server, with the variables of the official images.
#   ENGINE dump FOLDER                 writes a dump of the running server to standard output
#   ENGINE load FOLDER DUMP COMMAND…   starts COMMAND on the empty FOLDER, loads DUMP/dump.sql, and stops the server
# ENGINE is `postgres` or `mysql`, and FOLDER is its data directory. Passwords are never arguments.
set -eu
engine=$1
action=$2
folder=$3
shift 3

# Seconds that the image may take to create an empty database.
start_time_max=900
# The exit code after which the cause is in the server's log, on standard output.
server_failed=3

fail() {
    echo "$1" >&2
    exit "${2:-1}"
}

# Prints the first of these variables that is set. NAME_FILE names a file with the value.
setting() {
    for name; do
        eval "value=\${$name:-} file=\${${name}_FILE:-}"
        [ -z "$file" ] || value=$(cat "$file")
        [ -z "$value" ] || break
    done
    printf %s "$value"
}

# Source: PostgreSQL's pidfile.h. The images initialise with a server that has no address.
postgres_connect() {
    { read -r pid && read -r _ && read -r _ && read -r PGPORT && read -r socket && read -r address; } <"$folder/postmaster.pid" || return
    PGHOST=${socket:-127.0.0.1}
    PGUSER=$(setting POSTGRES_USER)
    PGUSER=${PGUSER:-postgres}
    PGPASSWORD=$(setting POSTGRES_PASSWORD PGPASSWORD)
    export PGHOST PGPORT PGUSER PGPASSWORD
}

postgres_sql() {
    psql --no-psqlrc --no-password --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 --set VERBOSITY=terse --dbname postgres "$@"
}

postgres_dump() {
    # A load would write to the folder behind such a link, which is in use.
    for link in "$folder/pg_wal" "$folder"/pg_tblspc/*; do
        [ ! -L "$link" ] || fail "it has a tablespace, or its WAL is in another folder"
    done
    postgres_connect
    pg_dumpall --no-password
}

postgres_is_ready() {
    postgres_connect && [ -n "$address" ] && postgres_sql --command 'select 1'
}

# The dump creates all roles and databases, also those that the image has just created.
postgres_load() {
    printf '%s\n' "select format('drop database %I', datname) from pg_database
        where datname not in ('postgres', 'template0', 'template1') \\gexec" | postgres_sql
    own_role=$(postgres_sql --command "select format('CREATE ROLE %I;', current_user)")
    {
        while IFS= read -r line && [ "$line" != "$own_role" ] && [ "$line" != '-- Databases' ]; do
            printf '%s\n' "$line"
        done
        cat || echo 'the rest of the dump is unreadable;'
    } | postgres_sql >/dev/null
}

postgres_stop() {
    kill -INT "$pid"
}

mysql_sql() {
    "$client" --user="$user" --batch --skip-column-names "$@"
}

# Root's password is often random, and then only the app's user can log in.
mysql_connect() {
    # A file of variables that the app shares names the server for the app.
    unset MYSQL_HOST MARIADB_HOST
    client=$(command -v mariadb || echo mysql)
    user=root
    MYSQL_PWD=$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)
    export MYSQL_PWD
    app_user=$(setting MARIADB_USER MYSQL_USER)
    if [ -n "$app_user" ] && ! mysql_sql --execute 'do 1' 2>/dev/null; then
        user=$app_user
        MYSQL_PWD=$(setting MARIADB_PASSWORD MYSQL_PASSWORD)
    fi
}

# Each database has a folder, also one that the user cannot see.
mysql_database_count() {
    folders=0
    for database in "$folder"/*/; do
        case ${database#"$folder"/} in
            '#'* | lost+found/ | performance_schema/ | mysql/ | sys/) ;;
            *) folders=$((folders + 1)) ;;
        esac
    done
    echo $folders
}

mysql_dump() {
    mysql_connect
    set -- --user="$user" --single-transaction --routines --events --no-tablespaces --max-allowed-packet=1G
    program=$(command -v mariadb-dump || echo mysqldump)
    case $("$program" --help) in
        *set-gtid-purged*) set -- "$@" --set-gtid-purged=OFF ;;
    esac
    if [ "$user" = root ]; then
        "$program" "$@" --all-databases
        return
    fi
    # Only root could load a dump of all databases, because it sets global variables.
    visible=$(mysql_sql --raw --execute "select schema_name from information_schema.schemata
        where schema_name not in ('information_schema', 'performance_schema', 'mysql', 'sys')")
    set -- "$@" --databases --
    count=0
    while IFS= read -r database && [ -n "$database" ]; do
        set -- "$@" "$database"
        count=$((count + 1))
    done <<END
$visible
END
    [ "$count" -ge "$(mysql_database_count)" ] || fail "root cannot log in, and $user may not read all databases"
    "$program" "$@"
}

mysql_is_ready() {
    mysql_connect
    [ "$(mysql_sql --execute 'select @@skip_networking')" = 0 ]
}

mysql_load() {
    # Root may have been refused only because the server was not up yet.
    mysql_connect
    pid=$(cat "$(mysql_sql --execute 'select @@pid_file')")
    if [ "$user" = root ]; then
        # The dump's events must not run on half of the data, and the binary log would double it.
        mysql_sql --execute 'set global max_allowed_packet = 1073741824'
        mysql_sql --execute 'set global event_scheduler = off' 2>/dev/null || true
        set -- --init-command='set sql_log_bin = 0'
    fi
    mysql_sql --binary-mode --max-allowed-packet=1G "$@"
}

mysql_stop() {
    kill -TERM "$pid"
}

load() {
    dump=$1
    shift
    "$@" </dev/null 2>&1 &
    started=$!
    waited=0
    until "${engine}_is_ready" >/dev/null 2>&1; do
        kill -0 "$started" 2>/dev/null || fail "the server has not started on an empty folder" $server_failed
        waited=$((waited + 1))
        [ $waited -lt $start_time_max ] || fail "the server accepts no login" $server_failed
        sleep 1
    done
    "${engine}_load" <"$dump/dump.sql"
    "${engine}_stop"
    while kill -0 "$pid" 2>/dev/null; do sleep 1; done
    for file in "$dump"/settings/* "$dump"/settings/.[!.]*; do
        [ ! -f "$file" ] || cp -pf "$file" "$folder"
    done
}

case $action in
    dump) "${engine}_dump" ;;
    load) load "$@" ;;
esac
