#!/bin/sh
# Runs Debian's PostgreSQL with its files in data/db, and creates them at the first start.
set -e
for programs in /usr/lib/postgresql/*/bin; do PATH=$programs:$PATH; done
data=$(realpath data/db)
# The folder `initdb-unfinished` exists until the database is complete, so a first start that was interrupted begins again.
if [ -z "$(ls -A "$data")" ] || [ -d "$data/initdb-unfinished" ]; then
    mkdir -p "$data/initdb-unfinished"
    find "$data" -mindepth 1 ! -path "$data/initdb-unfinished" -delete
    initdb --username shop --pwfile "$PASSWORD_FILE" --auth scram-sha-256 --encoding UTF8 "$data/initdb-unfinished"
    mv "$data"/initdb-unfinished/* "$data"
    chmod 700 "$data"
    rmdir "$data/initdb-unfinished"
    sync "$data"
fi
echo 'host all shop samenet scram-sha-256' >"$data/pg_hba.conf"
exec postgres -D "$data" -h "$ADDRESS" -p "$PORT" -k ''
