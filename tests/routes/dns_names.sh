#!/bin/bash
# With `proxy.dns` and `apps_domain`, new names get records and certificates without a step by hand. Host 2 has BIND and the authority.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
# shellcheck source=tests/routes/bind.sh
. "$REPOSITORY/tests/routes/bind.sh"

name_server 2 'old A 10.77.0.1' 'team NS ns.example.net.'
AUTHORITY_DNS=10.77.0.2:53 authority 2 3600
agent 1 --address 10.77.0.1
regrow secret new-key master.key
echo 'bm90IHRoZSBrZXk=' | regrow secret set dns
cat >regrow.yaml <<'END'
cluster: prod
proxy:
  apps_domain: apps.example.com
  acme: {directory: "https://10.77.0.2:14000/dir", ca: pebble.pem}
  dns: {provider: rfc2136, server: 10.77.0.2, key: regrow, token: {secret: dns}, wait: 0s, addresses: {n1: [10.77.0.1]}}
groups:
  site: {command: [python3, app.py], check: /up, domain: example.com}
routes:
  old: {domain: old.example.com, service: site, https: off}
END

echo "--- a wrong key is reported, also for a name that needs no change"
regrow apply
soon has 'cannot update example.com in DNS.*does not accept the TSIG key' regrow explain route/site
soon has 'cannot update old.example.com in DNS.*does not accept the TSIG key' regrow explain route/old
tsig_secret | regrow secret set dns
regrow route retry
soon lacks 'cannot update' regrow status
retried() { regrow route retry && "$@"; }
soon retried is 200 curl -sS -o /dev/null -w '%{http_code}' https://example.com
is 1 orders

echo "--- an app without a domain, and a copy of one with a domain, share one record and one certificate"
mkdir blog wiki
cp app.py blog
cp app.py wiki
echo 'web: python3 app.py' >blog/Procfile
cat >wiki/regrow.yaml <<'END'
app: wiki
groups:
  wiki-web: {command: [python3, app.py], check: /up, domain: wiki.example.com}
routes:
  wiki-web: {allow: [10.77.0.1]}
END
has 'https://blog.apps.example.com' sh -c 'cd blog && regrow deploy --build local 2>&1'
soon is 200 curl -sS -o /dev/null -w '%{http_code}' https://blog.apps.example.com
(cd wiki && regrow deploy --as staging)
copy=$(regrow route ls | grep -oP 'https://\S*staging\S*.apps.example.com')
soon is 200 curl -sS -o /dev/null -w '%{http_code}' "$copy"
is 403 on 2 curl -sS -o /dev/null -w '%{http_code}' "$copy"
is 2 orders
is 1 points_to anything.apps
is '' dig +short _acme-challenge.apps.example.com TXT

echo "--- a default name that is removed does not return"
(cd blog && regrow domain rm blog.apps.example.com && touch new && regrow deploy --build local)
lacks blog.apps regrow route ls

echo "--- a customer's domain that points nowhere fails its route, and not the cluster"
cat >>regrow.yaml <<'END'
  customer: {domain: shop.customer.example.net, service: site}
  delegated: {domain: www.team.example.com, service: site, https: off}
END
sed -i 's/wait: 0s/wait: 0s, zones: [example.com]/' regrow.yaml
has 'route/customer.*no address in DNS' exits 6 regrow apply --wait 8s
soon has '"health": "healthy"' regrow status --json
has 'is in none of .proxy.dns.zones.' regrow explain route/customer
soon has 'delegated to another zone' regrow explain route/delegated
