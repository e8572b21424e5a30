#!/bin/bash
# A site of three has a fourth instance during an update. No request fails, also in a rollback, and three remain.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
cp "$REPOSITORY/tests/apps/server.pl" shop
echo one >shop/version
cat >shop/regrow.yaml <<'END'
app: shop
groups:
  web: {command: [perl, server.pl], size: 3, check: /, domain: shop.test}
END
instances() { group_pids shop-web | jq length; }

deploy
regrow proxy ca >roots.pem
echo "10.77.0.1 shop.test" >>hosts
start_load 1 visitors https://shop.test
lacks shop-web-3 all_events

echo two >shop/version
deploy
has 'shop-web-3 +passing' all_events
soon is 3 instances
is 'two -' get https://shop.test

echo 'exit 1;' >shop/server.pl
has 'rolled back' exits 1 deploy
soon is 3 instances
is 'two -' get https://shop.test
end_load visitors
