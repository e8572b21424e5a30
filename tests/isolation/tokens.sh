#!/bin/bash
# A deployer does the everyday work on one app, and a viewer watches it. Neither sees or changes the app beside it.
# The same holds for a login at a directory.
# shellcheck source=tests/workers/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/workers/lib.sh"

own_node 1
worker 2
for app in shop blog; do
    mkdir -p $app
    cp "$REPOSITORY/tests/apps/server.pl" $app
    echo $app-one >$app/version
    echo "app: $app
sandbox: true
release: [echo, migrating $app]
groups:
  web: {command: [perl, server.pl], check: /, domain: $app.test, drain: 0s, placement: {nodes: [n2]}}" >$app/regrow.yaml
done
regrow deploy -C blog
neighbour=$(group_pids blog-web)
regrow token create --app shop >deployer.token
regrow token create board --app shop --role viewer >viewer.token
remote=(--agent https://10.77.0.1:8500 --tls-ca "$PWD/n1/keys/ca.pem")
as() { env -C shop regrow "${remote[@]}" --token-file "$PWD/$1.token" "${@:2}"; }
api() { curl -sS --cacert n1/keys/ca.pem -H @<(echo "authorization: Bearer $(<deployer.token)") "https://10.77.0.1:8500$1" "${@:2}"; }
is_denied() { has 'may not' exits '3|255' "$@"; }

echo "--- a deployer creates its app, and changes it"
has 'none of your apps is deployed' exits 4 as deployer status
lacks blog api /api/logs/search --json '{}'
has 'migrating shop.*https://shop.test' as deployer deploy
as deployer env set KEY=only-for-the-shop
is only-for-the-shop as deployer shell -- printenv KEY
has only-for-the-shop as deployer env ls --show
as deployer scale web=1
as deployer restart
has 'Changed variables: KEY' as deployer rollback
as deployer domain add www.shop.test

echo "--- both see only that app"
soon has 'serving blog-one' regrow logs blog
for token in deployer viewer; do
    soon has 'serving shop-one' as $token logs
    has 'serving shop-one' as $token logs web
    has shop-web as $token status
    has shop-web as $token explain group/shop-web
    has deployed as $token events --object deploy/shop
    has 'shop-web-0 .* memory' as $token status
    lacks blog as $token status --all --wide --json
    lacks blog as $token app ls
    is_denied as $token status --app blog
    is_denied as $token explain group/blog-web
    is_denied as $token events --object deploy/blog
    is_denied as $token events
done
for search in '{}' '{"name": "blog"}' '{"name": "blog-web"}' '{"owners": ["blog-web"], "only_groups": ["blog-web"]}'; do
    lacks blog-one api /api/logs/search --json "$search"
done
for path in /api/{apps,deploys}/{blog,%62log} /api/groups/blog-web/logs /api/instances/blog-web-0/logs; do
    has 'may not' api "$path"
done
for path in /v1/catalog/services /v1/health/state/any /v1/agent/{services,checks} '/v1/kv/?keys' '/ui/search?q=web' /ui/services /; do
    lacks blog api "$path"
done

echo "--- neither changes the other app, and a viewer changes nothing"
is_denied as deployer deploy -C ../blog
is_denied regrow "${remote[@]}" --token-file deployer.token shell blog-web -- true
has 'privilege `domains`' exits 3 as deployer domain add blog.test
for verb in remove rename restart variables; do has 'may not' api /api/apps/blog/$verb --json '[]'; done
has 'may not' api /v1/txn -X PUT -d '[{"KV": {"Verb": "get-tree", "Key": "a"}}]'
has 'may not' api '/ui/change?do=back&object=blog'
is_denied as deployer app rm --yes
for command in deploy restart rollback 'env set A=1' 'env ls --show' 'shell -- true'; do
    # shellcheck disable=SC2086
    is_denied as viewer $command
done
is "$neighbour" group_pids blog-web

echo "--- an app that runs as root is closed to its deployer, and so is the way back to it"
sed -i /sandbox/s/true/false/ shop/regrow.yaml
has 'group/shop-web needs the privilege `root`.*--allow root' exits 3 as deployer deploy
regrow token create --app shop --allow root >root.token
as root deploy
sed -i /sandbox/s/false/true/ shop/regrow.yaml
is_denied as deployer shell -- true
is_denied as deployer env set LD_PRELOAD=./a.so
is_denied as deployer deploy
as root deploy
soon is app as deployer shell -- whoami
is_denied as deployer rollback

echo "--- a deployer's variable does not reach a privileged release unasked"
as deployer env set LD_PRELOAD=./a.so
sed -i /sandbox/s/true/false/ shop/regrow.yaml
has 'privilege `root` with variables that a deployer has set: LD_PRELOAD' exits 1 deploy
sed -i /sandbox/s/false/true/ shop/regrow.yaml
as deployer env unset LD_PRELOAD

echo "--- permissions follow an app through a rename"
regrow token create --app store >earlier.token
regrow app rename shop store
regrow token create --app store >later.token
for token in deployer later; do is app as $token shell --app store -- whoami; done
is_denied as earlier status --app store

echo "--- a login"
cat >slapd.conf <<'END'
include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
directory ldap
suffix o=company
END
mkdir ldap
slapadd -q -f slapd.conf <<'END'
dn: o=company
objectClass: organization

dn: cn=u1,o=company
objectClass: person
objectClass: uidObject
sn: u
uid: u1
userPassword: of-the-account

dn: cn=team,o=company
objectClass: groupOfNames
member: cn=u1,o=company
END
start 1 slapd slapd -d 0 -f slapd.conf -h ldap://127.0.0.1
echo '{cluster: prod, access: {recheck: 1s, ldap: {url: "ldap://127.0.0.1", base: o=company, groups: {},
    apps: {shop: {deployers: [team]}}}}}' >regrow.yaml
regrow apply
person() { REGROW_DATA=$PWD/laptop regrow "${remote[@]}" "$@"; }
soon has 'u1: deployer of shop' regrow access who u1
has 'deployer of shop' person login --user u1 <<<of-the-account
person env set KEY=set-by-a-person --app store
lacks blog person status
sed -i s/deployers/viewers/ regrow.yaml
regrow apply
soon is_denied person shell --app store -- true
has shop-web person status
