#!/bin/bash
# A version that passes its check and fails a fifth of its requests is rolled back by its canary, and never exceeds its share.
# A good one passes, and a person can decide earlier. Two proxies have clients, from host 3.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

for host in 1 2; do own_node $host; done
cp "$REPOSITORY/tests/apps/canary.py" shop
cat >shop/regrow.yaml <<END
app: shop
sandbox: false
environment: {HITS: "$PWD/hits"}
groups:
  web:
    command: [python3, canary.py]
    size: 2
    drain: 0s
    check: {http: /version, timeout: 10s}
    update: {canary: {share: 10%, for: 10m}}
  worker:
    command: [python3, canary.py]
    drain: 0s
    check: {http: /version, timeout: 10s}
routes:
  web: {domain: "*", service: web, https: off}
END
page() { curl -fsS --unix-socket n1/regrow.sock "http://localhost$1"; }

echo 1 >shop/version
deploy
web_before=$(group_pids shop-web)
worker_before=$(group_pids shop-worker)
echo 'function delay() return 20 end' >fast.lua
for host in 1 2; do start 3 load$host wrk -t1 -c2 -d30m --timeout 40s -s fast.lua http://10.77.0.$host/; done

echo 2 >shop/version
echo status >shop/broken
has 'was rolled back: group/shop-web: the canary failed: it has more errors \(new version: [0-9]+ of [0-9]+ requests failed' exits 1 deploy
soon is '3 1' versions
is "$web_before" group_pids shop-web
is "$worker_before" group_pids shop-worker
# From its first request on, and in every stretch of 100. Each proxy can be one request ahead.
awk '$1 == 2 { new++ } new { sum[++all] = new; if (new > all / 10 + 2 || new - sum[all - 100] > 13) exit 1 } END { if (new < 25) exit 1 }' hits
for host in 1 2; do stop INT load$host; rm load$host.log; done

# Requests without an answer: HAProxy repeats the first kind elsewhere, and the client gives up on the second.
sed -i 's/https: off/&, timeout: 2s/' shop/regrow.yaml
start 3 impatient curl -s --max-time 0.3 --rate 100/s 'http://10.77.0.1/[1-20000]'
for fault in close hang; do
    echo $fault >shop/broken
    has 'the canary failed: it has more errors' exits 1 deploy
done
stop TERM impatient
sed -i 's/, timeout: 2s//' shop/regrow.yaml

for host in 1 2; do start 3 load$host wrk -t1 -c2 -d30m --timeout 40s -s fast.lua http://10.77.0.$host/; done
rm shop/broken
echo 3 >shop/version
start 1 deploy regrow deploy -C shop
soon has 'the canary has [0-9]+ s left \(new version: 0 of [1-9]' regrow explain group/shop-web
has 'canary of group/shop-web comes first' regrow explain group/shop-worker
has 'Promote.*Abort.*new, up to 10%.*rolled back' page /ui/deploy/shop
regrow deploy promote --data n2
wait "$(<deploy.pid)"
soon is '3 3' versions
has 'the canary was promoted \(by owner\)' regrow events
has 'no canary that waits' exits 3 regrow group abort shop-web

echo 4 >shop/version
sed -i 's/for: 10m/for: 4s/' shop/regrow.yaml
has 'group/shop-web: the canary passed: .*new version: 0 of [1-9]' deploy
has 'back to.*group/shop-web' page '/ui/change?do=back&name=shop'
regrow rollback --app shop
soon is '3 3' versions
for host in 1 2; do end_load load$host; done
