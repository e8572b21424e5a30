#!/bin/bash
# Slow clients hold no worker. The buffer has limits, outlives the agent, and fails without losing a request.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

mkdir -p n1/proxy-buffer/bodies
mount -t tmpfs -o size=80m tmpfs n1/proxy-buffer/bodies
agent 1
cat >regrow.yaml <<END
cluster: shop
groups:
  web: {command: [python3, one_worker.py], domain: shop.test}
routes:
  files: {domain: files.test, service: web, buffer: all, max_body: 1m}
  stream: {domain: stream.test, service: web, buffer: off, forwarded_headers: basic}
END
regrow apply --wait 1m
regrow proxy ca >roots.pem
for size in 4K 1M 3M 100M; do dd if=/dev/urandom of=$size bs=$size count=1 iflag=fullblock status=none; done
digest() { sha256sum "$1" | cut -c -64; }
post() { get "https://$1" -H Expect: --data-binary "@$2" "${@:3}"; }
buffer() { pgrep --ns $$ --nslist net -f '^/proc/self/exe proxy-buffer'; }
stalled() { # NAME DOMAIN WORD…: a client, until `finish NAME`
    start 1 "$1" python3 slow_client.py "$2" "$1.end" "${@:3}"
    soon grep stalled "$1.log"
}
finish() { touch "$1.end" && wait "$(<"$1.pid")" && tail -n 1 "$1.log"; }
ends_with() { finish "$1" >result && is "$2" cat result; }
used_kib() { df --output=used n1/proxy-buffer/bodies | tail -n 1 | xargs; }
is haproxy ps -o user= -p "$(buffer)"

echo "--- headers"
has 'X_FORWARDED_HOST=shop.test .*X_REAL_IP=10.77.0.1' get https://shop.test -H 'X-Real-IP: 192.0.2.1'
lacks 'FORWARDED_HOST|REAL_IP' get https://stream.test
lacks REGROW post files.test 1M -H 'Transfer-Encoding: chunked'

echo "--- slow clients, through a restart of the agent and a reload"
stalled short shop.test upload 4K
stalled padded shop.test upload 4K 29000
stalled long shop.test upload 3M
stalled download files.test download
is 200 code https://shop.test
stop KILL n1
agent 1
echo '  new: {domain: new.test, service: web}' >>regrow.yaml
regrow apply --wait 1m
ends_with short "$(digest 4K)"
ends_with padded "$(digest 4K)"
ends_with long "$(digest 3M)"
ends_with download 50000000
soon is 0 used_kib
soon has '"status":200,"method":"POST".*"server":"web-0"' regrow logs route/web method=POST

echo "--- without the buffer, the same client holds the worker"
stalled streamed stream.test upload 3M
exits 28 get -m 2 https://shop.test
ends_with streamed "$(digest 3M)"

echo "--- bodies of unknown length, and the limit"
for version in --http1.1 --http2; do
    for length in '' 'Transfer-Encoding: chunked'; do
        has "^$(digest 1M)" post files.test 1M $version -H "$length"
        has '413 Payload Too Large' post files.test 3M $version -H "$length"
    done
done
# HAProxy 2.6 can reset the stream before curl has read the refusal, so only the log is sure to show it.
code --http2 https://files.test -X GET -T - <4K || true
soon has '"status":411' regrow logs route/files

echo "--- a body that the disk cannot take is streamed"
has "^$(digest 100M)" post shop.test 100M
soon has 'short of disk space' regrow logs regrow-proxy-buffer
soon is 0 used_kib

echo "--- the buffer is killed"
kill -KILL "$(buffer)"
has "^$(digest 3M)" post shop.test 3M
soon has "^$(digest 3M)" post shop.test 3M -H 'Transfer-Encoding: chunked'
regrow status --wait 1m
regrow down
soon exits 1 buffer
