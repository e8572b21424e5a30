#!/bin/bash
# Records at Route 53 follow a node's address. A private zone, an alias and weighted records are left alone. moto stands in for AWS.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

MOTO_EC2_LOAD_DEFAULT_AMIS=false moto
"$MOTO_PYTHON" route53.py create
AWS_ENDPOINT_URL_ROUTE_53=$AWS_ENDPOINT_URL agent 1 --address 10.77.0.1
regrow secret new-key master.key
echo testing | regrow secret set dns
apply() { # ADDRESSES
    cat >regrow.yaml <<END
cluster: prod
proxy:
  dns: {provider: route53, key: testing, token: {secret: dns}, addresses: {n1: [$1]}}
routes:
  shop: {domain: [example.com, "*.shop.example.com"], redirect: "https://example.net", https: off}
  cdn: {domain: cdn.example.com, redirect: "https://example.net", https: off}
  split: {domain: split.example.com, redirect: "https://example.net", https: off}
END
    regrow apply
}

apply '203.0.113.1, 203.0.113.2, "2001:db8::1"'
soon is '*.shop.example.com. 60 2001:db8::1
*.shop.example.com. 60 203.0.113.1
*.shop.example.com. 60 203.0.113.2
example.com. 60 2001:db8::1
example.com. 60 203.0.113.1
example.com. 60 203.0.113.2
split.example.com. 60 192.0.2.1' "$MOTO_PYTHON" route53.py list
soon has 'cdn.example.com is an alias of lb.example.net' regrow explain route/cdn
soon has 'it has a routing policy at Route 53' regrow explain route/split

apply 203.0.113.2
soon is '*.shop.example.com. 60 203.0.113.2
example.com. 60 203.0.113.2
split.example.com. 60 192.0.2.1' "$MOTO_PYTHON" route53.py list
