#!/bin/bash
# Lookups follow a real DNS server and outlast it: in `template run`, and in an agent with the imported spec.
# shellcheck source=tests/confd/lib.sh
. "$REPOSITORY/tests/confd/lib.sh"

# `ip netns exec` has given this script mounts of its own.
printf 'nameserver 127.0.0.1\nsearch test\n' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
dns() {
    start 1 dns dnsmasq -d -C /dev/null --no-resolv --local=/#/ --srv-host=_http._tcp.web.test,a.test,81 "$@"
    soon getent hosts a.test
}
dns --host-record=a.test,10.0.0.2 --host-record=a.test,10.0.0.1
source='{{range lookupSRV "http" "tcp" "web"}}{{lookupIP .Target}}:{{.Port}}{{end}} {{lookupIP "no.test"}} {{fileExists "flag"}} {{getv "/v"}}'
resource agent "$source" 'prefix = "/app"' 'keys = ["v"]' 'check_cmd = "test -s {{.src}}"' 'reload_cmd = "cat agent >>reloads"'
regrow import confd . --output regrow.yaml
agent 1
regrow kv put /app/v 1
regrow apply --wait 1m
rm conf.d/agent.toml
resource out "$source" 'prefix = "/app"' 'keys = ["v"]'
start 1 run regrow template run --confdir . --interval 1
soon is '[10.0.0.1 10.0.0.2]:81 [] false 1' sort -u agent out

stop TERM n1
agent 1
regrow kv put /app/v 2
soon is '[10.0.0.1 10.0.0.2]:81 [] false 2' sort -u agent out
stop KILL dns
touch flag
soon is '[10.0.0.1 10.0.0.2]:81 [] true 2' cat out
soon grep 'keep the last answer' run.log
dns --host-record=a.test,10.0.0.3
soon is '[10.0.0.3]:81 [] true 2' sort -u agent out
is '' exits 1 grep -v '^\[10' reloads
