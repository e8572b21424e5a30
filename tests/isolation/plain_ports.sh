#!/bin/bash
# In a cluster without the private network, every node reaches a sandboxed process and container, and the stranger on host 4 does not.
# shellcheck source=tests/network/lib.sh disable=SC2016
. "$REPOSITORY/tests/network/lib.sh"

fetch() { # HOST ADDRESS
    on "$1" curl -fsS -m 2 -o /dev/null "http://$2/"
}

engine 2
with_docker 2 "$REPOSITORY/scripts/base-image.sh" box:1
own_node 1
DOCKER_HOST=$(socket 2) worker 2
soon has n2 regrow node ls
mkdir -p shop
cat >shop/regrow.yaml <<'END'
app: shop
groups:
  process: &server {command: [python3, -m, http.server, "${PORT}"], check: /, placement: {nodes: [n2]}, drain: 0s}
  container: {<<: *server, provider: docker, image: "box:1", init: true, port: 8000}
  published: {<<: *server, provider: docker, image: "box:1", init: true, port: 8000, host_address: 10.77.0.2}
END
regrow deploy -C shop

echo "--- a worker that joins later is no stranger"
exits '7|28' fetch 3 "$(endpoints shop-process)"
on 3 ip address add 10.77.0.33/24 dev eth0
worker 3
for group in shop-process shop-container; do
    endpoint=$(endpoints $group)
    for host in 1 2 3; do soon fetch $host "$endpoint"; done
    exits '7|28' fetch 4 "$endpoint"
done

echo "--- nor is a node at its second address, or after the end of its agent"
endpoint=$(endpoints shop-process)
on 3 curl -fsS -m 2 -o /dev/null --interface 10.77.0.33 "http://$endpoint/"
stop KILL n3
soon exits 4 regrow kv get /regrow/observed/node/n3
soon lacks 'ctorigsrc 10.77.0.33' on 2 iptables-save -t mangle
fetch 3 "$endpoint"

echo "--- the spec opens a port"
fetch 4 "$(endpoints shop-published)"
echo 'firewall: {public_ports: [20000-20099]}' >>shop/regrow.yaml
regrow deploy -C shop
soon fetch 4 "$(endpoints shop-process)"
