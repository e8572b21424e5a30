#!/bin/bash
# Without a check, a release must respond as well as the last one did. Each failure names its cause.
# shellcheck source=tests/apps/lib.sh
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
cp "$REPOSITORY/tests/apps/server.pl" shop
echo one >shop/version
cat >shop/regrow.yaml <<'END'
app: shop
groups:
  web: {command: [perl, server.pl], domain: shop.test, drain: 0s, update: {health_within: 16s}}
END
change() { regrow env "$@" --app shop; }

echo "--- a first release of only errors gets no URL, and does not hold up its repair"
echo STATUS=500 >first.env
exits 1 deploy --env-file first.env --json >result
is '[]' jq .urls result
has 'https://shop.test responds with status 500' jq .failure result
has 'responds with status 501' exits 1 change set STATUS=501
echo STATUS=302 >first.env
has 'shop.test does not serve: it redirects without end' exits 1 deploy --env-file first.env
has 'shop  degraded.*route/shop-web  site: it redirects without end' regrow status --app shop
has 'site: it redirects without end' regrow explain route/shop-web
has 'PROBLEM  The site of route shop-web does not work' exits 1 regrow doctor
change set STATUS=404
has 'shop  healthy' regrow status --app shop
change unset STATUS

echo "--- a later one never gets a request"
regrow proxy ca >roots.pem
web=$(group_pids shop-web)
has 'rolled back.*GET / gets status 500' exits 1 change set STATUS=500
has 'rolled back.*redirects without end' exits 1 change set STATUS=301
is "$web" group_pids shop-web
is 'one -' get https://shop.test

echo "--- causes"
exits 1 change set LISTEN=0.0.0.0:3000 &>result
has 'listens on port 3000: use .PORT' cat result
lacks firewall cat result
# shellcheck disable=SC2016
sed -i 's/drain:/environment: {LISTEN: "127.0.0.1:${PORT}"}, &/' shop/regrow.yaml
has 'listens only on 127.0.0.1: use .ADDRESS' exits 1 deploy
sed -i 's/perl,/perl7,/' shop/regrow.yaml
has 'rolled back.*perl7' exits 1 deploy
# The slot of the failed instance is removed after the verdict.
soon is "$web" group_pids shop-web

echo "--- a site that breaks and recovers without a release"
sed -i 's/perl7,/perl,/; s/environment: {[^ ]* "[^"]*"}, //' shop/regrow.yaml
deploy --message repaired
get https://shop.test/break
breaks() { get https://shop.test && has 'shop  degraded.*status 500' regrow status --app shop; }
# The traffic is read once a minute.
soon breaks || soon breaks
has '1 healthy. +broken' regrow route ls
get https://shop.test/repair
soon has 'shop  healthy' regrow status --app shop
