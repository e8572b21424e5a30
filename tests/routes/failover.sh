#!/bin/bash
# Calls, TCP routes and websockets to a hung instance or a lost node are closed, also in an old HAProxy process. A drain closes none.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
let_groups_write

regrow secret new-key master.key
for host in 1 2 3; do member $host --address "10.77.0.$host"; done
cat >regrow.yaml <<'END'
cluster: shop
proxy: {nodes: [n1]}
groups:
  db: {command: [python3, app.py], check: {http: /, interval: 1s, timeout: 1s}, replace_failing: 1h, placement: {nodes: [n2]}}
  far: {command: [python3, app.py], check: {tcp: true}, placement: {nodes: [n3]}}
  leaving: {command: [python3, app.py], check: {tcp: true}, drain: 10m, placement: {nodes: [n1]}}
  caller:
    command: [sh, -c, 'echo "$ALL" >addresses; exec sleep 600']
    environment: {ALL: "${service.db} ${service.far} ${service.leaving}"}
    placement: {nodes: [n1]}
routes:
  sockets: {service: db, domain: shop.test, https: off}
  plain: {service: db, port: 5432}
END
regrow apply --wait 1m
soon test -s addresses
read -r db far leaving <addresses

hold() { # NAME KIND ADDRESS
    start 1 "$1" python3 hold.py "${@:2}"
    soon grep served "$1.log"
}
hold_all() { # GENERATION
    hold "$1-call" tcp "$db"
    hold "$1-route" tcp 10.77.0.1:5432
    hold "$1-websocket" websocket 10.77.0.1:80
    hold "$1-far" tcp "$far"
    hold "$1-leaving" tcp "$leaving"
}
hold_all old
echo '  second: {service: db, port: 5433}' >>regrow.yaml
regrow apply --wait 1m
soon curl -fs 10.77.0.1:5433
hold_all new
regrow group scale leaving 0
soon has 'leaving-0 +draining' regrow status
lacks closed cat old-*.log new-*.log

kill -STOP "$(regrow status --json | jq '.groups[] | select(.name == "db").instances[0].pid')"
# Without its link, the node's kernel cannot close anything.
on 3 ip link set eth0 down
power_off 3
for name in {old,new}-{call,route,websocket,far}; do soon grep closed "$name.log"; done
for name in {old,new}-leaving; do
    : >"$name.log"
    soon grep served "$name.log"
done
