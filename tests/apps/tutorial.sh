#!/bin/bash
# Runs the tutorial's commands from the folder COMMANDS on three nodes, and saves their output there. From the first answer on,
# no release loses a request, whether it works or not. Host 4 has the clients.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

export PIP_NO_INDEX=1 PIP_FIND_LINKS=$WHEELS
cp -r "$REPOSITORY/examples/shop" .
[[ $(<"$REPOSITORY/docs/guide/tutorial.md") = *"$(<shop/regrow.yaml)"* ]]
[ "$(wc -l <shop/regrow.yaml)" -le 25 ]
sed -i s/10.0.0.1/10.77.0.1/ shop/regrow.yaml
authority 4 3600
echo '10.77.0.1 shop.example.com' >>hosts
for host in 1 2 3; do own_node $host; done
echo '{cluster: prod, proxy: {acme: {directory: "https://10.77.0.4:14000/dir", ca: pebble.pem}}}' >regrow.yaml
regrow apply

for command in "$COMMANDS"/*.sh; do
    { env -C shop sh "$command" 2>&1 || true; } | tee "$command.out"
    if [ ! -e load.pid ] && grep -q ^curl "$command"; then
        database=$(group_pids db)
        start_load 4 load https://shop.example.com
    fi
done
end_load load
is "$database" group_pids db
