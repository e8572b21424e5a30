#!/bin/bash
# An app tries the closed ports of its sandbox as an instance, a release command, a job, a shell and a preview, on a control node
# and on a worker, and a stranger tries the app's ports. Without it they get through, so each try can fail.
# shellcheck source=tests/isolation/ports_lib.sh disable=SC2016
. "$REPOSITORY/tests/isolation/ports_lib.sh"

start_nodes
deploy_blog
cp "$PORTS" shop
cat >shop/targets <<END
$(common_targets)
closed local-agent tcp 127.0.0.1:8500
closed local-ipv6 tcp ::1:9200
closed local-ipv6 tcp fe80::77%eth0:9200
closed local-other-app tcp 127.0.0.1:9100
closed other-service tcp $(regrow shell blog-web -- printenv DB)
closed past-instance tcp \$FIRST:9100
closed past-link tcp \$LINK_HOST:9200
open outside-ipv6 tcp fd77::3:9200
END
cat >shop/regrow.yaml <<'END'
app: shop
external: [blog-feed]
environment: {OWN: "${service.shop-db}", FIRST: "${instance.shop-db-0}", SHARED: "${service.blog-feed}"}
release: {in: shop-web, command: [python3, ports.py, probe, release]}
groups:
  shop-db: {command: [python3, ports.py, serve, "${PORT}"], check: {tcp: true}, data: [rows], watch: [], drain: 0s}
  shop-web:
    command: [sh, -c, 'python3 ports.py probe "instance on $REGROW_NODE" & exec python3 ports.py serve $PORT 9300']
    after: [group/shop-db]
    check: {tcp: true}
    placement: {per_node: 1}
    update: {max_unavailable: 2}
    drain: 0s
jobs:
  shop-job: {exec: {command: [python3, ports.py, probe, job]}}
END
visit() {
    stranger 'closed tcp tcp 10.77.0.'{1,2}:9300 'closed udp udp 10.77.0.'{1,2}:9300 'closed ipv6 tcp fd77::'{1,2}:9300 \
        'open node-program '{tcp,udp}' 10.77.0.'{1,2}:9200 'open route tcp 10.77.0.'{1,2}:443 "$@"
}

echo "--- without a sandbox"
deploy --sandbox=false
everything='agent local-agent local-ipv6 local-other-app node-datagram node-program other-app other-app-debug other-service past-instance past-link'
all_find shop "$everything"
is 'stranger: [ipv6 tcp udp]' visit

echo "--- with one"
deploy --sandbox
all_find shop ''
soon has 'release: \[\]' regrow logs shop-release
has 'job: \[\]' regrow job run shop-job
ask='from socket import *; s = socket(type=SOCK_DGRAM); s.settimeout(5); s.bind(("", 31999)); s.connect(("10.77.0.1", 9200)); s.send(b"x"); s.recv(9)'
python3 -c "$ask"
has 'PermissionError|ConnectionRefused' exits 1 regrow shell --in shop-web-0 -- python3 -c "$ask"
port=$(endpoints shop-db | cut -d: -f2)
is 'stranger: []' visit 'closed own-port '{tcp,udp}" 10.77.0.$(node_of shop-db-0):$port"
has 'shop-web-1 .* CPU +[0-9]+% +memory +[0-9.]+M' regrow status shop
for host in 1 2; do
    has 'TARGET -d 169.254.0.0/16 -g [^ ]*DENY' on $host iptables-save
    has 'TARGET -d fd00:ec2::/32 -g [^ ]*DENY' on $host ip6tables-save
    lacks '169.254.*ALLOW' on $host iptables-save
done

echo "--- an app calls only what is shared with it"
cp shop/regrow.yaml plain.yaml
sed -i s/blog-feed/blog-db/ shop/regrow.yaml
has 'shop calls group/blog-db.*shared_with: \[shop\]' exits 3 deploy
sed -i 's/shared_with: .shop./shared_with: []/' blog/regrow.yaml
has 'shop calls group/blog-feed' exits 3 regrow deploy -C blog

echo "--- exceptions begin and end without a restart of the database"
database=$(group_pids shop-db)
cat plain.yaml - >shop/regrow.yaml <<<'firewall: {node_ports: [8500, 7948], public_ports: [9300], metadata: true}'
deploy
soon is 'shell: [agent local-agent]' regrow shell shop-web -- python3 ports.py probe shell
is 'stranger: [ipv6 tcp udp]' visit
has "$(regrow shell shop-web -- id -g) -d 169.254.0.0/16 -g [^ ]*ALLOW" iptables-save
cp plain.yaml shop/regrow.yaml
deploy
soon lacks '169.254.*ALLOW' iptables-save
is "$database" group_pids shop-db

echo "--- the rules outlive the agent, return after a flush, and hold behind a rule that accepts all"
stop KILL n2
is 'stranger: []' visit
worker 2
iptables -t mangle -F
soon has 'OUTPUT -j REGROW-APP-.*-SENT' iptables-save -t mangle
iptables -I OUTPUT -j ACCEPT
iptables -I INPUT -j ACCEPT
all_find shop ''

echo "--- a program of the node may do without connection tracking"
on 2 iptables -t raw -A PREROUTING -p udp --dport 9200 -j NOTRACK
is 'stranger: []' stranger 'open untracked udp 10.77.0.2:9200'

echo "--- a renamed app and its copies count under both names"
regrow app rename shop store
sed -i 's/^app: shop/app: store/; s/shop-/store-/g' shop/regrow.yaml
echo 'copies: {staging: {external: [blog-feed]}}' >>shop/regrow.yaml
deploy --as staging --dry-run
sed -i 's/shared_with: ../shared_with: [store]/' blog/regrow.yaml
regrow deploy -C blog --dry-run

echo "--- a preview, and a first spec that keeps the private network"
mkdir wiki
git init -qb main wiki
commit() { git -C wiki add . && git -C wiki -c user.name=ops -c user.email=ops@example.com commit -qm app; }
echo 'app: wiki' >wiki/regrow.yaml
commit
git -C wiki checkout -qb try
cp "$PORTS" wiki
grep -v SHARED shop/targets >wiki/targets
sed 's/shop/wiki/g; /^external/d; s/, SHARED: .*/}/; s/ 9300//' plain.yaml >wiki/regrow.yaml
commit
echo "{cluster: prod, deploy: {wiki: {git: $PWD/wiki, folder: $PWD/n1-apps/wiki, interval: 1s, previews: {branches: try}}}}" >regrow.yaml
regrow apply
soon is 'n1 n2' places try-wiki-web
all_find try-wiki ''
is 'connected connected' network
