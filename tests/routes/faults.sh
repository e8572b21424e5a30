#!/bin/bash
# Each fault on a node or in a spec is named with what to do, and the route `web` goes on serving.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
let_groups_write

apply() { # LINE…: the spec with these lines below `routes`
    printf '%s\n' 'cluster: shop' groups: \
        '  web: {command: [python3, app.py], check: /up, domain: shop.test, port: 8000, environment: {BOOT_SECONDS: 2}}' \
        routes: "$@" >regrow.yaml
    regrow apply
}
serves() { has web-0 get https://shop.test; }
echo '10.77.0.1 shop.test' >>hosts

echo "--- HAProxy is missing, its port is taken, and it says that it is old"
mkdir upper work
cp /usr/sbin/haproxy upper
mount -t overlay overlay -o "lowerdir=/usr/sbin,upperdir=$PWD/upper,workdir=$PWD/work" /usr/sbin
mv /usr/sbin/haproxy{,.away}
start 1 squatter busybox httpd -f -p 80
agent 1
apply
soon has 'degraded.*haproxy.* is not installed; install the package haproxy' regrow status
mkdir /usr/sbin/real
mv /usr/sbin/{haproxy.away,real/haproxy}
install /dev/stdin /usr/sbin/haproxy <<'END'
#!/bin/sh
[ "$1" = -v ] || exec /usr/sbin/real/haproxy "$@"
echo 'HAProxy version 2.4.24-0ubuntu0.22.04.1 2023/10/31'
END
soon has 'port 80 .* is taken by pid [0-9]+ \(busybox\): stop that' regrow status
has 'proxy: .*port 80' exits 1 regrow doctor
has 'regrow_proxy_up 0' curl -s 127.0.0.1:8500/metrics
regrow proxy ca >roots.pem
soon serves
stop TERM squatter
soon has 'HAProxy 2.4 .*install 2.6 or later' regrow status
serves
ln -sf real/haproxy /usr/sbin/haproxy
regrow status --wait 1m
is 308 code http://shop.test

start 1 squatter busybox httpd -f -p 8443
start_load 1 load https://shop.test
apply 'proxy: {https: 8443}'
soon has 'port 8443 .* is taken' regrow explain route/web
serves

echo "--- errors in other routes"
good='  good: {domain: good.test, https: off, service: web'
apply "$good}" '  tcp: {port: 8443, service: web}' '  bad: {domain: bad.test, service: web, haproxy: [http-request nonsense]}' \
    '  admin: {domain: shop.test, path: /admin, service: web, allow: [192.0.2.1], haproxy: [balance nonsense]}'
soon has 'HAProxy refuses it: .*correct .routes.bad.haproxy' regrow explain route/bad
has 'port 8443 .* is taken' regrow explain route/tcp
is 200 code http://good.test
is 503 code https://shop.test/admin
apply "$good, haproxy: [option nonsense]}"
soon has nonsense regrow explain route/good
before=$(loads 1)
stop KILL n1
agent 1
soon has 'HAProxy listens' exits 1 regrow doctor
is 200 code http://good.test
is "$before" loads 1
has 'are both for shop.test.*another domain or path' exits 2 apply '  other: {domain: shop.test, path: /, service: web}'
has 'the proxy has for HTTP' exits 3 apply '  tcp: {port: 443, service: web}'
for text in 'a b' 'a\"b' "a'b" 'a\nglobal'; do
    has 'is not a domain' exits 2 apply "  other: {domain: \"$text\", service: web}"
    has 'is not a path' exits 2 apply "  other: {domain: a.test, path: \"/$text\", service: web}"
done

echo "--- one's own certificate"
for name in first second; do self_signed $name DNS:own.example,DNS:shop.test; done
self_signed stranger DNS:other.example
cat first.key first.pem | sed 's/$/\r/' | regrow secret set tls
apply '  own: {domain: own.example, service: web, certificate: {secret: tls}}'
regrow status --wait 1m
before=$(loads 1)
cat second.pem first.key | regrow secret set tls
soon has 'keeps its certificate.*does not fit the key.*regrow secret set tls' regrow explain route/own
cat stranger.{pem,key} | regrow secret set tls
soon has 'is not for own.example' regrow explain route/own
is 200 code https://own.example --cacert first.pem
cat second.{pem,key} | regrow secret set tls
soon is 200 code https://own.example --cacert second.pem
serves
is "$before" loads 1

echo "--- one's own RSA certificate below a wildcard, which serves until it is there"
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=rsa -addext subjectAltName=DNS:pay.shop.test -out rsa.pem -keyout rsa.key 2>/dev/null
apply '  any: {domain: "*.shop.test", service: web}' '  pay: {domain: pay.shop.test, service: web, certificate: {secret: tls}}'
soon is 200 code https://pay.shop.test
cat rsa.{pem,key} | regrow secret set tls
soon is 200 code https://pay.shop.test --cacert rsa.pem
is 200 code https://any.shop.test

echo "--- requests wait for the only instance, and its websocket does not make them fail"
pid() { regrow status --json | jq -e '.groups[0].instances[0] | select(.healthy) | .pid'; }
is_replaced() { local new && new=$(pid) && [ "$new" != "$1" ]; }
old=$(pid)
# So that it is killed with requests in progress, on connections that were used before.
kill -STOP "$old"
soon has 'regrow_route_open_requests\{route="web"\} 4' curl -s 127.0.0.1:8500/metrics
kill -KILL "$old"
soon exits 1 kill -0 "$old"
has web-0 get https://shop.test -d waited
is waited cat posts
start 1 websocket python3 client.py websocket shop.test never
soon grep -q answered websocket.log
old=$(pid)
regrow group restart web
soon is_replaced "$old"
end_load load

echo "--- more requests wait than the room has places, and a reload comes"
late='  late: {domain: late.test, https: off, service: late, wait: 1m}'
has 'route/late leads to the service .late., which is neither' apply "$late"
regrow status --wait 1m
get -fZ --no-progress-meter --parallel-immediate --parallel-max 300 'http://late.test/[1-300]' >waited &
waiting=$!
soon has 'regrow_route_open_requests\{route="late"\} 300' curl -s 127.0.0.1:8500/metrics
apply "$late" "$good}"
regrow status --wait 1m
curl -fsS -X PUT -d '{"Name": "late", "Port": 8000}' 127.0.0.1:8500/v1/agent/service/register
wait $waiting
is 300 grep -c '^web-0' waited

echo "--- HAProxy is killed, and stops with the last route"
master=$(pgrep --oldest --ns $$ --nslist net -x haproxy)
kill -KILL "$master"
soon grep 'HAProxy killed by SIGKILL' n1.log
soon serves
echo 'cluster: shop' >regrow.yaml
regrow apply
soon is 0 count 1 haproxy
