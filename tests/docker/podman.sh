#!/bin/bash
# A group runs on Podman, which the agent finds by itself: checks, output, a crash, an update, a pushed image and a shell.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

# This script has mounts of its own, so Podman and the agent see only this test's files and sockets.
mount --make-rprivate /
mkdir -p /var/lib/containers
for folder in /run /var/lib/containers /dev/shm; do mount -t tmpfs none $folder; done
# `ip netns exec` has hidden the control groups.
mount -t cgroup2 none /sys/fs/cgroup
cat >containers.conf <<'END'
[containers]
default_ulimits = []
cgroups = "disabled"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
END
export CONTAINERS_CONF=$PWD/containers.conf HOME=$PWD
unset DOCKER_HOST
mkdir /run/podman
podman system service --time 0 >podman.log 2>&1 &
trap '[ $? = 0 ] || tail -n 15 ./*.log || true; podman rm -af -t 0 >/dev/null' EXIT
soon test -S /run/podman/podman.sock

mkdir -p image/{bin,www}
cp /bin/busybox image/bin
for version in one two; do
    echo $version >image/www/index.html
    tar -C image -c . | podman import -q - localhost/web:$version
done
regrow agent --node n1 >n1.log 2>&1 &
soon regrow node ls

apply() { # VERSION
    cat >regrow.yaml <<END
cluster: shop
services:
  web: {checks: [{http: /}, {exec: [busybox, "true"]}]}
groups:
  web:
    service: web
    provider: docker
    image: localhost/web:$1
    command: [busybox, sh, -c, 'trap exit TERM; echo hello from $1; busybox httpd -f -p 8000 -h /www & wait']
    port: 8000
    networks: [shop]
    volumes: ["data:/data:everywhere"]
    tmpfs: [/scratch]
    size: 2
  front:
    provider: docker
    image: localhost/web:one
    command: [busybox, sh, -c, 'trap exit TERM; busybox sleep 600 & wait']
    networks: [shop]
END
    regrow apply --wait 90s
}
answers() { regrow status --json | jq -r '.services[].endpoints[] | select(.state == "passing") | .address' | xargs -n1 curl -s | xargs; }

apply one
is 'one one' answers
soon has 'hello from one' regrow logs web-0
is one regrow shell front -- busybox cat /www/index.html

echo '--- a crash'
podman kill "$(podman ps -q --filter label=regrow.instance=web-0)"
soon has 'killed by SIGKILL' regrow events
soon is 'one one' answers

echo '--- an update'
has 'n1: sent 1 of 1 layer' regrow image push localhost/web:two
apply two
is 'two two' answers
exits '0|1' regrow doctor >doctor.log
has 'Docker|Podman' cat doctor.log
regrow prune --yes
regrow down
is '' podman ps -aq
