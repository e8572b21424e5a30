#!/bin/bash
# The records of an apex and of a wildcard follow a node's address. Host 2 stands in for DigitalOcean.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

provider_api api.digitalocean.com
start 2 digitalocean python3 digitalocean.py
SSL_CERT_FILE=$PWD/ca.pem agent 1 --address 10.77.0.1
regrow secret new-key master.key
echo wrong-token | regrow secret set dns
apply() { # ADDRESSES
    cat >regrow.yaml <<END
cluster: prod
proxy:
  dns: {provider: digitalocean, token: {secret: dns}, zones: [example.com, example.org], addresses: {n1: [$1]}}
routes:
  shop: {domain: [example.com, "*.example.com"], redirect: "https://example.net", https: off}
  other: {domain: example.org, redirect: "https://example.net", https: off}
END
    regrow apply
}

apply '203.0.113.1, "2001:db8::1"'
soon has 'DigitalOcean refuses the token' regrow explain route/shop
echo right-token | regrow secret set dns
regrow route retry
soon is $'* 60 A 203.0.113.1\n* 60 AAAA 2001:db8::1\n@ 60 A 203.0.113.1\n@ 60 AAAA 2001:db8::1' cat records
soon has 'DigitalOcean has no zone example.org' regrow explain route/other

apply 203.0.113.2
soon is $'* 60 A 203.0.113.2\n@ 60 A 203.0.113.2' cat records
