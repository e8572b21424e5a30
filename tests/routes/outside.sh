#!/bin/bash
# A server outside the cluster must prove its name, and a visitor behind a load balancer is sent to the usual port.
# shellcheck source=tests/routes/lib.sh disable=SC2016
. "$REPOSITORY/tests/routes/lib.sh"

self_signed honest DNS:honest.test
self_signed forged DNS:forged.test
mkdir authorities
cp honest.pem authorities
mount --bind authorities /etc/ssl/certs
start 2 honest openssl s_server -quiet -www -accept 4431 -cert honest.pem -key honest.key
start 2 forged openssl s_server -quiet -www -accept 4432 -cert forged.pem -key forged.key
regrow secret new-key master.key
agent 1 --master-key master.key

cat >regrow.yaml <<'END'
cluster: shop
proxy: {http: 8080, https: 8443}
routes:
  honest: {domain: [honest.test, other.test], service: honest, protocol: https, verify: true, wait: 1s}
  forged: {domain: forged.test, service: forged, protocol: https, wait: 1s}
  unchecked: {domain: unchecked.test, service: forged, protocol: https, verify: false, wait: 1s}
END
has 'add `verify: true`' exits 2 regrow apply
sed -i '/forged:/s/wait/verify: true, &/' regrow.yaml
regrow apply
fetch() { curl -sSk -m 10 --connect-to ::127.0.0.1: "$@"; }
status() { fetch -o /dev/null -w '%{http_code}' "https://$1.test:8443"; }
soon is 503 status honest

echo "--- the servers come after the configuration"
for service in honest:4431 forged:4432; do
    echo "{\"service\": {\"name\": \"${service%:*}\", \"address\": \"10.77.0.2\", \"port\": ${service#*:}}}" >service.json
    regrow service register service.json
done
for domain in honest unchecked; do soon is 200 status $domain; done
for domain in forged other; do has '^50[23]' status $domain; done

echo "--- redirects"
redirect() { fetch -o /dev/null -w '%{redirect_url}' "$@" http://honest.test:8080/a; }
is https://honest.test:8443/a redirect
is https://honest.test/a redirect -H 'Host: honest.test'
