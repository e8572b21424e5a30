#!/bin/bash
# Any agent searches all nodes, jobs and removed instances too; a follower outlasts a node; log text stays text.
# shellcheck source=tests/logs/lib.sh
. "$REPOSITORY/tests/logs/lib.sh"

node() { member "$1" --http "10.77.0.$1:8500" --jobs 1; }
node 1
node 2
spec 'placement: {per_node: 1}' </dev/null
numbered 1 300 >>input
printf '%s\n' '{"status":503,"path":"/api/cart"}' '{"status":500,"path":"/"}' $'odd <img src=x> \e[31mred\e]0;title\a \xff' >>input
regrow job run report
soon is 2 count web odd
is 600 count shop 'n>0' --data n2
is 300 count web-1 'n>0'
is "$(numbered 299 300 | tac)" texts web 'n>298' --node n2
is '["n1","n2"]' jq -cs 'map(.node) | sort' <(regrow logs shop --since 1h 'status>=500 path~"^/api"' --json)
is '' texts web --until 1h
has 'there are older matches' regrow logs web status=200
is '{"rows":7}' texts shop rows=7
has 'report \| \{"rows":7' regrow logs report
has 'odd <img src=x> red�]0;title� �$' regrow logs web odd
has '2 lines.*odd &lt;img src=x&gt; red' curl -s '10.77.0.1:8500/ui/logs?q=odd'
has 'value="n&gt;x".*is not a number' curl -s '10.77.0.1:8500/ui/logs?q=n%3Ex'

echo "--- the lines around a match, and local times"
is "$(numbered 5 9)" texts web n=7 --context 2 --node n2
printf 'Error: no stock\n    at add (cart.js:7)\n' >>input
soon has 'web-. - Error: no stock.*web-. \|     at add' regrow logs web cart.js --node n2
is '    at add (cart.js:7)' texts web cart.js --node n2
TZ=Asia/Tokyo has $'^Note: in local time.*--utc for UTC.\n2$' count web odd --since "$(TZ=Asia/Tokyo date -d '-1 hour' '+%F %R')"
TZ=America/Lima is 2 count web odd --utc --since "$(date -u -d '-1 hour' '+%F %R')"

echo "--- bad input"
has 'is incomplete' exits 2 regrow logs web 'status >= 500'
has 'not before' exits 2 regrow logs web --since 1m --until 1h
has 'at most 100000' exits 2 regrow logs web --limit 100001
has 'no group, instance or job .nix' exits 4 regrow logs nix x
has 'no node .n9' exits 4 regrow logs web x --node n9
is 2 count web odd --since 100y

echo "--- a follower gets each line once, also those written while an agent was down"
start 1 follow regrow logs web 'n>=300' --follow
soon is 2 grep -c '"n"' follow.log
stop TERM n2
numbered 301 500 >>input
has 'odd.*logs of node n2 are missing' exits 5 regrow logs web odd
node 2
soon is 402 grep -c '"n"' follow.log
is "$(numbered 300 500)" sed -n 's/.* web-1 | //p' follow.log

echo "--- a removed group, and one that is named like the bulk load"
sed -i 's/^  web:/  load:/' regrow.yaml
regrow apply --wait 60s
is 1000 count web 'n>0'
soon has '^load-. \| \{"n":500' regrow logs load --tail 1
