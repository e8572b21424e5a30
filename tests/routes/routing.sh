#!/bin/bash
# Each key of a route does what the guide says, and the traffic can be seen. Host 2 is a trusted load balancer.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
let_groups_write

agent 1
regrow secret new-key master.key
echo -n 'p"a ss:#' | regrow secret set login
cat >regrow.yaml <<END
cluster: shop
groups:
  web: {command: [python3, app.py], size: 2, check: /up, domain: [shop.test, "*.shop.test"], environment: {HOST: shop.test}}
  api: {command: [python3, app.py], check: {http: /up, host: api.example}, environment: {HOST: api.example}}
  rpc: {command: [$GRPC_PYTHON, grpc_echo.py], domain: rpc.test, grace: 1m}
routes:
  rpc: {protocol: grpc}
  api: {domain: shop.test, path: /api, strip_path: true, service: api, haproxy: ['http-response add-header x-raw "a b"']}
  admin: {domain: shop.test, path: /admin, service: web, password: {user: me, secret: login}}
  www: {domain: www.shop.test, redirect: "https://shop.test"}
  office: {domain: office.test, https: off, service: api, allow: [192.0.2.0/24]}
  limited: {domain: limited.test, https: off, service: api, rate_limit: {requests: 2, per: 1h}}
  closed: {domain: closed.test, https: optional, service: api, maintenance: 'Back at "10" %[src] \$HOME'}
  hasty: {domain: hasty.test, https: off, service: api, timeout: 1s}
  legacy: {domain: legacy.test, https: off, service: legacy, wait: 100ms, haproxy: [balance source]}
  tcp: {port: 81, service: api, allow: [10.77.0.1]}
END
regrow apply --wait 1m
regrow proxy ca >roots.pem
is haproxy sh -c "ps -o user= -p $(pids 1 haproxy | paste -sd,) | sort -u"
exits 1 grep -rq 'PRIVATE KEY' n1 n1.log
# Warnings for each route would push the reason for a refusal out of HAProxy's output.
is 'Configuration file is valid' sh -c "cd /proc/$(pids 1 haproxy | tail -n 1)/cwd && haproxy -W -c -V -f haproxy.cfg 2>&1"

echo "--- domains and paths"
has '^HTTP/2 200.*web-.* /a\?b ' get -i 'https://shop.test/a?b'
has web- get --http1.1 https://SHOP.test -H 'Host: SHOP.test.:443'
has web- get https://any.shop.test
has web- get https://shop.test/apis
has 'x-raw: a b.*api-0  /v1\?a .*x-forwarded-prefix: /api' get -i 'https://shop.test/api/v1?a'
has 'api-0  / ' get https://shop.test/api
has '308.*location: https://shop.test/a\?b' get -i 'http://shop.test/a?b'
has '308.*location: https://shop.test/a\?b' get -i 'https://www.shop.test/a?b'
is 404 code http://other.test
is 404 code http://a.b.shop.test
exits 35 get https://other.test
is 'one two NOT_FOUND UNAVAILABLE' "$GRPC_PYTHON" grpc_echo.py rpc.test
is crash cat calls
has api-0 get http://any:81
exits '52|56' on 2 curl -s 10.77.0.1:81

echo "--- large and many headers"
for version in --http1.1 --http2; do
    is 200 code $version https://shop.test/cookies/7/4000
    is 200 code $version https://shop.test/cookies/450/1
    is 200 code $version https://shop.test -H "Cookie: $(printf 'c%d=%04000d; ' {1..7}{,})" -d a
done

echo "--- who gets in"
for path in /admin /admin/a /ADMIN //admin /%61dmin '/admin;a' /admin%2fa '/\admin'; do
    is 401 code --path-as-is "https://shop.test$path"
done
for path in /a/../admin /a/%2e%2e/admin /./admin; do is 400 code --path-as-is "https://shop.test$path"; done
has '^40[01]' code --http1.1 https://shop.test/admin -H 'Host: shop.test/a'
is 401 code https://shop.test/admin -u me:wrong
lacks '[Aa]uthorization' get --fail https://shop.test/admin -u 'me:p"a ss:#'
is 200 code https://shop.test/admin -u 'me:p"a ss:#'
for expected in 200 200 429; do is $expected code http://limited.test; done
# shellcheck disable=SC2016
has '503.*text/plain.*Back at "10" %\[src\] \$HOME' get -i http://closed.test
is 504 code http://hasty.test/slow/5
head -c 100K /dev/zero >form
for version in --http1.1 --http2; do
    post() { get -i "$version" -H Expect: --data-binary @form "$@"; }
    has '401.*www-authenticate: Basic realm="admin"' post https://shop.test/admin
    has '503.*Back at' post https://closed.test
    has '308.*location: https://shop.test/a\?b' post 'https://www.shop.test/a?b'
    has '404.*There is no route' post https://shop.test -H 'Host: other.test'
    has 403 post https://shop.test -H 'Host: office.test'
    has '429.*retry-after: 3600' post https://shop.test -H 'Host: limited.test'
