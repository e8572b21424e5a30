#!/bin/sh
# Creates the database the first time, and starts it.
set -eu
set -- --defaults-file="$PWD/my.cnf" --file-key-management-filename="$TABLE_KEYS"
[ -d /srv/mariadb/mysql ] || mariadb-install-db "$@" --skip-test-db --skip-name-resolve
exec /usr/sbin/mariadbd "$@" --bind-address="$ADDRESS" --port="$PORT" --enforce-storage-engine=InnoDB
