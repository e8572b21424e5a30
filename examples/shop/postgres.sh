#!/bin/sh
# Runs Debian's PostgreSQL with its files in data/db, and creates them at the first start.
set -e
for programs in /usr/lib/postgresql/*/bin; do PATH=$programs:$PATH; done
data=$(realpath data/db)
[ -e "$data/PG_VERSION" ] || initdb --username shop --pwfile "$PASSWORD_FILE" --auth scram-sha-256 --encoding UTF8 "$data"
echo 'host all shop samenet scram-sha-256' >"$data/pg_hba.conf"
exec postgres -D "$data" -h "$ADDRESS" -p "$PORT" -k ''
