#!/bin/bash
# The real Consul and Regrow read the same folder, get the same requests and questions, and answer alike. See compare.py.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

for name in consul regrow; do
    mkdir $name.d
    sed "s|OUTPUT|$PWD/$name|" "$(dirname "$0")/settings.hcl" >$name.d/settings.hcl
done
start 1 dnsmasq dnsmasq -k -C /dev/null --no-resolv --pid-file= --port 5353 --address /outside.example/10.9.9.9
start 1 consul consul agent -dev -node n1 -config-dir consul.d -http-port 9500 -dns-port 9600 -log-level warn
agent 1 --services regrow.d
soon has passing curl -s localhost:9500/v1/health/service/consul
python3 "$(dirname "$0")/compare.py"

echo '--- only in Regrow'
has 'ignored: ..disable_update_check.., ..enable_script_checks' cat n1.log
has 'settings.hcl: these settings' exits '0|1' regrow doctor
is 10.0.0.7 lookup filed.service.dc1.consul
sed -i 's/east/west/; s|watched/a|watched/b|' regrow.d/settings.hcl
soon grep -q 'the datacenter west is not in use' n1.log
is true put kv/watched/b
soon grep -q watched/b regrow.key
echo 'service {' >regrow.d/settings.hcl
has 'settings.hcl is not used: line 2' put agent/reload
is true put kv/watched/b kept
soon grep -q "$(printf kept | base64)" regrow.key
is 10.0.0.7 lookup filed.service.consul
# The other watches have not started again.
is 1 grep -c MQ== regrow.event
