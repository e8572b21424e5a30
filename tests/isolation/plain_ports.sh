#!/bin/bash
# In a cluster without the private network, every node reaches the processes and containers, and the stranger on host 4 does not.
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

echo "--- the groups of the cluster's spec, and an app without a sandbox"
cat >regrow.yaml <<'END'
cluster: prod
groups:
  drawn: &server {command: [python3, -m, http.server, "${PORT}"], check: /, placement: {nodes: [n2]}, drain: 0s}
  fixed: {<<: *server, port: 8081}
  boxed: {<<: *server, provider: docker, image: "box:1", init: true, port: 8000}
  door: {<<: *server, port: 8082, public: true}
END
regrow apply --wait 1m
mkdir blog
printf 'app: blog\nsandbox: false\ngroups:\n' >blog/regrow.yaml
grep drawn: regrow.yaml >>blog/regrow.yaml
regrow deploy -C blog
on 2 ip address add 10.77.0.22/24 dev eth0
for group in drawn fixed boxed blog-drawn; do
    endpoint=$(endpoints $group)
    for host in 1 2; do fetch $host "$endpoint"; done
    exits '7|28' fetch 4 "$endpoint"
done
exits '7|28' fetch 4 10.77.0.22:8081
fetch 4 10.77.0.2:8082
regrow shell boxed -- python3 -c 'import urllib.request as r; r.urlopen("http://10.77.0.2:8081", timeout=5)'

echo "--- a container that was started by hand is no stranger, and a neighbour with a route to the containers is one"
with_docker 2 docker run --rm box:1 python3 -c 'import urllib.request as r; r.urlopen("http://10.77.0.2:8081", timeout=5)'
boxed=$(with_docker 2 docker ps -q --filter label=regrow.group=boxed)
boxed=$(with_docker 2 docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$boxed")
on 4 ip route add "$boxed" via 10.77.0.2
on 2 iptables -P FORWARD ACCEPT
soon exits '7|28' fetch 4 "$boxed:8000"

echo "--- the key restarts nothing"
on 2 iptables-save >earlier
pids=$(group_pids fixed && group_pids door)
sed -i 's/, public: true//; s/port: 8081/&, public: true/' regrow.yaml
regrow apply --wait 1m
soon fetch 4 10.77.0.2:8081
soon exits '7|28' fetch 4 10.77.0.2:8082
is "$pids" eval 'group_pids fixed && group_pids door'

echo "--- earlier rules that somebody restores are replaced"
on 2 iptables-restore <earlier
soon exits '7|28' fetch 4 10.77.0.2:8082

echo "--- the port of another program stays open"
start 2 other python3 -m http.server 8083
soon fetch 4 10.77.0.2:8083
echo '  late: {command: [sleep, "600"], port: 8083, placement: {nodes: [n2]}}' >>regrow.yaml
regrow apply
soon has 'port 8083 .* is taken' exits '0|1' regrow status
for _ in 1 2 3; do fetch 4 10.77.0.2:8083; done
