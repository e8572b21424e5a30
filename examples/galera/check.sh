#!/bin/sh
# Passes if this member has joined a quorum. One that sends a copy counts too, although its writes wait meanwhile.
set -eu
data=/srv/galera/galeradb-${INSTANCE##*-}
[ ! -e "$data/waiting" ] || { cat "$data/waiting" && exit 1; }
[ ! -e "$data/joining" ] || { echo 'it has not joined yet' && exit 1; }
mariadb --no-defaults -S "$data/socket" -Ne "SHOW STATUS LIKE 'wsrep_local_state_comment'" | grep -wE 'Synced|Donor'
