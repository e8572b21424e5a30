#!/bin/bash
# Two apps with the same group names, and a staging copy of each, on three nodes. The everyday commands change one of them,
# while host 4 sends requests to all four. No request fails, no database restarts, and the others keep their processes.
# shellcheck source=tests/workers/lib.sh disable=SC2119
. "$REPOSITORY/tests/workers/lib.sh"

own_node 1
own_node 2
worker 3
apps=(shop blog staging-shop staging-blog)
for app in shop blog; do
    mkdir -p $app
    cp "$REPOSITORY/tests/apps/server.pl" $app
    echo $app-one >$app/version
    sed "s/APP/$app/" >$app/regrow.yaml <<'END'
app: APP
groups:
  web:
    command: [perl, server.pl]
    environment: {DATABASE: '${service.db}'}
    after: [group/db]
    check: /
    domain: APP.test
  db:
    command: [sh, -c, 'echo ${GROUP} >>rows/row; exec busybox httpd -f -h rows -p ${PORT}']
    check: {tcp: true}
    data: [rows]
    shared_with: [shop]
    watch: []
END
    regrow deploy -C $app
    regrow deploy -C $app --as staging --domain staging-$app.test
done
regrow proxy ca >roots.pem
for app in "${apps[@]}"; do
    is "${app#staging-}-one - $app-db" get "https://$app.test"
    echo "10.77.0.2 $app.test" >>hosts
    start_load 4 "load-$app" "https://$app.test"
done

shop() { (cd shop && regrow "$@"); }
untouched() { for group in shop-db {blog,staging-shop,staging-blog}-{web,db}; do group_pids "$group"; done; }
serves() { is "$1 shop-db" get "https://${2:-shop.test}"; }
size() { shop status --json | jq '.groups[] | select(.name == "shop-web").healthy'; }
before=$(untouched)

echo "--- status, logs and shells"
is 'shop-db shop-web' jq -r '[.groups[].name] | join(" ")' <(shop status --json)
lacks blog regrow status shop
has staging-blog-web shop status --all
soon has 'serving shop-one' shop logs
lacks 'blog|staging' regrow logs shop
has 'serving blog-one' regrow logs web --app blog
is shop-one shop shell -- cat version
is blog-one shop shell web --app staging-blog -- cat version
has 'has no group .blog-db.' exits 2 shop shell blog-db -- true
is https://shop.test shop open
has 'this folder has no app' exits 2 regrow restart

echo "--- variables"
has 'The database db keeps its variables' shop env set GREETING=hello
serves 'shop-one hello'
has 'rolled back.*cannot use this greeting' exits 1 shop env set GREETING=wrong
serves 'shop-one hello'
is '{}' regrow env ls --app staging-shop --json

echo "--- restart and scale"
web=$(group_pids shop-web)
shop restart
[ "$(group_pids shop-web)" != "$web" ]
shop scale web=3
is 3 size
has 'data of its own' exits 3 shop scale db=2
regrow group scale shop-web 2 --wait 1m
is '[]' jq .drift <(regrow deploy ls shop --json)

echo "--- code keeps variables, and a rollback keeps sizes and domains"
echo shop-two >shop/version
shop deploy
serves 'shop-two hello'
shop env set GREETING=welcome
has 'are both for blog.test' exits 3 shop domain add blog.test
shop domain add www.shop.test
has 'Changed variables: GREETING' shop rollback
serves 'shop-two hello' www.shop.test
is 2 size
lacks restarted shop status
shop domain rm www.shop.test
is shop.test shop domain ls

echo "--- another name for the app, and for a group"
has 'has the name blog' exits 3 shop app rename blog
shop app rename store
is 'blog staging-blog staging-store store' jq -r '[.[].name] | join(" ")' <(regrow app ls --json)
sed -i 's/app: shop/app: store/' shop/regrow.yaml
has 'of store.*is unchanged' shop deploy
sed -i 's/  web:/  site:/' shop/regrow.yaml
shop deploy
soon lacks group/shop-web regrow status
serves 'shop-two hello'

for app in "${apps[@]}"; do end_load "load-$app"; done
is "$before" untouched
is shop-db cat files*/shop/shared/rows/row

echo "--- another app's database must be named"
sed -i 's/service.db/service.blog-db/' shop/regrow.yaml
has 'the app has no service/blog-db' exits 3 shop deploy
echo 'external: [blog-db]' >>shop/regrow.yaml
shop deploy
is 'shop-two hello blog-db' get https://shop.test
