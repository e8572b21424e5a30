#!/bin/bash
# Three nodes run an app with SQLite and uploads, and a Compose app with PostgreSQL, under writes. All nodes and both folders are
# destroyed. One command on three new machines brings both sites back on HTTPS, with all that was acknowledged before the backup.
# shellcheck source=tests/backups/machines.sh disable=SC2016
. "$REPOSITORY/tests/backups/machines.sh"
# shellcheck source=tests/backups/images.sh
. "$REPOSITORY/tests/backups/images.sh"
# shellcheck source=tests/backups/s3.sh
. "$REPOSITORY/tests/backups/s3.sh"

site() { curl -fsS -m 10 --cacert ca.pem --resolve "$2.test:443:10.77.0.$1" "https://$2.test/cgi-bin/$3"; } # HOST APP SCRIPT
certificate() { openssl s_client -connect "10.77.0.$1:443" -servername shop.test </dev/null 2>/dev/null | openssl x509 -noout -serial; }
script() { printf '#!/bin/sh -e\n%s\nprintf "Content-Type: text/plain\\r\\n\\r\\n%%s\\n" "$result"\n' "$2" | install -D /dev/stdin "$1"; }
lacking() { comm -23 <(sort "$2.saved") <(site "$1" "$2" list | sort); } # HOST APP

start_s3 1
start 1 mirror python3 -m http.server 8000 -d "$CHANNEL"
rent 2 3 4
start_docker 2 3 4
has 'The recovery key is in .*/prod/recovery.key' regrow cluster create --cluster prod root@10.77.0.{2,3,4}
cp config/regrow/contexts/prod/recovery.key .
echo $secret | regrow secret set s3
cat >regrow.yaml <<'END'
cluster: prod
runtimes: {mirror: 'http://10.77.0.1:8000'}
backups:
  to: s3://backups/prod
  environment:
    AWS_ENDPOINT_URL: http://10.77.0.1:8333
    AWS_DEFAULT_REGION: us-east-1
    AWS_ACCESS_KEY_ID: regrow
    AWS_SECRET_ACCESS_KEY: {secret: s3}
END
regrow apply

script shop/cgi-bin/add 'result=$(sqlite3 -cmd ".timeout 9000" ../db.sqlite3 "insert into orders default values returning id")
echo "$result" >"../uploads/$result"'
script shop/cgi-bin/list 'result=$(cd ../uploads; sqlite3 -cmd ".timeout 9000" ../db.sqlite3 "select id from orders" | xargs cat || true)'
script shop/cgi-bin/greeting 'result=$GREETING'
cat >shop/run.sh <<'END'
sqlite3 db.sqlite3 'pragma journal_mode = wal' 'create table if not exists orders (id integer primary key)'
exec busybox httpd -f -p "$ADDRESS:$PORT"
END
cat >shop/regrow.yaml <<'END'
app: shop
groups:
  web:
    command: [sh, run.sh]
    check: /cgi-bin/greeting
    domain: shop.test
    data: [db.sqlite3, uploads]
END
echo GREETING=a-secret-greeting >variables
regrow deploy -C shop --env-file variables

mkdir blog
(cd blog && postgres_folder)
echo 'create table posts (id serial primary key);' >blog/postgres/docker-entrypoint-initdb.d/posts.sql
script blog/postgres/www/cgi-bin/add 'result=$(psql -qAtc "insert into posts default values returning id")'
script blog/postgres/www/cgi-bin/list 'result=$(psql -qAtc "select id from posts")'
echo blog >blog/postgres/www/index.html
cat >blog/compose.yaml <<'END'
services:
  db:
    build: postgres
    environment: {POSTGRES_USER: blog, POSTGRES_PASSWORD: pg-password}
    volumes: [rows:/var/lib/postgresql]
    healthcheck: {test: [CMD, psql, -h, 127.0.0.1, 'password=pg-password user=blog', -c, select], interval: 1s}
  web:
    build: postgres
    environment: {PGHOST: db, PGUSER: blog, PGPASSWORD: pg-password}
    entrypoint: [httpd, -f, -p, '80', -h, /www]
    init: true
    ports: ['80']
