#!/bin/bash
# A provider with an HTTP API that refuses the token or throttles is reported, and nothing changes. Host 2 stands in for Cloudflare.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

provider_api api.cloudflare.com
start 2 cloudflare python3 cloudflare.py
SSL_CERT_FILE=$PWD/ca.pem agent 1 --address 10.77.0.1
regrow secret new-key master.key
echo wrong-token | regrow secret set dns
apply() { # ADDRESSES
    cat >regrow.yaml <<END
cluster: prod
proxy:
  dns: {provider: cloudflare, token: {secret: dns}, addresses: {$1}}
routes:
  shop: {domain: [shop.example.com, shop.old.example.com], redirect: "https://example.net", https: off}
END
    regrow apply
}
explains() { has "$1" regrow explain route/shop; }

apply ''
soon explains 'no node that serves has a public address'
apply 'n1: [203.0.113.1, "2001:db8::1"]'
soon explains 'Cloudflare has failed.*403.*Invalid access token'
lacks wrong-token sh -c 'regrow explain route/shop; regrow events; regrow status --json; cat n1.log'
echo right-token | regrow secret set dns
both=$'shop.example.com A 203.0.113.1\nshop.example.com AAAA 2001:db8::1'
# Only once, because each retry starts a running attempt anew.
regrow route retry
soon is "$both" cat records
soon explains 'shop.old.example.com points to 192.0.2.1'

touch throttled
apply 'n1: [203.0.113.2]'
soon explains 'cannot update shop.example.com in DNS.*429'
is "$both" cat records
rm throttled
regrow route retry
soon is 'shop.example.com A 203.0.113.2' cat records
soon has 'shop.example.com points to 203.0.113.2' regrow events

echo "--- a name stays behind Cloudflare's proxy when its last record is replaced"
touch proxied
apply 'n1: [203.0.113.3]'
soon is 'shop.example.com A 203.0.113.3 proxied' cat records
