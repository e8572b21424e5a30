#!/bin/bash
# Each reason for a missing certificate is named, costs no needless order, and leaves the other domains alone.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

authority 2 3600
start 2 stranger busybox httpd -f -p 80
agent 1 --address 10.77.0.1
regrow secret new-key master.key
echo -n hunter2 | regrow secret set dns-token
cat >set-txt <<'END'
#!/bin/sh
[ -e dns-works ] || { echo "bad token $TOKEN"; exit 1; }
echo "$1 $2" >>dns-calls
[ "$1" = cleanup ] || touch busy
[ "$1" = cleanup ] || curl -fsS 10.77.0.2:8055/set-txt -d "{\"host\": \"$2\", \"value\": \"$3\"}"
END
chmod +x set-txt
cat >regrow.yaml <<'END'
cluster: shop
proxy:
  acme:
    directory: https://10.77.0.2/dir
    ca: pebble.pem
    dns: {command: [./set-txt], secrets: {TOKEN: {secret: dns-token}}, wait: 0s}
notify: {ops: {webhook: {url: "http://127.0.0.1:9/", secret: {secret: dns-token}}}}
groups:
  web: {command: [python3, app.py], check: /up, domain: shop.example.com}
routes:
END
route() { # NAME [DOMAIN]
    echo "10.77.0.1 $1.example.com" >>hosts
    echo "  $1: {domain: '${2:-$1.example.com}', service: web}" >>regrow.yaml
    regrow apply
}
retried() { regrow route retry && "$@"; }
explains() { has "$2" regrow explain "route/$1"; }

echo "--- DNS, and an authority that is down"
regrow apply
soon explains web 'no address in DNS.*add an A record for shop.example.com .*10.77.0.1'
soon has route/web curl -s 127.0.0.1:8500/api/notify
soon has 'regrow_route_certificate_failures\{domain="shop.example.com"\} [1-9]' curl -s 127.0.0.1:8500/metrics
echo '10.77.0.2 shop.example.com' >hosts
soon retried explains web 'cannot reach the authority 10.77.0.2.*keeps trying'
start 2 directory python3 directory.py
soon retried explains web 'A record leads to 10.77.0.2, where another server answers \(404'
stop TERM stranger
soon retried explains web 'port 80 does not answer'
is 0 orders
echo '10.77.0.1 shop.example.com' >>hosts
soon retried is 200 code https://shop.example.com
has 'also leads to 10.77.0.2' exits '0|1' regrow doctor
iptables -I INPUT -p tcp --dport 443 -j DROP
has 'leads to 10.77.0.1, where port 80 answers, but port 443 does not' exits 1 regrow doctor
iptables -D INPUT -p tcp --dport 443 -j DROP

echo "--- 429"
echo 8 >limited
route limited
soon grep -q limited directory.log
rm limited
soon explains limited '429.*too many new orders.*waits as long as it asks'
stop KILL n1
agent 1 --address 10.77.0.1
soon retried is 200 code https://limited.example.com
awk '/^limited/ { at = $2 } at && /^ordered .* limited/ { waited = $2 - at; exit } END { exit waited < 8 }' directory.log
is 2 orders

echo "--- a name that also leads to a failed node, which the authority tries"
echo '10.77.0.2 split.example.com' >>hosts
curl -fsS 10.77.0.2:8055/add-a -d '{"host": "split.example.com", "addresses": ["10.77.0.2"]}'
route split
soon explains split 'also leads to 10.77.0.2.*the authority refuses: .*connection refused.*regrow route retry.*next attempt to get one in [23]m'
curl -fsS 10.77.0.2:8055/clear-a -d '{"host": "split.example.com"}'
soon retried is 200 code https://split.example.com
is 4 orders

echo "--- a wildcard, whose record stays until the authority has answered"
route any '*.example.com'
soon explains any 'proxy.acme.dns.* failed.*bad token'
exits 1 grep -r hunter2 n1 n1.log
touch dns-works
soon retried explains any '503.*busy'
exits 1 grep cleanup dns-calls
rm busy
soon retried is 200 code https://whatever.example.com
is $'present _acme-challenge.example.com.\ncleanup _acme-challenge.example.com.' uniq <(tail -n 2 dns-calls)

echo "--- a name below the wildcard needs no order"
route cdn
regrow status --wait 1m
is "$(served_serial whatever.example.com)" served_serial cdn.example.com
has 'https://cdn.example.com .* serving +10.77.0.2 for \*.example.com, until' regrow route ls

echo "--- a route that comes back has its certificate"
sed -i '/^  split/d' regrow.yaml
regrow apply --wait 1m
route split
regrow status --wait 1m
is 5 orders

echo "--- behind a CDN that redirects to HTTPS"
cat >cdn.cfg <<'END'
frontend http
  mode http
  bind :80
  http-request deny if { hdr(host) guarded.example.org }
  http-request redirect location https://%[hdr(host),field(1,:)]%[path]
listen https
  bind :443
  server origin 10.77.0.1:443
END
start 3 cdn haproxy -db -n 100 -f cdn.cfg
echo '10.77.0.3 cdn.example.com new.example.org guarded.example.org' >>hosts
curl -fsS 10.77.0.2:8055/add-a -d '{"host": "cdn.example.com", "addresses": ["10.77.0.3"]}'
# The removed wildcard still serves the first name, like a certificate that a renewal would replace.
sed -i '/^  any/d' regrow.yaml
route new new.example.org
soon has 'cdn.example.com has a certificate' regrow events
soon explains new 'redirects to HTTPS.*let it pass /.well-known/acme-challenge/ on by HTTP'
route guarded guarded.example.org
soon explains guarded 'refuses the challenge \(403.*if that is your CDN'
is 6 orders

echo "--- the authority has lost the account, and asks for an early renewal"
stop TERM pebble
authority 2 120
touch revoked
route early
soon grep -q 'early.example.com .*replaces' directory.log
is 200 code https://shop.example.com
