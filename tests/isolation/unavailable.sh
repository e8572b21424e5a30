#!/bin/bash
# An agent that may not mount or change the firewall, as in a container, says so. It does not run the app as root instead.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
export HOME=$PWD REGROW_CACHE=$PWD/cache

regrow secret new-key master.key
start 1 n1 setpriv --bounding-set -sys_admin --inh-caps -sys_admin regrow agent --node n1 --data n1 --master-key master.key
soon regrow node ls
mkdir shop
echo "{app: shop, groups: {web: {command: [sh, -c, 'touch $PWD/ran; exec sleep 999']}}}" >shop/regrow.yaml
has 'cannot set up its sandbox.*an agent that may mount' exits 1 regrow deploy -C shop
[ ! -e ran ]

stop TERM n1
start 1 n1 setpriv --bounding-set -net_admin --inh-caps -net_admin regrow agent --node n1 --data n1 --master-key master.key
soon regrow node ls
has 'cannot close the ports of its sandbox.*CAP_NET_ADMIN' exits 1 regrow deploy -C shop
[ ! -e ran ]

regrow deploy -C shop --sandbox=false
soon test -e ran
