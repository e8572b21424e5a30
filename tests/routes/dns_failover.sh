#!/bin/bash
# DNS follows three nodes through a drain, the loss of a follower and of the leader, an outage of the name server and a removal.
# Host 4 has BIND and the visitors.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
# shellcheck source=tests/routes/bind.sh
. "$REPOSITORY/tests/routes/bind.sh"

name_server 4 'legacy A 10.77.0.99' 'www CNAME shop' 'shop MX 10 mail.example.net.'
regrow secret new-key master.key
for host in 1 2 3; do keys $host; node $host; done
regrow store replicate --members 3
tsig_secret | regrow secret set dns
cat >regrow.yaml <<'END'
cluster: prod
proxy:
  dns: {provider: rfc2136, server: ns.example.com, key: regrow, token: {secret: dns}, ttl: 5s, wait: 1s}
notify: {ops: {webhook: {url: "http://127.0.0.1:9/", secret: {secret: dns}}}}
groups:
  web: {command: [python3, app.py], size: 3, check: /up}
routes:
  web: {domain: [shop.example.com, www.example.com, legacy.example.com], service: web, https: off}
END
echo '10.77.0.4 ns.example.com' >>hosts
regrow apply --wait 1m
soon is '1 2 3' points_to shop

cut_power() { # HOST
    on "$1" ip link set eth0 down
    power_off "$1"
}
restore_power() { # HOST
    on "$1" ip link set eth0 up
    node "$1"
    soon is '1 2 3' points_to shop
    soon has '"health": "healthy"' regrow status --json
}
visit() {
    rm -f visitor.log
    start 4 visitor python3 visitor.py shop.example.com
    for host in 1 2 3; do soon grep -q "ok 10.77.0.$host" visitor.log; done
}
has_more_visits() { [ "$(wc -l <visitor.log)" -gt "$1" ]; }
end_visits() { # after forty more requests, of which none must have failed
    soon has_more_visits $(($(wc -l <visitor.log) + 40))
    stop TERM visitor
    exits 1 grep failed visitor.log
}

echo "--- a machine may be turned off as soon as its drain has returned"
visit
regrow node drain n3 --wait 1m 2>drain.log
cut_power 3
end_visits
has 'clients may use its address until' cat drain.log
is '1 2' points_to shop
on 3 ip link set eth0 up
node 3
regrow node ready n3
soon is '1 2 3' points_to shop

for role in follower leader; do
    echo "--- the $role loses power under load"
    soon has '"health": "healthy"' regrow status --json
    leader=$(regrow kv get /regrow/leader | grep -oP 'n\K[123]')
    if [ $role = leader ]; then victim=$leader; else victim=$((leader % 3 + 1)); fi
    others=$(printf '%s\n' 1 2 3 | grep -v "$victim" | xargs)
    start_load 4 load http://shop.example.com
    visit
    began=$(date +%s%3N)
    cut_power "$victim"
    until [ "$(on 4 dig +short shop.example.com | cut -d. -f4 | sort -n | xargs)" = "$others" ]; do
        [ $(($(date +%s%3N) - began)) -le 15000 ]
        sleep 0.1
    done
    echo "the $role was out of DNS after $(($(date +%s%3N) - began)) ms"
    stop INT load
    stop TERM visitor
    restore_power "$victim"
done

echo "--- a name server that is down is reported, and holds up a drain"
stop TERM named
has 'still gets visitors.*cannot be removed from' exits 6 regrow node drain n2 --wait 20s
soon has 'cannot update shop.example.com in DNS' regrow status
soon has route/web curl -s --unix-socket n1/regrow.sock http://regrow/api/notify
soon has 'regrow_route_dns_failures\{domain="shop.example.com"\} [1-9]' curl -s --unix-socket n1/regrow.sock http://regrow/metrics
regrow node ready n2
start_name_server
regrow route retry
soon lacks 'in DNS' regrow status
is '1 2 3' points_to shop

echo "--- a node that is removed serves until the clients have forgotten it"
visit
regrow node remove n3 --yes
end_visits
is '1 2' points_to shop

echo "--- the last record stays, and so do those of others"
regrow node drain n2 --wait 1m
regrow node drain n1 --yes
soon lacks visitors sh -c 'regrow status --json | jq .nodes'
is 1 points_to shop
is 99 points_to legacy
is shop.example.com. dig +short www.example.com CNAME
is '10 mail.example.net.' dig +short shop.example.com MX
lacks -F "$(tsig_secret)" cat n1.log n2.log n3.log
regrow explain route/web
