#!/bin/bash
# The control node n1 and the worker n2 in a private network, with a program of their own at port 9200, and the app `blog`.
# Host 3 is the outside. No test connects to the address of a metadata service.
# shellcheck source=tests/network/lib.sh disable=SC2016
. "$REPOSITORY/tests/network/lib.sh"
PORTS=$REPOSITORY/tests/isolation/ports.py

start_nodes() {
    local host
    for host in 1 2 3; do
        on $host ip address add "fd77::$host/64" dev eth0 nodad
        on $host ip address add fe80::77/64 dev eth0 nodad
        start $host "program$host" python3 "$PORTS" serve 9200
    done
    DOCKER_HOST=$(socket 1) own_node 1
    DOCKER_HOST=$(socket 2) worker 2
    soon has n2 regrow node ls
    curl -fsS --unix-socket n1/regrow.sock --json null http://localhost/api/network/default
    soon is 'connected connected' network
}

deploy_blog() {
    mkdir blog
    cp "$PORTS" blog
    cat >blog/regrow.yaml <<'END'
app: blog
groups:
  db: &server {command: [python3, ports.py, serve, "${PORT}"], check: {tcp: true}, drain: 0s}
  feed: {<<: *server, shared_with: [shop]}
  web:
    <<: *server
    command: [python3, ports.py, serve, "${PORT}", "9100"]
    environment: {DB: "${service.db}"}
    placement: {per_node: 1}
routes:
  old: {domain: blog.test, redirect: "https://new.test"}
END
    regrow deploy -C blog
}

common_targets() { # For processes and containers alike
    local host endpoint
    for host in 1 2; do
        echo "closed agent tcp 10.77.0.$host:8500"
        echo "closed node-program tcp 10.77.0.$host:9200"
        echo "closed node-datagram udp 10.77.0.$host:9200"
        echo "open route tcp 10.77.0.$host:443"
    done
    for endpoint in $(endpoints blog-web); do
        echo "closed other-app tcp $endpoint"
        echo "closed other-app-debug tcp ${endpoint%:*}:9100"
    done
    printf 'open outside %s 10.77.0.3:9200\n' tcp udp
    echo 'open own-service tcp $OWN'
    echo 'open own-instance tcp $FIRST:7948'
    echo 'open shared-service tcp $SHARED'
}

stranger() { # TARGET…
    printf '%s\n' "$@" >of-stranger
    on 3 python3 "$PORTS" probe stranger of-stranger
}

all_find() { # APP LIST: its instances and shells report it on both nodes
    local slot
    for slot in 0 1; do
        soon has "instance on n$((slot + 1)): \\[$2\\]" regrow logs "$1-web"
        is "shell: [$2]" regrow shell --in "$1-web-$slot" -- python3 ports.py probe shell
    done
}
