#!/bin/bash
# Runs the tutorial's commands from the folder COMMANDS on three nodes, and saves their output there. From the first answer on,
# no release loses a request, whether it works or not. Host 4 has the clients.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

export PIP_NO_INDEX=1 PIP_FIND_LINKS=$WHEELS
cp -r "$REPOSITORY/examples/shop" .
[[ $(<"$REPOSITORY/docs/guide/tutorial.md") = *"$(<shop/regrow.yaml)"* ]]
[ "$(wc -l <shop/regrow.yaml)" -le 25 ]
authority 4 3600
echo '10.77.0.1 shop.example.com' >>hosts
for host in 1 2 3; do own_node $host; done
echo '{cluster: prod, proxy: {acme: {directory: "https://10.77.0.4:14000/dir", ca: pebble.pem}}}' >regrow.yaml
regrow apply

for command in "$COMMANDS"/*.sh; do
    code=0
    env -C shop sh "$command" >"$command.out" 2>&1 || code=$?
    cat "$command.out"
    if grep -qE '^regrow: release .* was (refused|rolled back)' "$command.out"; then is 1 echo $code; else is 0 echo $code; fi
    grep -q ^curl "$command" || continue
    # The other instances give the same answer.
    for _ in 1 2 3; do is "$(<"$command.out")" sh "$command"; done
    if [ ! -e load.pid ]; then
        database=$(group_pids db)
        start_load 4 load https://shop.example.com
    fi
done
# The worker has gone back too, and ships a new order.
get https://shop.example.com -X POST
soon is '3 orders shipped' get https://shop.example.com
end_load load
is "$database" group_pids db
