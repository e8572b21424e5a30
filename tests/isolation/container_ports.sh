#!/bin/bash
# The containers of an app try the limits of its sandbox, on a control node and on a worker. Without it they get through.
# shellcheck source=tests/isolation/ports_lib.sh disable=SC2016
. "$REPOSITORY/tests/isolation/ports_lib.sh"

for host in 1 2; do engine $host --mtu 1400; done
with_docker 1 "$REPOSITORY/scripts/base-image.sh" box:1
with_docker 2 true
start_nodes
DOCKER_HOST=$(socket 1)
export DOCKER_HOST
deploy_blog
# It is not Regrow's, so no rule may touch its own calls.
docker run -d --name foreign -p 9400:9400 -v "$PORTS:/ports.py" -v "$PWD:/test" box:1 python3 /ports.py serve 9400

cp "$PORTS" shop
printf 'FROM box:1\nCOPY . /\n' >shop/Dockerfile
cat >shop/targets <<END
$(common_targets)
closed published tcp 10.77.0.1:9400
open plain-name-service tcp shop-db:9001
END
cat >shop/regrow.yaml <<'END'
app: shop
external: [blog-feed]
groups:
  shop-db:
    <<: &box {provider: docker, image: ., init: true, port: 9000, drain: 0s}
    command: [python3, ports.py, serve, "9000", "9001"]
    check: {tcp: true}
  shop-web:
    <<: *box
    command: [sh, -c, 'python3 ports.py probe "instance on $REGROW_NODE"; exec sleep 999']
    environment: {OWN: "${service.shop-db}", FIRST: "${instance.shop-db-0}", SHARED: "${service.blog-feed}"}
    after: [group/shop-db]
    placement: {per_node: 1}
END
all_print() { # PATTERN COMMAND…
    local slot
    for slot in 0 1; do has "$1" regrow shell --in "shop-web-$slot" -- "${@:2}"; done
}
instance_on() { # GROUP HOST
    regrow status --json | jq -r ".groups[] | select(.name == \"$1\").instances[] | select(.node == \"n$2\").id"
}
raw_socket='import socket; socket.socket(socket.AF_PACKET, socket.SOCK_RAW); print("opened")'

echo "--- without a sandbox"
deploy --sandbox=false
all_find shop 'agent node-datagram node-program other-app other-app-debug published'
all_print 'NoNewPrivs:.0' cat /proc/1/status
all_print opened python3 -c "$raw_socket"

echo "--- with one, when Docker has no range of addresses left"
for number in {1..40}; do docker network create --internal "filler$number" || break; done
docker network create --subnet 198.19.0.128/25 own
deploy --sandbox
has 198.19.1.0/24 docker network inspect regrow.app.shop
all_find shop ''
is 'shell: []' regrow shell shop-web -- python3 ports.py probe shell
all_print 'NoNewPrivs:.1' cat /proc/1/status
all_print 1400 cat /sys/class/net/eth0/mtu
all_print PermissionError sh -c "python3 -c '$raw_socket' || :"
all_print 'Max open files +[0-9]{5}' cat /proc/1/limits
for slot in 0 1; do exits 1 regrow shell --in shop-web-$slot -- test -e "$PWD/master.key" -o -e "$PWD/n1-apps"; done

echo "--- neither a stranger nor another app reaches a container"
host=$(node_of shop-db-0)
endpoint=$(endpoints shop-db)
inside=$(regrow shell --in shop-db-0 -- busybox hostname -i)
on 3 ip route add "$inside" via "10.77.0.$host"
printf 'closed %s\n' "inside tcp $inside:9001" "endpoint tcp $endpoint" >of-node
is 'node: [endpoint inside]' on "$host" python3 "$PORTS" probe node of-node
is 'blog: []' regrow shell --in "$(instance_on blog-web "$host")" -- python3 ports.py probe blog /dev/stdin <of-node
is 'stranger: []' stranger "closed inside tcp $inside:9001" "closed port tcp 10.77.0.$host:${endpoint#*:}" 'open foreign tcp 10.77.0.1:9400'
echo 'open node-program tcp 10.77.0.1:9200' >of-foreign
is 'foreign: []' docker exec foreign python3 /ports.py probe foreign /test/of-foreign

echo "--- a network that is older than the sandbox"
docker network rm filler1
for host in 1 2; do with_docker $host docker network create shop-old; done
sed -i 's/init: true/&, networks: [old]/' shop/regrow.yaml
deploy
has shop-web docker network inspect shop-old
all_find shop ''
