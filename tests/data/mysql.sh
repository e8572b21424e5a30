#!/bin/bash
# examples/mysql, set up as its README says. Its disk loses power under writes, right after each rotation of the master key.
# shellcheck source=tests/delivery/lib.sh disable=SC2119
. "$REPOSITORY/tests/delivery/lib.sh"

sql() { mariadb --no-defaults --socket /srv/mysql/socket -Nse "$1"; }
plain_files() { grep -rlE -D skip 'card-number|INNODBKey-.*data_type' /srv n1 n1.log; }
keyring() { echo "/proc/$(pgrep -x mysqld)/root/run/mysql-keyring/open/keys"; }
has_more_rows() { [ "$(wc -l <acknowledged)" -gt "$1" ]; }
# By default, ext4 writes a file early if a program replaces its content without a sync.
mount_disk() { mount -o loop,noauto_da_alloc disk /srv; }

cut_power() { # The file system drops all that is not on its disk: EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
    mountpoint -q /srv
    python3 -c 'import fcntl, os, struct; fcntl.ioctl(os.open("/srv", os.O_RDONLY), 0x8004587D, struct.pack("I", 2))'
    stop KILL n1
    # This script has its own namespace of processes.
    pgrep -x 'regrow.*|mysqld|gocryptfs' | xargs -r kill -KILL || true
    wait
    soon umount /srv
    soon is '' losetup --associated disk
}

truncate -s 1G disk
mkfs.ext4 -q disk
mount_disk
cp "$REPOSITORY"/examples/mysql/* .
export REGROW_DATA=$top/n1
regrow secret new-key /etc/regrow/master.key
agent 1
sed -n '/secret set keyring-password/,/^regrow apply/p' "$REPOSITORY/examples/mysql/README.md" | bash -e || { regrow logs db && false; }
sql "CREATE DATABASE shop; CREATE TABLE shop.cards (id SERIAL, number text) ENCRYPTION='N'; ALTER TABLE shop.cards ENCRYPTION='Y'"
touch acknowledged

for round in 1 2 3; do
    echo "--- power cut $round"
    while sql "INSERT INTO shop.cards (number) VALUES ('card-number'); SELECT LAST_INSERT_ID()"; do :; done >>acknowledged &
    soon has_more_rows $(($(wc -l <acknowledged) + 20))
    sql 'ALTER INSTANCE ROTATE INNODB MASTER KEY'
    # As if the next rotation had just begun.
    [ $round != 3 ] || echo '{"version":' | install -o mysql /dev/stdin "$(keyring).backup"
    cut_power
    mount_disk
    agent 1
    soon sql 'SELECT 1' || { regrow logs db && false; }
    sql 'SELECT id FROM shop.cards' | sort >stored
    sort acknowledged >expected
    is '' comm -23 expected stored
done
is 4 sql "SELECT COUNT(*) FROM performance_schema.keyring_keys WHERE key_id LIKE 'INNODBKey-%'"
is '' exits 1 plain_files
is '' ls -A /run/mysql-keyring
has 'not allowed|denied' exits 1 mariadb --no-defaults -h 127.0.0.1 -u root -e 'SELECT 1'

echo '--- the password is replaced by mistake, and a renamed group cannot return to the old one'
has 'regrow secret restore keyring-password 1' regrow secret set keyring-password --random
soon has 'rolled.back' regrow events
sed -i 's/^  db:/  mysql:/' regrow.yaml
regrow apply
soon has 'regrow secret restore' regrow logs mysql
regrow secret restore keyring-password 1
soon is "$(wc -l <stored)" sql 'SELECT COUNT(*) FROM shop.cards'

echo '--- the search would find a plain keyring, and a plain row'
cp "$(keyring)" /srv/copy
sql "ALTER TABLE shop.cards ENCRYPTION='N'; FLUSH TABLES shop.cards FOR EXPORT"
has /srv/copy plain_files
has shop/cards.ibd plain_files
