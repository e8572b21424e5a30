#!/bin/bash
# Domains come and go without a reload. A reload keeps the counters of rate limits, and old workers have bounded memory.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

cp /proc/meminfo meminfo
mount --bind meminfo /proc/meminfo
agent 1
echo '10.77.0.1 shop.test' >>hosts
apply() { # DOMAINS [LINE…]: with these lines below `routes`
    printf '%s\n' 'cluster: shop' "groups: {web: {command: [python3, app.py], check: /up, domain: [shop.test$1]}}" routes: \
        '  limited: {domain: limited.test, https: off, service: web, rate_limit: {requests: 2, per: 1h}}' "${@:2}" >regrow.yaml
    regrow apply --wait 1m
}
admin() { echo "  admin: {domain: [$1], path: /admin, service: web, allow: [192.0.2.1]}"; }
apply ''
regrow proxy ca >roots.pem

echo "--- domains"
apply ", '*.shop.test', $(seq -s, -f a%g.test 30)"
for domain in a1.test a30.test any.shop.test; do has web- get https://$domain; done
apply ', a2.test'
exits 35 get https://a1.test
is 404 code http://any.shop.test
stop KILL n1
agent 1
apply ', a1.test'
has web- get https://a1.test
exits 35 get https://a2.test
is 1 loads 1
apply ', a1.test' "$(admin shop.test)"
apply ', a1.test' "$(admin a1.test)"
is 403 code https://a1.test/admin
is 200 code https://shop.test/admin
is 2 loads 1

echo "--- rate limits"
# For its first ten seconds, HAProxy waits for the counters of a predecessor, and passes none on.
peers() { echo 'show peers' | curl -sS --unix-socket "/proc/$(pids 1 haproxy | tail -n 1)/cwd/run/admin" telnet://admin; }
soon has 'id=workers disabled=0 flags=0x[0-9a-f]*[37bf] ' peers
for expected in 200 200 429; do is $expected code http://limited.test; done
apply ''
is 3 loads 1
soon is 2 count 1 haproxy
is 429 code http://limited.test

echo "--- old workers"
for name in first crowded crowded2 last; do
    start 1 $name python3 client.py websocket shop.test end
    soon grep -q answered $name.log
    [ $name = crowded ] || apply '' "  $name: {domain: $name.test, https: off, service: web}"
done
soon is 5 count 1 haproxy
# An eighth of this holds two and a half workers. The first process is the master, and the last one is the current worker.
old_kib=0
for pid in $(pids 1 haproxy | sort -n | sed -n 2,4p); do old_kib=$((old_kib + $(awk '/^RssAnon/ {print $2}' "/proc/$pid/status"))); done
sed "s/^MemTotal:.*/MemTotal: $((old_kib * 8 * 5 / 6)) kB/" /proc/meminfo >smaller
cat smaller >meminfo
soon grep 'too much memory.*closes 1 connection' n1.log
exits 1 wait "$(<first.pid)"
touch end
for name in crowded crowded2 last; do wait "$(<$name.pid)"; done
