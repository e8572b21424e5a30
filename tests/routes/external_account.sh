#!/bin/bash
# An authority that requires an external account says so, and issues a certificate with the right key.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

key=$(openssl rand 32 | basenc --base64url | tr -d =)
authority 2 3600 "{\"externalAccountBindingRequired\": true, \"externalAccountMACKeys\": {\"kid-1\": \"$key\"}}"
agent 1 --address 10.77.0.1
regrow secret new-key master.key
echo '10.77.0.1 shop.example.com' >>hosts
apply() { # KEYS: more of `acme`
    printf '%s\n' 'cluster: shop' "proxy: {acme: {directory: 'https://10.77.0.2:14000/dir', ca: pebble.pem, $1}}" \
        'groups: {web: {command: [python3, app.py], domain: shop.example.com}}' >regrow.yaml
    regrow apply
}
retried() { regrow route retry && "$@"; }

apply ''
soon has 'externalAccountRequired.*set .proxy.acme.external_account' regrow explain route/web
echo 'not base64!' | regrow secret set eab
apply 'external_account: {id: kid-1, hmac: {secret: eab}}'
soon has 'hmac. is not base64' regrow explain route/web
echo "$key" | regrow secret set eab
soon retried is 200 code https://shop.example.com
exits 1 grep -rF -e "$key" n1 n1.log
