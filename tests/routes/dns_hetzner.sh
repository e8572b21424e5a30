#!/bin/bash
# An interrupted change leaves no long TTL, and an alias is left alone. Host 2 stands in for Hetzner.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

provider_api api.hetzner.cloud
touch ttl-fails alias
start 2 hetzner python3 hetzner.py
SSL_CERT_FILE=$PWD/ca.pem agent 1 --address 10.77.0.1
regrow secret new-key master.key
echo token | regrow secret set dns
cat >regrow.yaml <<'END'
cluster: prod
proxy:
  dns: {provider: hetzner, token: {secret: dns}, zones: [example.com], addresses: {n1: [203.0.113.1]}}
routes:
  shop: {domain: [shop.example.com, www.example.com], redirect: "https://example.net", https: off}
END
regrow apply
soon is 'shop 3600 203.0.113.1' cat records
rm ttl-fails
soon is 'shop 60 203.0.113.1' cat records

soon has 'www.example.com is an alias of cdn.example.net' regrow explain route/shop
rm alias
regrow route retry
soon is $'shop 60 203.0.113.1\nwww 60 203.0.113.1' cat records
