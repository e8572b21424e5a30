#!/bin/bash
# Three nodes without restic, and no settings for backups. The data's node is lost, and the command of the incident restores the app.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

start 1 mirror python3 -m http.server 8000 -d "$CHANNEL"
for host in 1 2 3; do
    own_disk $host 1g
    own_node $host
done
echo signing-key | regrow secret set hook
cluster_spec "runtimes: {mirror: 'http://10.77.0.1:8000'}, notify: {ops: {webhook: {url: 'http://127.0.0.1:9/', secret: {secret: hook}}}}"
write_app shop 'placement: {nodes: [n3]}'
deploy
write_app shop
deploy
is n3 places shop-web
upload logo.png first
committed=$(sql 'select max(id) from orders')
has 'on n[12].*not off-site' backup now
has 'none of this data is on a lost node' exits 3 backup restore --lost --yes

echo "--- the node loses power"
power_off 3
command='`regrow backup restore --app shop --lost` starts it elsewhere, on its backup of 20'
soon has "$command" regrow explain group/shop-web
soon has "$command" all_events --object instance/shop-web-0
soon has group/shop-web curl -s --unix-socket n1/regrow.sock localhost/api/notify
has 'It moves to n[12]' backup restore --lost --yes
is_healthy
regrow proxy ca >roots.pem
echo '10.77.0.1 shop.test' >>hosts
soon is 'one -' get https://shop.test
is first inside 'cat uploads/logo.png'
is 1 sql "select max(id) >= $committed from orders"
upload after.png second

echo "--- when it returns, its data is kept and not used"
own_node 3
soon has 'n3 +shop-web-0 +orphaned' regrow data ls
is first cat files3/shop/shared/uploads/logo.png
has 'n[12]' places shop-web
echo two >shop/version
deploy
is second inside 'cat uploads/after.png'
backup now
lacks cannot backup ls
