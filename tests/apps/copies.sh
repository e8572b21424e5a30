#!/bin/bash
# A staging copy beside its app, with its own names, domain, data and secrets. Both get variables from a file.
# shellcheck source=tests/apps/lib.sh disable=SC2016
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
cat >shop/regrow.yaml <<'END'
app: shop
sandbox: false
environment: {URL: "pg://shop:${secret.db}@db", GREETING: hello}
release: {in: web, command: [sh, -c, 'echo "$$URL" >>data/migrated']}
groups:
  web:
    command: [sh, -c, 'echo "$$GREETING $$KEY $$DEBUG $$REGROW_DOMAIN" >data/index.html; exec busybox httpd -f -h data -p "$$PORT"']
    data: [data]
    placement: {nodes: [n1]}
    port: 8001
    check: /
    domain: shop.test
    drain: 100ms
jobs:
  dump: {exec: {command: [sh, -c, 'echo "$$URL $$KEY $$REGROW_COPY"; echo "$$URL $$KEY" >data/job']}}
END
printf '\xef\xbb\xbfexport KEY="key of $production"\r\nDEBUG=false\r\nPORT=3000\r\nWORKERS=2\r\nGREETING=unused\r\n' >shop/prod.env
echo 'p@ss-of-production' | regrow secret set db
has 'prod.env would be shipped' exits 2 deploy --env-file shop/prod.env
echo prod.env >shop/.regrowignore
touch shop/.env.staging
has '.env.staging is shipped.*it is empty' exits 2 deploy --env-file /dev/null
has 'Line 1 uses a variable' exits 2 deploy --env-file shop/prod.env
sed -i "s/\"/'/g" shop/prod.env
has 'would change' deploy --env-file shop/prod.env --dry-run
lacks shop-key regrow kv ls /regrow/secrets/
has 'Skipped PORT' deploy --env-file shop/prod.env
regrow proxy ca >roots.pem
is 'hello key of $production false ' get https://shop.test
has 'pg://shop:\*\*\*@db \*\*\*' regrow job run shop-dump
is 'pg://shop:p%40ss%2Dof%2Dproduction@db key of $production' get https://shop.test/job
exits 1 grep -r 'key of' n1/uploads n1.log
lacks 'key of' all_events
lacks 'key of' regrow deploy ls shop
rm shop/prod.env
before=$(group_pids shop-web)

echo "--- a refused copy changes nothing"
echo 'KEY=key-of-staging' >shop/.env
staging() { deploy --as staging "$@"; }
has 'group/web would share the port 8001.*copies.staging' exits 3 staging --domain staging.test --env-file shop/.env
echo 'copies: {staging: {environment: {GREETING: hi}, groups: {web: {port: 8002}}}}' >>shop/regrow.yaml
has '`URL` .* the same server.*copies.staging' exits 3 staging --domain staging.test --env-file shop/.env
sed -i 's|GREETING: hi|&, URL: "pg://shop:${secret.db}@db"|' shop/regrow.yaml
has 'regrow secret set staging-db' exits 3 staging --domain staging.test --env-file shop/.env
echo other | regrow secret set staging-db
has 'are both for shop.test' exits 3 staging --domain shop.test --env-file shop/.env
lacks staging-shop regrow kv ls /regrow/secrets/
lacks staging-shop regrow deploy ls

echo "--- the copy, and a release that keeps its domain and variables"
[ "$(staging --domain staging.test --env-file shop/.env)" = https://staging.test ]
is 'hi key-of-staging  staging.test' get https://staging.test
is 'pg://shop:other@db' get https://staging.test/migrated
has '@db \*\*\* staging' regrow job run staging-shop-dump
sed -i 's/GREETING: hi/&gh/' shop/regrow.yaml
mkdir shop/config
echo key-of-production >shop/config/master.key
has "does not get the app's secrets in config/master.key" staging --dry-run
[ "$(staging)" = https://staging.test ]
regrow shell --app staging-shop web -- test ! -e config/master.key
is 'high key-of-staging  staging.test' get https://staging.test
regrow rollback --app staging-shop
soon is 'hi key-of-staging  staging.test' get https://staging.test
mkdir staging-shop
echo 'worker: sleep 600' >staging-shop/Procfile
has 'is another app' exits 3 regrow deploy -C staging-shop

regrow app rm staging-shop --yes
soon is 1 count 1 busybox
is "$before" group_pids shop-web
is 'pg://shop:p%40ss%2Dof%2Dproduction@db' get https://shop.test/migrated
