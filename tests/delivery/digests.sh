#!/bin/bash
# An image that is pinned by its digest, as a tool and in a replica, whose networks and volumes are its own.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

docker_with_base
printf 'version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: "127.0.0.1:5001"}\n' "$top/registry" >registry.yml
start 1 registry docker-registry serve registry.yml
soon curl -fs http://127.0.0.1:5001/v2/
docker tag python:3-slim 127.0.0.1:5001/python:1
image=127.0.0.1:5001/python@$(docker push 127.0.0.1:5001/python:1 | grep -o 'sha256:[0-9a-f]*')
docker rmi 127.0.0.1:5001/python:1 python:3-slim

mkdir data && echo real >data/orders
cat >regrow.yaml <<EOF2
cluster: shop
tools: {python3: {image: "$image"}}
services: {db: {checks: [{http: /written, interval: 200ms}]}}
groups:
  db:
    service: db
    provider: docker
    image: $image
    command: [sh, -c, "cd /data && test ! -e orders && touch written && exec python3 -m http.server 8000"]
    port: 8000
    networks: [back]
    volumes: ["state:/state", "./data:/data"]
    limits: {memory_mib: 100}
EOF2
is 42 regrow run python3 -c 'print(6 * 7)'
known=$(docker network ls -q && docker volume ls -q)
regrow up --as test
is "$known" sh -c 'docker network ls -q && docker volume ls -q && docker ps -aq'
is orders ls data

# Ctrl-C
printf 'jobs: {slow: {exec: {command: [sleep, "7777"]}}}\nreplica: {tests: [slow]}\n' >>regrow.yaml
start 1 replica env --default-signal=INT setsid regrow up --as test
soon runs 'sleep 7777'
cgroup=$(replica_cgroup)
[ -n "$cgroup" ]
kill -INT -- "-$(<replica.pid)"
soon is_clean
is 1 pgrep -c dockerd