volumes: {rows: }
END
regrow deploy -C blog --domain blog.test
regrow proxy ca >ca.pem
regrow token create ci --role operator >ci.token
regrow token create stolen --role operator >stolen.token

for app in shop blog; do
    while sleep 0.1; do site 2 $app add 2>/dev/null || true; done >$app.acknowledged &
    echo $! >$app.pid
    soon grep -qx 10 $app.acknowledged
done
regrow backup now

echo '--- the master key is rotated, and a later backup has more'
inside 2 regrow secret new-key /etc/regrow/master.key
soon regrow secret rotate
for app in shop blog; do cp $app.acknowledged $app.saved; done
has 'blog-db-0 is made.*shop-web-0 is made.*the releases is made, on s3://backups/prod' regrow backup now
has 'the releases is intact' regrow backup verify
has 'cluster +[0-9]+s ago, on s3://backups/prod; last verified: [0-9]+s ago' regrow status
serial=$(certificate 2)
backups_of_cluster() { regrow kv get /regrow/observed/cluster-backup | jq .revision; }
before=$(backups_of_cluster)
# The restore returns to this moment, at which the token is still valid.
moment=$(date -u +%FT%TZ)
soon lacks -F "$moment" date -u +%FT%TZ
regrow token revoke stolen
soon lacks "^$before$" backups_of_cluster
mkdir old
cp m2/var/lib/regrow/keys/node.* old

rent 5 6 7
start_docker 5 6 7
export AWS_ENDPOINT_URL=http://10.77.0.1:8333 AWS_DEFAULT_REGION=us-east-1 AWS_ACCESS_KEY_ID=regrow AWS_SECRET_ACCESS_KEY=$secret
restore=(regrow cluster restore --yes --at "$moment" --from s3://backups/prod --mirror http://10.77.0.1:8000 root@10.77.0.{5,6,7})
has 'still runs on n2, n3, n4, so nothing was restored' exits 3 "${restore[@]}"

echo '--- all is destroyed, also the laptop'
destroy 2 3 4
stop TERM shop
stop TERM blog
rm -r shop blog regrow.yaml config
# The login for S3 was on the laptop too, so it is revoked.
stop TERM s3
start_s3 1 rescue
export AWS_ACCESS_KEY_ID=rescue
soon curl -s http://10.77.0.1:8333
"${restore[@]}" --key-file recovery.key 2>&1 | tee restore.out
has 'DNS records of blog.test, shop.test to the new machines: 10.77.0.5, 10.77.0.6, 10.77.0.7' cat restore.out
for host in 5 6 7; do
    is '' lacking $host shop
    is '' lacking $host blog
done
is "$serial" certificate 6
is a-secret-greeting site 7 shop greeting

echo '--- it is a whole cluster, with its tokens, and without its old nodes'
site 5 shop add >>shop.saved
site 5 blog add >>blog.saved
authority=config/regrow/contexts/default/ca.pem
has '3 nodes' regrow --agent https://10.77.0.6:8500 --tls-ca $authority --token-file ci.token status
has revoked exits 3 regrow --agent https://10.77.0.6:8500 --tls-ca $authority --token-file stolen.token status
exits '3|5' regrow --agent https://10.77.0.6:8500 --tls-ca $authority --tls-cert old/node.pem --tls-key old/node.key status
has '"can_lose": ?1' inside 5 regrow store status --json
regrow backup now
for text in "$secret" "$(<recovery.key)" a-secret-greeting; do
    lacks -F "$text" cat restore.out m?/var/lib/regrow/agent.log
done

echo '--- the same command again replaces nothing'
has 'Continuing the restore.*is restored on 3 nodes' "${restore[@]}"
is '' lacking 6 shop
is '' lacking 6 blog
