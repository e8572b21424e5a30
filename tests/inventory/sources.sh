#!/bin/bash
# CSV, three real databases and Terraform, merged in order. Their last answers outlast them. 10,000 hosts read the same twice.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
export HOME=$PWD XDG_CACHE_HOME=$PWD/cache LC_ALL=C.UTF-8

postgres=$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1)
install -d -o postgres pg
setpriv --reuid postgres "$postgres/initdb" -D pg -A trust --no-sync >initdb.log
start 1 pg setpriv --reuid postgres "$postgres/postgres" -D "$PWD/pg" -k ''
mkdir maria
start 1 maria mariadbd --no-defaults --user=root --datadir="$PWD/maria" --socket="$PWD/maria.sock" --skip-grant-tables \
    --skip-innodb --default-storage-engine=Aria
printf '[client]\nhost=127.0.0.1\ndatabase=cmdb\n' >maria.cnf
table="CREATE TABLE h (name text, ip text, role text, note text); INSERT INTO h VALUES"
sqlite3 cmdb.db "$table ('lite', '10.0.0.3', 'db', NULL)"
soon psql postgres://postgres@127.0.0.1 -c "$table ('pg', '10.0.0.4', 'db', NULL), ('web9', '10.0.0.99', NULL, 'Köln, \"2\"')"
soon mariadb -h 127.0.0.1 -e "CREATE DATABASE cmdb; USE cmdb; $table ('maria', NULL, 'db', 'a\tb')"
printf '\xef\xbb\xbfName;IP;Groups;Port\r\nweb9;10.0.0.9;web,eu-west;2222\r\nweb1;10.0.0.1;web;\r\n' >hosts.csv
echo '{"cache": {"value": {"redis1": "10.0.0.6"}}}' >outputs.json
cat >inventory <<'END'
#!/usr/bin/env -S regrow inventory --from
groups: [db]
sources:
  - csv: hosts.csv
  - {sqlite: cmdb.db, query: &query 'SELECT name, ip, role AS "group", note FROM h'}
  - {postgres: "postgres://postgres@127.0.0.1", query: *query}
  - {mariadb: maria.cnf, query: *query}
  - terraform: outputs.json
END
chmod +x inventory

is '@all: @ungrouped: @db: lite pg maria @web: web9 web1 @eu_west: web9 @cache: redis1' xargs < <(./inventory | tr -d '|-')
is 'hosts (6): lite pg maria web9 web1 redis1' xargs < <(ansible all -i inventory --list-hosts)
ansible-inventory -i inventory --list | jq -c '._meta.hostvars | [.web9, .maria]' >variables
is '[{"ansible_host":"10.0.0.99","ansible_port":2222,"note":"Köln, \"2\""},{"note":"a\tb"}]' cat variables

echo "--- Ansible reads the same from a file of INI"
printf 'name,a,b,c,d\nodd,True,007,"it'\''s #1 \\\n[x]",1.50\n' >odd.csv
./inventory --from odd.csv --ini >hosts.ini
expected=$(./inventory --from odd.csv --list | jq -eS ._meta.hostvars)
is "$expected" jq -S ._meta.hostvars <(ansible-inventory -i hosts.ini --list)
printf 'name,note\na,{{ 1 }}\n' >odd.csv
has 'as a template' exits 2 regrow inventory --from odd.csv --ini

echo "--- a query can only read"
for source in 'sqlite: cmdb.db' 'postgres: "postgres://postgres@127.0.0.1"' 'mariadb: maria.cnf'; do
    echo "sources: [{$source, query: DELETE FROM h}]" >writes
    has 'read-?only|READ ONLY' exits 1 regrow inventory --from writes
done

echo "--- every source breaks"
./inventory --list >good
stop QUIT pg; stop KILL maria; rm cmdb.db; : >hosts.csv; echo '{' >outputs.json
./inventory --list 2>warnings | cmp - good
has 'hosts.csv.*cmdb.db.*postgres.*maria.cnf.*outputs.json' cat warnings
has '^regrow: .*hosts.csv: it is empty' exits 2 ./inventory --list --strict
find cache/regrow/inventory -type f -exec touch -d '-2 hours' {} +
has '^regrow: .*hosts.csv: it is empty' exits 2 ./inventory --list

seq 10000 | awk 'BEGIN {print "name,group"} {print "h" $1 ",g" $1 % 97}' >many.csv
regrow inventory --from many.csv --list >many
regrow inventory --from many.csv --list | cmp - many
is 10000 jq '._meta.hostvars | length' many
