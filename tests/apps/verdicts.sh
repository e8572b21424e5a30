#!/bin/bash
# A deploy fails if the app does not start with a new variable, and no deploy breaks another app.
# shellcheck source=tests/apps/lib.sh disable=SC2016
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
cat >shop/regrow.yaml <<'END'
app: shop
groups:
  web:
    command: [sh, -c, 'test -e "$$DB" || { echo no database >&2; exit 1; }; exec busybox httpd -f -p "$$PORT"']
    check: {tcp: true}
    backoff: {first: 100ms}
    drain: 0s
END
touch first
for name in first second; do echo "DB=$PWD/$name" >$name.env; done
deploy --env-file first.env
has 'shop fails.*group/web.*secret `shop-db`.*keep their new values' exits 1 deploy --env-file second.env
has 'failed.*group/web' regrow deploy ls
has '"failure": ?"group/web' exits 1 deploy --json
touch second
deploy
has "DB=$PWD/second" xargs -0a "/proc/$(group_pids web | jq '.[0]')/environ"

echo "--- an app that another one calls"
mkdir shop-admin
cat >shop-admin/regrow.yaml <<'END'
app: shop-admin
environment: {SHOP: "${instance.web-0}"}
jobs: {report: {exec: {command: ["true"]}}}
END
regrow deploy -C shop-admin --env-file first.env
has 'job/report calls group/web.*--force' exits 3 regrow deploy rm shop --yes
echo 'ADMIN-DB=other' >>second.env
has 'secret `shop-admin-db` belongs to deploy/shop-admin' exits 3 deploy --env-file second.env
sed -i s/web:/front:/ shop/regrow.yaml
has 'job/report calls group/web' exits 3 deploy
sed -i s/instance.web-0/service.web/ shop-admin/regrow.yaml
regrow deploy -C shop-admin
has 'job/report calls service/web' exits 3 regrow deploy rm shop --yes
regrow deploy rm shop --yes --force
