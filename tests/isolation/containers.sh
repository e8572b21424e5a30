#!/bin/bash
# The container of a sandboxed app gains no privileges and has limits. The script of its check runs on the node, in the sandbox.
# shellcheck source=tests/delivery/lib.sh disable=SC2016
. "$REPOSITORY/tests/delivery/lib.sh"

mount -t tmpfs none /dev/shm
mkdir -p /var/lib/docker shop/bin
mount -t tmpfs none /var/lib/docker
start 1 docker dockerd
soon docker version
export REGROW_DATA=$PWD/n1
agent 1 --master-key master.key

cp /bin/busybox shop/bin
printf 'FROM scratch\nCOPY bin /bin\nCMD ["busybox", "httpd", "-f", "-p", "3000"]\n' >shop/Dockerfile
cat >shop/regrow.yaml <<END
app: shop
groups:
  web: {provider: docker, image: ., init: true, port: 3000, check: {script: [test, '!', -e, $PWD/master.key], interval: 5s, timeout: 5s}}
END
regrow deploy -C shop
is true jq '.[0].HostConfig | .Memory > 0 and .PidsLimit > 0 and .OomScoreAdj == 500' <(docker inspect "$(docker ps -q)")
has 'NoNewPrivs:.1' regrow shell --in shop-web-0 -- busybox cat /proc/1/status
has 'NoNewPrivs:.1' regrow shell shop-web -- busybox cat /proc/self/status
