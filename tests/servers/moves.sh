#!/bin/bash
# Nodes whose addresses change keep their names and their data after `node add --moved`: the node that hosts the store, a member of the
# store behind NAT, the node of a database's primary, and a worker. Firewalls follow, and a copy of a running node is refused.
# A worker also moves without ssh, and two members move after the store has lost its majority.
# shellcheck source=tests/databases/site.sh disable=SC2119
. "$REPOSITORY/tests/databases/site.sh"
# shellcheck source=tests/servers/servers.sh
. "$REPOSITORY/tests/servers/servers.sh"

addresses=([2]=10.77.0.2 [3]=10.77.0.3 [4]=10.77.0.4 [5]=10.77.0.5)
behind_nat=3
inside() { ssh -o BatchMode=yes "root@${addresses[$1]}" "${@:2}"; } # HOST COMMAND…

change_address() { # HOST: to the one that is higher by 10
    local former=${addresses[$1]}
    addresses[$1]=10.77.0.$((${former##*.} + 10))
    on "$1" ip -batch - <<<"address del $former/24 dev eth0"$'\n'"address add ${addresses[$1]}/24 dev eth0"
    if [ "$1" = $behind_nat ]; then
        on "$1" iptables -t nat -R PREROUTING 1 -i eth0 -d "${addresses[$1]}" -j DNAT --to 10.78.3.2
        on "$1" iptables -t nat -R POSTROUTING 1 -o eth0 -j SNAT --to "${addresses[$1]}"
        on "$1" conntrack --flush
    fi
}

move() { regrow node add "root@${addresses[$1]}" --moved --yes; } # HOST
is_ready() { has "n$1 +ready +${addresses[$1]} " regrow node ls; } # HOST
connected() { regrow status --json | jq '[.network[] | select(.state == "connected")] | length'; }
rows() { sql 'select count(*) from moves' 2>/dev/null; }

serve_web
start_mirror
behind_nat $behind_nat 10.78.3.2
for host in 2 3 4 5; do rent_server $host debian-13; done
regrow cluster create root@10.77.0.2 --yes
regrow node add root@10.77.0.5 --role worker --yes
echo "{cluster: prod, runtimes: {mirror: '$MIRROR/conda'}}" >regrow.yaml
regrow apply

echo '--- copies of running nodes'
mkdir m4/var/lib/regrow
for host in 2 5; do
    cp -a m$host/var/lib/regrow/keys m4/var/lib/regrow
    has "keys of n$host, but that node still runs at 10.77.0.$host" exits 3 move 4
    rm -r m4/var/lib/regrow/keys
done
rmdir m4/var/lib/regrow

echo '--- the node that hosts the store, after a reboot'
change_address 2
reboot_server 2
soon inside 2 regrow node ls
has 'if the address has changed, add --moved' exits 3 regrow node add root@10.77.0.12 --yes
has 'n2 .*gets this address.*n5 .*reconnects.*former address 10.77.0.2' move 2
for host in 2 5; do soon is_ready $host; done
soon is 2 connected
lacks '10\.77\.0\.2\b' inside 5 ufw status
has 'n2 .*is a node already' move 2

regrow node add root@10.77.0.{3,4} --yes
mkdir shop
cd shop
echo hello >index.html
cat >regrow.yaml <<'END'
app: shop
databases: {db: postgres}
groups:
  web: {command: [python3, -m, http.server, "${PORT}"], size: 2, domain: shop.test}
END
regrow deploy
patiently is_whole
sql 'create table moves (node text)'

primary=$(primary_host)
for host in $(printf '%s\n' "$primary" 3 4 5 | awk '!seen[$0]++'); do
    echo "--- n$host, while it runs"
    former=${addresses[host]}
    sql "insert into moves values ('n$host')"
    count=$(rows)
    change_address "$host"
    move "$host" &>"$TOP/move.log" || { cat "$TOP/move.log" && false; }
    has "n$host .*gets this address.*The cluster has 3 control nodes and 1 worker" cat "$TOP/move.log"
    lacks 'Warning|master.key' cat "$TOP/move.log"
    soon is_ready "$host"
    soon has 'one member may fail' inside 4 regrow store status
    soon is 4 connected
    within 5 is_whole
    soon is "$count" rows
    soon is hello curl -ksS --connect-to "::${addresses[host]}:" https://shop.test/
    for other in 2 3 4 5; do lacks "${former//./\\.}\b" inside $other 'ufw status && ip address'; done
done

echo '--- a worker, without ssh'
regrow node token --worker >"$TOP"/m5/root/token
for host in 2 3 4; do inside $host ufw allow from 10.77.0.25; done
join=(regrow node join token --moved --address 10.77.0.25)
inside 5 ip address add 10.77.0.25/24 dev eth0
has 'keys of n5, but that node still runs at 10.77.0.15' exits 3 inside 5 "${join[@]}"
inside 5 ip address del 10.77.0.25/24 dev eth0
change_address 5
has 'n5 has the address 10.77.0.25 now' inside 5 "${join[@]}"
soon is_ready 5

echo '--- two members of the store at once'
for host in 3 4; do change_address $host; done
soon inside 2 regrow store recover --yes
# For some seconds, the agent still asks the members that have moved.
has_store() { inside 2 regrow status --json | jq -e '.store_outage == null'; }
soon has_store
# The context does not have the new address of n5 yet.
regrow node add "root@${addresses[3]}" "root@${addresses[4]}" "root@${addresses[5]}" --moved --yes
for host in 2 3 4 5; do soon is_ready $host; done
soon has 'one member may fail' inside 4 regrow store status
within 5 is_whole
soon is "$count" rows
