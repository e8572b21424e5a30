#!/bin/bash
# examples/mariadb, set up as its guide says. No file has a row or the tables' key, before and after a rotation of the master key.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

mkdir srv && mount --bind srv /srv
cp "$REPOSITORY"/examples/mariadb/* .
export REGROW_DATA=$top/n1
regrow secret new-key /etc/regrow/master.key
agent 1
sed -n '/^install .*mariadb/,/^regrow apply/p' "$REPOSITORY/examples/mariadb/README.md" | bash -e
sql() { mariadb --no-defaults --socket /srv/mariadb/socket -Nse "$1"; }
file=$(sql 'SELECT @@file_key_management_filename')
is tmpfs stat -fc %T "$file"
key=$(cut -d';' -f2 "$file")
add() { sql "INSERT INTO shop.cards VALUES ('card-number-$1'); FLUSH TABLES shop.cards FOR EXPORT"; }
plain_files() { grep -rlE -D skip "card-number|$key" srv n1 n1.log; }

sql 'CREATE DATABASE shop; CREATE TABLE shop.cards (number text)'
add 1
is '' exits 1 plain_files
fails 'Wrong create options' sql 'CREATE TABLE shop.open (number text) ENCRYPTED=NO'

echo "--- only the new master key is left, and all starts again"
regrow secret new-key /etc/regrow/master.key
soon regrow secret rotate
grep -v '^#' /etc/regrow/master.key | sed -n 1p >newest
cat newest >/etc/regrow/master.key
stop KILL n1
agent 1
before=$(pgrep -x mariadbd)
regrow group replace db --wait 2m
lacks "^$before\$" pgrep -x mariadbd
add 2
is $'card-number-1\ncard-number-2' sql 'SELECT * FROM shop.cards'
is '' exits 1 plain_files

echo "--- the search would find a plain row"
sql 'SET GLOBAL innodb_encrypt_tables = ON; ALTER TABLE shop.cards ENCRYPTED=NO; FLUSH TABLES shop.cards FOR EXPORT'
has 'shop/cards.ibd' plain_files
