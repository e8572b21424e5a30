#!/bin/bash
# Lines of two nodes are grouped by a field, with jq's numbers. The pages draw them, and their values stay text.
# shellcheck source=tests/logs/lib.sh
. "$REPOSITORY/tests/logs/lib.sh"

page() { curl -s "10.77.0.1:8500/ui/$1"; }
grouped() { regrow logs --json "${@:2}" | jq -c "$1" | sort; }
expected() { jq -cs "group_by(.city)[] | $1" input input | sort; }

for host in 1 2; do member $host --http "10.77.0.$host:8500"; done
sed -n '/^dashboards:/,/^```/p' "$REPOSITORY/docs/guide/logs.md" | sed '$d' | spec 'placement: {per_node: 1}'
jq -nac '["Zürich", "Oslo", "<img src=x>", "a\u001b]0;b\nc"] as $cities
    | range(1000) | {event: "order", city: $cities[(. * . % 7) % 5], amount: (. % 250 - 20), ms: .} | del(.city | nulls)' >>input
printf '%s\n' '{"event":"order","city":"a\u001b]0;b\nc","amount":5}' >>input
soon is 2002 count web event=order

is "$(expected '[.[0].city, length]')" grouped '[.value, .count]' event=order --by city
is "$(expected 'map(.amount) | sort | [add, (add / length * 1e9 | round), .[0], .[(length * 0.95 | ceil) - 1], .[-1]]')" \
    grouped '[.sum, (.mean * 1e9 | round), .min, .p95, .max]' web event=order --by city --stats amount
is 2002 jq -s 'map(select(.ts).count) | add' <(regrow logs web event=order --by city --histogram --json)
has 'has the field .City.*has a number in the field .event' regrow logs web --by City --stats event
has 'other values have [0-9,]+ lines' regrow logs web --by city --limit 1
has $'\na�]0;b c +2$' regrow logs web event=order --by city

has 'p95 of amount by city.*&lt;img src=x&gt;' page 'logs?by=city&stats=amount&show=p95'
has 'href="/ui/dashboard/sales"' page logs
has 'Orders by city.*&lt;img src=x&gt;.*Revenue.*<circle' page dashboard/sales
lacks '<img src=x|notice' page dashboard/sales
has 'no dashboard' page dashboard/other

echo '--- a wrong chart is refused'
sed -i 's/stats: amount, //' regrow.yaml
has 'needs a numeric field' exits 2 regrow apply

echo '--- a missing node is named'
stop TERM n2
has 'Oslo.*logs of node n2 are missing' exits 5 regrow logs web --by city
has 'Lines of node n2 are missing' page dashboard/sales