done
forged=(-H 'X-Forwarded-For: 192.0.2.1' -H 'X-Real-IP: 192.0.2.1' -H 'X-Forwarded-Host: 192.0.2.1' -H 'Forwarded: for=192.0.2.1')
forged+=(-H 'X_Forwarded_For: 192.0.2.1' -H 'X-Real_IP: 192.0.2.1')
has 'x-forwarded-for: 10.77.0.1.x-forwarded-proto: https' get https://shop.test "${forged[@]}"
lacks -F 192.0 get --fail https://shop.test "${forged[@]}"

echo "--- an upload can be refused early, and a request that its client gives up ends"
head -c 5M /dev/zero >upload
for _ in {1..20}; do is 413 code --http1.1 https://shop.test/refuse -H Expect: --data-binary @upload; done
for method in GET POST; do exits 28 get https://shop.test/slow/600 -m 1 -X $method -d ''; done
soon has '"method":"POST".*"end":"C.*"method":"GET".*"end":"C' regrow logs route/web path=/slow/600

echo "--- a registered endpoint, by its host name, with its connections reused"
before=$(loads 1)
is 503 code http://legacy.test
echo '10.77.0.2 old-machine' >>hosts
start 2 legacy env INSTANCE=legacy ADDRESS=0.0.0.0 PORT=8000 python3 app.py
curl -fsS -X PUT -d '{"Name": "legacy", "Address": "old-machine", "Port": 8000}' 127.0.0.1:8500/v1/agent/service/register
soon has '^legacy' get http://legacy.test
is_reused() { [ "$(get http://legacy.test http://legacy.test | grep 'from port' | uniq | wc -l)" = 1 ]; }
soon is_reused
is "$before" loads 1

echo "--- traffic"
is 500 code 'https://shop.test/api/error?token=hunter2'
soon has 'api +3 +1 .*api-0 +3 +1 ' regrow status --wide
has 'regrow_route_endpoint_errors_total\{route="api",endpoint="api-0"\} 1' curl -s 127.0.0.1:8500/metrics
curl -s 127.0.0.1:8500/metrics | tee metrics | promtool check metrics
metric_names() { grep -oP 'regrow_(route|proxy)_\w+' "$1" | sed -E 's/_(bucket|count|sum)$//' | sort -u; }
is "$(metric_names "$REPOSITORY/docs/reference/routes.md")" metric_names metrics
has 'https://shop.test/api +api \(1 healthy\) +serving +cluster, until' regrow route ls
has 'https://shop.test/api.*<svg.*api-0' curl -s 127.0.0.1:8500/ui/route/api
has 'tcp://\*:81.*<svg' curl -s 127.0.0.1:8500/ui/routes
soon has '"status":500,"method":"GET","host":"shop.test","path":"/api/error",.*"server":"api-0"' regrow logs route/api 'status>=500'

echo "--- behind a load balancer"
echo 'proxy: {trusted: [10.77.0.2, 198.51.100.0/24]}' >>regrow.yaml
regrow apply --wait 1m
balanced() { on 2 curl -si 10.77.0.1 -H "Host: $1" "${@:2}"; }
is 403 code http://office.test "${forged[@]}"
has 'x-forwarded-for: 192.0.2.7' balanced office.test -H 'X-Forwarded-For: 203.0.113.1, 192.0.2.7, 198.51.100.1'
has 'x-forwarded-for: 2001:db8::1' balanced hasty.test -H 'X-Forwarded-For: [2001:db8::1]:4711, 198.51.100.1:80'
for chain in '192.0.2.7, 203.0.113.1' '192.0.2.7, unknown'; do has 403 balanced office.test -H "X-Forwarded-For: $chain"; done
has web- balanced shop.test -H 'X-Forwarded-Proto: https'
is 308 code http://shop.test -H 'X-Forwarded-Proto: https'
sed -i 's/^proxy: {/&proxy_protocol: true, /' regrow.yaml
regrow apply --wait 1m
has 'x-forwarded-for: 192.0.2.9' on 2 bash -c \
    'exec 3<>/dev/tcp/10.77.0.1/80; printf "PROXY TCP4 192.0.2.9 10.77.0.1 1 80\r\nGET / HTTP/1.0\r\nHost: office.test\r\n\r\n" >&3; cat <&3'

regrow down
soon is 0 count 1 haproxy
is '' find /dev/shm -type f
