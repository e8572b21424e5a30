#!/bin/bash
# Two apps on two workers. A worker adds to its own repository and restores from it, and a token uses its own app's backups.
# Neither reaches the other app's, and neither deletes one.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

for host in 1 2 3; do own_disk $host; done
own_node 1
for host in 2 3; do worker $host; done
write_app shop 'placement: {nodes: [n2]}'
write_app blog 'placement: {nodes: [n3]}'
for app in shop blog; do regrow deploy -C $app; done
upload logo.png first
has 'blog-web-0 is made.*shop-web-0 is made' regrow backup now
regrow token create --app shop >deployer.token
regrow token create board --app shop --role viewer >viewer.token
as() { regrow --agent https://10.77.0.1:8500 --tls-ca n1/keys/ca.pem --token-file "$1.token" backup "${@:2}"; }
is_denied() { has 'may not' exits 3 "$@"; }
status_for() { # CREDENTIALS METHOD PATH [BODY]
    local credentials=(--cert "$1/keys/node.pem" --key "$1/keys/node.key")
    [[ $1 = n? ]] || credentials=(-H "authorization: Bearer $(<"$1.token")")
    curl -s -o /dev/null -w '%{http_code}' --cacert n1/keys/ca.pem "${credentials[@]}" -X "$2" ${4:+--json "$4"} "https://10.77.0.1:8500/api/$3"
}

echo "--- tokens"
upload logo.png second
as deployer restore --app shop --yes
is_healthy
is first inside 'cat uploads/logo.png'
as deployer restore --app shop --to copy
is shop-web-0 ls copy
has shop-web-0 as viewer ls --app shop
lacks blog as viewer ls --app shop --json
for verb in now verify 'restore --yes' 'restore --to other'; do
    read -ra words <<<"$verb"
    is_denied as viewer "${words[@]}" --app shop
    is_denied as deployer "${words[@]}" --group blog-web
done
regrow deploy -C shop --as staging --domain staging.test
regrow token create --app staging-shop >staging.token
is 403 status_for staging POST backups/restore '{"selection": {"app": "staging-shop"}, "from": "shop"}'
is_denied as deployer ls
is_denied as deployer key
is 403 status_for deployer GET 'backups?app=blog'
is 403 status_for deployer POST backups/download '{"selection": {"app": "blog"}}'
is 404 status_for deployer POST backups/download '{"selection": {"app": "shop", "group": "blog-web"}}'
is 401 status_for deployer GET backup-repositories/shop-web-0/config

echo "--- workers"
snapshot=backup-repositories/shop-web-0/snapshots/$(newest)
is 200 status_for n2 GET "$snapshot"
is 403 status_for n3 GET "$snapshot"
is 403 status_for n2 DELETE "$snapshot"
is 400 status_for n2 POST "$snapshot" '"other content"'
is 403 status_for n2 POST backup-repositories/shop-web-0/config '"other content"'
is 403 status_for n2 POST backup-orders/n1 '{"discard": {"contents": {}}}'
is 403 status_for n2 POST backups/key '{}'
backup verify
