#!/bin/bash
# A deploy fails if the app does not start with a new secret, and no deploy breaks another app.
# shellcheck source=tests/apps/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
cat >shop/regrow.yaml <<'END'
app: shop
sandbox: false
groups:
  web:
    command: [sh, -c, 'test -e "$$DB" || { echo no database >&2; exit 1; }; exec busybox httpd -f -p "$$PORT"']
    environment: {DB: {secret: db}}
    check: {tcp: true}
    backoff: {first: 100ms}
    drain: 0s
END
touch first
echo "$PWD/first" | regrow secret set db
deploy
echo "$PWD/second" | regrow secret set db
has 'shop fails.*group/shop-web.*secret `db`' exits 1 deploy
has 'failed.*group/shop-web' regrow deploy ls
has '"failure": ?"group/shop-web' exits 1 deploy --json
touch second
deploy
has "DB=$PWD/second" xargs -0a "/proc/$(group_pids shop-web | jq '.[0]')/environ"

echo "--- an app that another one calls"
mkdir shop-admin
cat >shop-admin/regrow.yaml <<'END'
app: shop-admin
external: [shop-web]
environment: {SHOP: "${instance.shop-web-0}"}
jobs: {report: {exec: {command: ["true"]}}}
END
regrow deploy -C shop-admin
has 'job/shop-admin-report calls group/shop-web.*--force' exits 3 regrow app rm shop --yes
sed -i s/web:/front:/ shop/regrow.yaml
has 'job/shop-admin-report calls group/shop-web' exits 3 deploy
sed -i s/instance.shop-web-0/service.shop-web/ shop-admin/regrow.yaml
regrow deploy -C shop-admin
has 'job/shop-admin-report calls service/shop-web' exits 3 regrow app rm shop --yes
regrow app rm shop --yes --force
