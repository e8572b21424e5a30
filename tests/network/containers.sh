#!/bin/bash
# In a container, the name of a group leads to its instances in rotation, at every port, and only from its own networks.
# shellcheck source=tests/network/lib.sh disable=SC2016
. "$REPOSITORY/tests/network/lib.sh"

engine 1
engine 2
with_docker 1 "$REPOSITORY/scripts/base-image.sh" box:1
export DOCKER_HOST
DOCKER_HOST=$(socket 1)
keys 1
keys 2
node 1
with_docker 2 node 2
soon has n2 regrow node ls
regrow image push box:1
cat >regrow.yaml <<'END'
cluster: shop
groups:
  api:
    <<: &box {provider: docker, image: "box:1", init: true, networks: [inner], placement: {nodes: [n1]}, volumes: [".:/work:ro"]}
    aliases: [backend]
    command: [python3, /work/server.py, one, "0"]
    port: 8000
    check: /
    update: {max_surge: 1, max_unavailable: 0}
  far:
    <<: *box
    placement: {nodes: [n2]}
    command: [python3, /work/server.py, far, "0"]
    port: 8000
    check: /
  front:
    <<: *box
    command: [python3, /work/caller.py, "http://api:8000/"]
    environment: {API: "${service.api}"}
    after: [group/api]
  pair:
    <<: *box
    size: 2
    command: [python3, /work/server.py, pair, "0"]
    port: 8000
    check: /
    environment: {FIRST: "${instance.pair-0}"}
  outsider:
    <<: *box
    networks: [outer]
    command: [sleep, "600"]
END
inside() { docker exec "$(docker ps -q --filter "label=regrow.instance=$1-0")" "${@:2}"; }
fetch() { inside "$1" python3 -c 'import sys, urllib.request as u; print(u.urlopen(sys.argv[1], timeout=3).read().decode())' "http://$2/"; }
datagram() { inside front python3 -c 'import socket, sys; s = socket.socket(type=2); s.settimeout(3); s.sendto(b"?", (sys.argv[1], 53)); print(s.recv(9).decode())' "$1"; }
regrow apply --wait 2m

echo '--- all names, ports and protocols'
for target in api:8000 backend:8000 api:9000 api-0:9000 "$(inside front sh -c 'echo "$API"')"; do soon is one fetch front "$target"; done
is one datagram api
is one regrow shell front -- busybox wget -qO- api:9000

echo '--- a member listens on its own name, and reaches its own address'
inside pair python3 -c 'import socket; socket.socket().bind((socket.gethostname(), 7000))'
soon is pair fetch pair "$(inside pair sh -c 'echo "$FIRST"'):9000"

echo '--- without the private network, another node has only the published port'
is far fetch front far:8000
is far fetch front far-0:8000
has refused exits 1 fetch front far-0:9000

echo '--- a container of another network does not get through'
api=$(inside front busybox awk '$2 == "api" { print $1 }' /etc/hosts)
has 'timed out' exits 1 fetch outsider "$api:9000"

echo '--- no call reaches a container that is not ready, and a new name needs no restart'
front=$(group_pids front)
inside front python3 -uc '
import socket, time
s = socket.socket(type=2); s.settimeout(.2)
for _ in range(600):
    try: s.sendto(b"?", ("api", 53)); print(s.recv(9).decode()); time.sleep(.2)
    except OSError: pass' >datagrams 2>&1 &
soon has one cat datagrams
sed -i 's/one, "0"/two, "3"/' regrow.yaml
printf '  late: {<<: *box, placement: {nodes: [n2]}, command: [python3, /work/server.py, late, "0"], port: 8000, check: /}\n' >>regrow.yaml
regrow apply --wait 2m
soon is late fetch front late:8000
soon has 'ok two' regrow logs front-0
lacks failed regrow logs front-0 --since 1h
soon has two cat datagrams

echo "--- the name of a group that loses its service is Docker's again"
sed -i '/^  pair:/,/FIRST/{/check:/d; /FIRST/d}' regrow.yaml
regrow apply --wait 2m
soon lacks pair inside front busybox cat /etc/hosts
soon is pair fetch front pair:9000
is "$front" group_pids front

echo '--- rules that are flushed come back'
for table in mangle nat; do
    for chain in $(iptables -t $table -S | grep -oP '^-N \KREGROW.*'); do iptables -t $table -F "$chain"; done
done
soon is two fetch front api:9000
has 'loaded again' cat n1.log

echo "--- without HAProxy, Docker's names remain"
regrow group scale front 0 --wait 1m
mount --bind /dev/null /usr/sbin/haproxy
stop TERM n1
# A worker can end with its master, before its own signal.
pids 1 haproxy | xargs -r kill -KILL || true
node 1
sed -i '/API:/d' regrow.yaml
regrow apply --wait 1m
regrow group scale front 1 --wait 1m
is two fetch front api:9000
has 'lead only to this node' exits '0|1' regrow doctor --node n1
