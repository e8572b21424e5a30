#!/bin/bash
# A Compose file is deployed as it is: two images to build, a migration, a volume, and a password from .env.
# shellcheck source=tests/delivery/lib.sh disable=SC2016
. "$REPOSITORY/tests/delivery/lib.sh"

mount -t tmpfs none /dev/shm
mkdir -p /var/lib/docker shop/{bin,db/bin,empty}
mount -t tmpfs none /var/lib/docker
start 1 docker dockerd
soon docker version
export REGROW_DATA=$PWD/n1
regrow secret new-key master.key
agent 1 --master-key master.key

tee shop/{bin,db/bin}/busybox </bin/busybox >/dev/null
chmod +x shop/{bin,db/bin}/busybox
printf 'FROM scratch\nCOPY . /\n' | tee shop/{,db/}Dockerfile
echo 'COPY empty /empty' >>shop/Dockerfile
echo db >shop/.dockerignore
echo one >shop/version
echo 'DB_PASSWORD=pass-of-production' >shop/.env
cat >shop/compose.yaml <<'END'
services:
  db:
    build: {context: ./db}
    volumes: [data:/data]
    environment: ["PASSWORD=${DB_PASSWORD}"]
    command: [busybox, sh, -c, 'echo "$$PASSWORD" >>/data/log; exec busybox httpd -f -h /data -p 5432']
    healthcheck: {test: [CMD, busybox, wget, -qO-, "127.0.0.1:5432/log"], interval: 3s}
    init: true
  migrate:
    build: .
    command: [busybox, wget, -qO-, "db:5432/log"]
    depends_on: {db: {condition: service_healthy}}
  web:
    build: .
    ports: ["8000:3000"]
    command: [busybox, sh, -c, 'busybox wget -qO /db.txt db:5432/log; exec busybox httpd -f -p 3000']
    depends_on: {migrate: {condition: service_completed_successfully}}
    security_opt: [no-new-privileges]
    init: true
volumes: {data: }
END
deploy() { regrow deploy -C shop "$@"; }
get() { curl -sS --cacert ca.pem "https://$1"; }

has 'services.web.security_opt' deploy -f compose.yaml --domain shop.localhost
regrow proxy ca >ca.pem
is pass-of-production get shop.localhost/db.txt
exits 1 grep -r pass-of-production n1/uploads n1.log
lacks pass-of-production all_events
lacks pass-of-production deploy -f compose.yaml --print
has 'add `--file compose.yaml`' exits 2 deploy

echo "--- the database stays, and old images go"
images=()
for version in two three four; do
    echo $version >shop/version
    images+=("$(deploy -f compose.yaml 2>&1 | sed -n 's/^ *image: .* → //p' | tail -n 1)")
    # A node adds such an alias if its Docker gives the image another id than the Docker that built it.
    docker tag "${images[-1]}" regrow-pinned:$version
done
is four get shop.localhost/version
is pass-of-production get shop.localhost/db.txt
soon has 'No such image' exits 1 docker image inspect "${images[0]}"
soon has 'No such image' exits 1 docker image inspect regrow-pinned:two
docker image inspect "${images[@]:1}" >/dev/null

echo "--- a copy has its own network, volume and password"
echo 'DB_PASSWORD=pass-of-staging' >staging.env
has "would get the app's passwords" exits 2 deploy -f compose.yaml --as staging --domain staging.localhost
deploy -f compose.yaml --as staging --domain staging.localhost --env-file staging.env
has 'add `--env-file staging.env` again' exits 2 deploy -f compose.yaml --as staging
is pass-of-staging get staging.localhost/db.txt

echo "--- a removed copy leaves its volume, and the app's images"
has staging docker network ls
regrow app rm staging-shop --yes
soon lacks staging docker ps --all
touch -c -d '-1 minute' n1-apps/staging-shop/releases/*.json
soon lacks staging docker network ls
lacks staging docker images
has staging docker volume ls
docker image inspect "${images[@]:1}" >/dev/null
