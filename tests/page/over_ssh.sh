#!/bin/bash
# `regrow ui` works where only ssh is open, and goes on when its node fails. The page shows the output of a build, and exports, opens
# and restores a database. A worker serves the page's domain too.
# shellcheck source=tests/databases/lib.sh disable=SC2119
. "$REPOSITORY/tests/databases/lib.sh"
# shellcheck source=tests/page/lib.sh
. "$REPOSITORY/tests/page/lib.sh"

start_mirror
rent 2 3 4 5
for host in 2 3 4 5; do on $host iptables -t raw -A PREROUTING -s 10.77.0.1 -p tcp --dport 8500 -j DROP; done
create_cluster 2 3 4 5
echo "{cluster: prod, runtimes: {mirror: '$MIRROR/conda'}, proxy: {page_domain: admin.test}}" >regrow.yaml
regrow apply
mkdir shop
cd shop
touch requirements.txt
echo 3.12 >.python-version
cat >regrow.yaml <<'END'
app: shop
databases: {db: {engine: postgres, size: 1}}
build: [echo, "built <script id=injected>alert(1)</script>"]
groups:
  web: {command: [python3, -m, http.server, "${PORT}"], domain: shop.test}
END
regrow deploy
as_app "create table notes (text text); insert into notes values ('first')"
patiently database .newest_backup

open_tunnel
play databases

echo "--- the page's domain on a worker"
regrow token create reader --role reader >reader.token
has shop.test curl -sk --connect-to ::10.77.0.5: -H "authorization: Bearer $(<reader.token)" https://admin.test/ui/app/shop

echo "--- the tunnel's node fails"
curl -fs -c cookies -o /dev/null "$LINK"
footer() { curl -fs -m 20 -b cookies "${LINK%/ui/*}/" | grep -oP 'on node n\K\d(?=</footer>)'; }
first=$(footer)
cd "$TOP"
destroy "$first"
cd shop
patiently lacks "$first" footer
