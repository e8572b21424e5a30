#!/bin/bash
# An app with only a Dockerfile, whose image travels with its release, and a Compose file with a migration.
# shellcheck source=tests/delivery/lib.sh
. "$REPOSITORY/tests/delivery/lib.sh"

mount -t tmpfs none /dev/shm
mkdir -p /var/lib/docker shop/bin
mount -t tmpfs none /var/lib/docker
start 1 docker dockerd
soon docker version
export REGROW_DATA=$PWD/n1
regrow secret new-key master.key
agent 1 --master-key master.key

cp /bin/busybox shop/bin
echo one >shop/index.html
echo 'KEY=stays-at-home' >shop/.env
printf 'FROM scratch\nCOPY . /\nEXPOSE 3000\nCMD ["busybox", "httpd", "-f", "-p", "3000"]\n' >shop/Dockerfile
regrow deploy -C shop --domain shop.localhost
regrow proxy ca >ca.pem
get() { curl -sS --cacert ca.pem "https://shop.localhost$1"; }
is one get /
has 404 get /.env
first=$(docker ps --latest --format '{{.Image}}')
regrow deploy -C shop --print >shop/regrow.yaml
echo stays-at-home >shop/prod.key
echo prod.key >shop/.dockerignore
echo .dockerignore >shop/.gitignore
echo two >shop/index.html
regrow deploy -C shop
is two get /
exits 1 grep -r stays-at-home n1/uploads
soon docker rmi "$first"
regrow rollback --app shop
is one get /

docker tag "$first" box
cat >compose.yaml <<'END'
name: prod
services:
  migrate: {image: box, volumes: ["./db:/db"], command: [busybox, sh, -c, 'busybox sleep 1; echo migrated >>/db/log']}
  web:
    image: box
    volumes: ["./db:/db"]
    command: [busybox, sh, -c, 'echo web >>/db/log; exec busybox sleep 600']
    depends_on: {migrate: {condition: service_completed_successfully}}
END
regrow import compose --output regrow.yaml
regrow apply --wait 1m
is 'migrated web' xargs -a db/log
has 'runs once' exits 3 regrow group scale migrate 2
sed -i 's/echo migrated/exit 5; &/; s/echo web/&2/' regrow.yaml
has 'code 5' exits 1 regrow apply --wait 1m
is 'migrated web' xargs -a db/log
