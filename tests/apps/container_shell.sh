#!/bin/bash
# `regrow shell` in a new container and inside a running one. No container is left, also of an agent that was killed.
# shellcheck source=tests/delivery/lib.sh
. "$REPOSITORY/tests/delivery/lib.sh"
# shellcheck source=tests/apps/shell_lib.sh
. "$REPOSITORY/tests/apps/shell_lib.sh"

mount -t tmpfs none /dev/shm
mkdir -p /var/lib/docker shop/{bin,etc}
mount -t tmpfs none /var/lib/docker
start 1 docker dockerd
soon docker version
export REGROW_DATA=$PWD/n1
regrow secret new-key master.key
agent 1 --master-key master.key

cp /bin/busybox shop/bin
for program in sh cat id sleep stty httpd; do ln -s busybox shop/bin/$program; done
echo nobody:x:65534:65534::/:/bin/sh >shop/etc/passwd
echo 1 >shop/version
printf 'FROM scratch\nCOPY . /\nVOLUME /var/cache\nCMD ["httpd", "-f", "-p", "3000"]\n' >shop/Dockerfile
cat >shop/regrow.yaml <<'END'
app: shop
external: [a, b]
environment: {URL: "db://${secret.key}@db", KEY_FILE: {secret: key, as_file: true}}
groups:
  web: {provider: docker, image: ., user: nobody, init: true, port: 3000, host_port: 3000, check: /version, networks: [a, b]}
END
# Docker takes the name `a` for the start of an id, unless a network has that name. Two ids make it ambiguous.
until [ "$(docker network ls -q | grep -c ^a)" -ge 2 ]; do
    id=$(docker network create --config-only "other-$RANDOM$RANDOM")
    [[ $id = a* ]] || docker network rm "$id" >/dev/null
done
echo hunter2oftheshop | regrow secret set key
regrow deploy -C shop
containers() { echo "$(docker ps -aq | wc -l) $(docker volume ls -q | wc -l)"; }

check_shell regrow shell shop-web
check_shell regrow shell --in shop-web-0
is shop-web-0 regrow shell --in shop-web-0 -- cat /etc/hostname
soon is '1 1' containers

start 1 shell regrow shell shop-web -- sleep 7000004
soon is 1 sleepers 7000004
stop KILL n1
exits 255 wait "$(<shell.pid)"
agent 1 --master-key master.key
soon is '1 1' containers
