#!/bin/bash
# A POST is never sent twice, neither by the proxy nor by a client, and it meets no connection that the app is closing.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
let_groups_write

agent 1
cat >regrow.yaml <<END
cluster: shop
groups:
  web: {command: [python3, app.py], check: /up, domain: shop.test, environment: {KEEP_ALIVE_SECONDS: 2}}
routes:
  hasty: {domain: hasty.test, service: web, timeout: 1s}
END
regrow apply --wait 1m
regrow proxy ca >roots.pem

fails_once() { # STATUS URL FLAG…: as the second request of a connection, which a client repeats if that is closed
    install -m 666 /dev/null posts
    has "web-.*$1" get "${2%/*}" "$2" -d body "${@:3}"
    is $'body\nbody' cat posts
}

echo "--- the app hangs up, or does not respond"
for version in --http2 --http1.1; do
    fails_once '502 Bad Gateway' https://shop.test/hang-up $version
    fails_once '502 Bad Gateway' https://shop.test/hang-up $version -X DELETE
done
soon has 'regrow_route_endpoint_errors_total\{route="web",endpoint="web-0"\} 4' curl -s 127.0.0.1:8500/metrics
has '504 Gateway Time-out' get https://hasty.test/slow/5 -d body

echo "--- it hangs up after an interim response"
get https://shop.test/hint
for version in --http2 --http1.1; do
    fails_once '502 Bad Gateway' https://hasty.test/hang-up $version -H 'Expect: 100-continue'
    fails_once '502 Bad Gateway' https://shop.test/hint-and-hang-up $version
done
soon has '"status":502,"method":"POST".*"server":"web-0"' regrow logs route/web path=/hint-and-hang-up
lacks regrow- get --fail -i https://shop.test -d a

echo "--- connections are reused, and closed before the app would close them"
ports() { get "$@" -d a | grep -o 'from port.*' | sort -u | wc -l; }
soon is 1 ports 'https://hasty.test/[1-3]'
get --parallel 'https://hasty.test/slow/0[0-9]' -d a >/dev/null
soon is '' ss -Htn state established '( sport >= 20000 and sport < 30000 )'
exits 1 test -e idle
