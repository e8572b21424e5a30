#!/bin/bash
# The keys for sticky sessions, responses, logins and HTTPS to a service do what the guide says.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
let_groups_write

regrow secret new-key master.key
for host in 1 2; do member $host --address 10.77.0.$host; done
self_signed inner DNS:inner
policy="default-src 'self' \"%[src]\" \$HOME #a\\b  $(printf 'x%.0s' {1..5000})"
cat >regrow.yaml <<END
cluster: shop
groups:
  web: {command: [python3, app.py], size: 3, check: /up, domain: shop.test}
  login: {command: [python3, login.py], domain: login.test}
  secure: {command: [python3, login.py, inner.pem, inner.key], user: root, domain: secure.test}
routes:
  web: {sticky: true, buffer: requests}
  secure: {protocol: https}
  styled:
    domain: styled.test
    service: web
    https: optional
    timeout: 1s
    compress: true
    hsts: 365d
    headers: {Content-Security-Policy: $(jq -n --arg text "$policy" '$text'), Server: ""}
    error_page: '<p>Sorry, "%s" ü</p>'
  empty: {domain: empty.test, https: off, service: none, wait: 10ms, error_page: Nobody here}
  private: {domain: private.test, service: web, forward_auth: {route: login, path: "/verify?a=%20", copy_headers: [Remote-User]}}
  orphan: {domain: orphan.test, service: web, forward_auth: {route: missing, path: /}}
END
regrow apply --wait 1m
regrow proxy ca >roots.pem
lacks WARNING sh -c "cd /proc/$(pids 1 haproxy | tail -n 1)/cwd && haproxy -W -c -f haproxy.cfg"
head -c 100K /dev/zero | tr '\0' a >form

echo "--- sticky sessions"
instance() { get "https://shop.test" "$@" | grep -oa '^web-[0-9]'; }
from() { instance --interface "10.77.0.$1" "${@:2}"; }
for address in {100..119}; do ip address add "10.77.0.$address/32" dev lo; done
by_address() { for address in {100..119}; do from "$address"; done; }
by_address >first
[ "$(sort -u first | wc -l)" -gt 1 ]
is "$(<first)" via 2 by_address
has 'set-cookie: regrow-web=[0-9a-f]+; path=/; HttpOnly; Secure; SameSite=Lax' get -i https://shop.test
keeps_its_instance() { # ADDRESS
    local own
    rm -f jar
    own=$(from "$1" -c jar)
    for address in {100..104}; do
        is "$own" via 2 from "$address" -b jar -c jar
        is "$own" from "$address" -b jar -c jar --data-binary @form -H Expect:
        is "$own" from "$address" -b jar -c jar -d a -H 'Expect: 100-continue'
    done
}
keeps_its_instance 100
regrow group scale web 4 --wait 1m
by_address >second
for address in {120..159}; do
    ip address add "10.77.0.$address/32" dev lo
    [ "$(from "$address")" != web-3 ] || break
done
is web-3 from "$address"
keeps_its_instance "$address"
echo '  new: {domain: new.test, https: off, service: web}' >>regrow.yaml
sed -i 's/size: 3/size: 4/' regrow.yaml
regrow apply --wait 1m
is "$(<second)" by_address

echo "--- responses"
header() { get -o /dev/null -w "%header{$1}" "${@:2}"; }
for path in / /large/100000; do is "$policy" header content-security-policy "https://styled.test$path"; done
is '' header server https://styled.test
is max-age=31536000 header strict-transport-security https://styled.test
is '' header strict-transport-security http://styled.test
is gzip header content-encoding --compressed https://styled.test/large/100000
is 100000 sh -c 'curl -sS --compressed --connect-to ::10.77.0.1: https://styled.test/large/100000 | wc -c'
is '' header content-encoding https://styled.test/large/100000
is '' header content-encoding --compressed https://shop.test/large/100000
sorry='text/html;charset=utf-8.*<p>Sorry, "%s" ü</p>'
has "504.*$sorry" get -i https://styled.test/slow/3
has "504.*$sorry" get -i https://styled.test/slow/3 -d a
has "502.*$sorry" get -i https://styled.test/hang-up -d a
has '503.*text/plain.*Nobody here' get -i http://empty.test

echo "--- forward authentication"
forged=(-H 'Remote-User: root' -H 'Remote_User: root' -H 'X-Forwarded-Uri: /root' -H 'X-Forwarded-Host: root')
for version in --http1.1 --http2; do
    asked="/verify\\?a=%20 \\['POST', 'https', 'private.test', '/a\\?b', '10.77.0.1'\\]"
    get -i $version 'https://private.test/a?b' --data-binary @form "${forged[@]}" >refusal
    for part in '^HTTP/[.12]+ 302' 'location: https://login.test/' 'a=1.*b=2' "$asked"; do has "$part" cat refusal; done
    has 'web-.*remote-user: ann' get $version https://private.test -b session=good --data-binary @form
    lacks 'root|not copied' get $version --fail https://private.test -b session=good "${forged[@]}"
done
has '^50[23]' code https://private.test -b session=crash
is 503 code https://orphan.test -b session=good

echo "--- a service that speaks HTTPS"
has '^/a ' get https://secure.test/a
regrow group restart secure --wait 1m
has '^/a ' get https://secure.test/a
