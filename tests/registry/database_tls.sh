#!/bin/bash
# The check of a database on another machine verifies its certificate.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1)
install -d -o postgres pg
as_postgres=(setpriv --reuid postgres --regid postgres --clear-groups env -C pg)
"${as_postgres[@]}" "$programs/initdb" -D data --no-sync >/dev/null
"${as_postgres[@]}" openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -keyout data/server.key -out data/server.crt 2>/dev/null
start 2 pg "${as_postgres[@]}" "$programs/postgres" -D data -h 10.77.0.2 -k . -c ssl=on
soon has 'ready to accept' cat pg.log
agent 1

register() { # OPTIONS
    echo "{\"service\": {\"name\": \"db\", \"address\": \"10.77.0.2\", \"port\": 5432,
        \"check\": {\"interval\": \"1s\", \"postgres\": {\"address\": \"10.77.0.2:5432\", \"encrypt\": true$1}}}}" >db.json
    regrow service register db.json
}
check() { curl -sS 127.0.0.1:8500/v1/health/checks/db | jq -r '.[0] | .Status + " " + .Output'; }
register ''
soon has 'critical .*TLS failed: invalid peer certificate' check
register ', "skip_verify": true'
soon has 'passing' check
