#!/bin/bash
# A container's volume is backed up and restored with its owner. A file that is written meanwhile marks the backup.
# shellcheck source=tests/delivery/lib.sh disable=SC2016
. "$REPOSITORY/tests/delivery/lib.sh"

mkdir -p /var/lib/docker shop/bin n1/data-backups
for folder in /dev/shm /var/lib/docker n1/data-backups; do mount -t tmpfs none $folder; done
start 1 docker dockerd
soon docker version
export REGROW_DATA=$PWD/n1
agent 1 --master-key master.key
backup() { regrow backup --app shop "$@"; }
cp /bin/busybox shop/bin
printf 'FROM scratch\nCOPY bin /bin\nCMD ["busybox", "httpd", "-f", "-p", "3000"]\n' >shop/Dockerfile
echo 'app: shop
groups:
  web: {provider: docker, image: ., init: true, port: 3000, volumes: ["tables:/tables"], stop: {grace: 1s}}' >shop/regrow.yaml
regrow deploy -C shop
in_container() { regrow shell --app shop --in web-0 -- busybox sh -c "$1"; }
in_container 'echo first >/tables/row; busybox chown 70:70 /tables /tables/row; busybox chmod 700 /tables'
backup now
good=$(backup ls --json | jq -er '.backups[0].id')
lacks 'changed' backup ls

docker exec -d "$(docker ps -q)" busybox sh -c 'while echo second >/tables/row; do busybox usleep 20000; done'
has 'files changed while they were copied' backup now
has 'files changed while the backup' backup restore --dry-run
backup restore --backup "$good" --yes
soon has '1 of 1 healthy' regrow status --app shop
is 'first 70 700 70 644' in_container 'echo $(busybox cat /tables/row; busybox stat -c "%u %a" /tables /tables/row)'

regrow deploy -C shop --as staging
backup restore --as staging --backup "$good" --yes
soon is first regrow shell --app staging-shop --in web-0 -- busybox cat /tables/row
