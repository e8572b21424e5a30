#!/bin/bash
# Starts one of the two masters, with a new certificate from their CA. The first master creates the tables.
set -euo pipefail
state=/srv/icinga/$INSTANCE
certificates=$state/certs
export DB_HOST=${DB%:*} DB_PORT=${DB#*:}

sql() { MYSQL_PWD=$DB_PASSWORD mariadb --no-defaults -h "$DB_HOST" -P "$DB_PORT" -u icinga -N icinga "$@"; }

# A master that has run before must monitor also while its database is down.
if [ ! -d "$certificates" ]; then
    until sql -e 'SELECT version FROM icinga_dbversion' | grep -q .; do
        [ "$SLOT" != 0 ] || sql --force </usr/share/icinga2-ido-mysql/schema/mysql.sql || true
        sleep 2
    done
fi

mkdir -p "$certificates"
openssl x509 -in "$CA" -out "$certificates/ca.crt"
openssl req -x509 -CA "$CA" -CAkey "$CA" -newkey rsa:2048 -nodes -days 3650 -subj "/CN=$INSTANCE" \
    -addext "subjectAltName=DNS:$INSTANCE" -addext basicConstraints=CA:FALSE \
    -keyout "$certificates/$INSTANCE.key" -out "$certificates/$INSTANCE.crt"
exec /usr/sbin/icinga2 daemon -c icinga.conf -DNodeName="$INSTANCE" -DRLimit{Files,Processes,Stack}=0 \
    -D{Data,Log,Cache,Spool,InitRun}Dir="$state" -DZonesDir="$PWD/zones.d"
