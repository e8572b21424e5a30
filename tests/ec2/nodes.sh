#!/bin/bash
# Spot machines install a package, join by token and run a service. A rebalance hint only adds a
# spare. After a notice the replacement serves before the old machine is drained, and no request fails.
# With BY_JOB they get their keys from a job, and the script ends when they serve.
# shellcheck source=tests/ec2/lib.sh
. "$REPOSITORY/tests/ec2/lib.sh"

mkdir -p package/{DEBIAN,var/lib} keys run
touch package/var/lib/installed-by-user-data
printf 'Package: marker\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: a file\n' >package/DEBIAN/control
dpkg-deb -b package marker.deb
start 1 files python -m http.server 8000
cp "$REPOSITORY"/examples/web/server.py .
cat >haproxy.cfg.j2 <<'END'
global
    stats socket unix@run/haproxy.sock mode 600 level admin expose-fd listeners
defaults
    mode http
    timeout connect 5s
    timeout client 20s
    timeout server 20s
    retries 0
frontend front
    bind *:8080
    default_backend web
backend web
{% for endpoint in services.web %}
    server {{ endpoint.id }} {{ endpoint.address }}:{{ endpoint.port }}
{% endfor %}
END
script=true urls='' hooks=''
if [ -n "${BY_JOB:-}" ]; then
    script="mkdir /var/lib/regrow && ln -s '$PWD'/keys/\$REGROW_NODE /var/lib/regrow/keys"
    urls='store: ["https://10.77.0.1:2379"]'
    hooks="hooks: {on_boot: {job: keys, parameters: {node: '\${NODE}', address: '\${ADDRESS}'}}}"
fi
cat >regrow.yaml <<END
cluster: shop
services:
  web: {checks: [{http: /, interval: 1s, timeout: 1s, fall: 10}]}
groups:
  workers:
    provider: ec2
    ec2: {$where, image: $image, user_data: "#!/bin/sh\r\n$script\r\n"}
    capacity: {target: 2, spot: {strategy: diversified}}
    join:
      $urls
      package: {url: "http://10.77.0.1:8000/marker.deb", sha256: $(sha256sum <marker.deb | cut -c-64)}
    $hooks
  web: {service: web, size: 2, command: [python3, server.py], placement: {nodes: ["group=workers"]}}
  proxy:
    placement: {nodes: [n1]}
    command: [haproxy, -W, -db, -f, run/haproxy.cfg]
    user: root
    port: 8080
    after: [template/haproxy]
templates:
  haproxy:
    source: haproxy.cfg.j2
    destination: run/haproxy.cfg
    reload: {group: proxy, signal: USR2, haproxy_socket: run/haproxy.sock}
jobs:
  keys:
    parameters: {node: {type: name}, address: {type: host}}
    exec: {command: [regrow, key, node, "\${node}", --address, "\${address}", --out, "keys/\${node}", --data, n1]}
END
regrow init --data n1 --node n1 --address 10.77.0.1
agent 1 --address 10.77.0.1 --etcd 0.0.0.0:2379 --http 0.0.0.0:8500 --gossip 0.0.0.0:7946
regrow ec2 policy >policy.json
regrow apply --wait 3m
agrees 2 0
has 'ready .* group=workers.*market=spot' regrow node ls
regrow status
[ -z "${BY_JOB:-}" ] || exit 0

echo "--- the machines are workers, which get no master key"
is 2 jq '[.nodes[] | select(.worker)] | length' <(regrow status --json)

echo "--- the token in the user data is used up"
grep -ohm 1 'rgwj_[A-Za-z0-9_-]*' ./*.user-data | sed -n 1p >token
has 'is for the node workers-' exits 3 regrow node join token --address 10.77.0.9 --behind-nat --no-service --data other --config other.yaml
is '[]' regrow node token --list --json

requests() { while [ ! -e enough ]; do curl -fsS -o /dev/null 10.77.0.1:8080 && echo ok; sleep 0.05; done; }
requests >answers 2>&1 &
client=$!

echo "--- a notice"
doomed=$(regrow status --json | jq -r '.groups[] | select(.name == "web") | .instances[0].node')
id=$(group ".machines[] | select(.name == \"$doomed\") | .id")
touch "$id.notice"
eventually has "$id. is terminated" regrow events
has "is interrupted in .*launched: on-demand.* serves .*$id. is drained: it is interrupted, and its replacement serves" regrow events
eventually agrees 2 0

echo "--- a hint"
touch "$(group '.machines[0].id').hint"
eventually agrees 3 0
touch enough
wait $client
is ok sort -u answers
regrow status --wait 1m
is 4 jq '.nodes | length' <(regrow status --json)
lacks 'member-failed|node-dead' all_events --json
test ! -e violations.log

[ -n "${REGROW_FULL:-}" ] || exit 0
echo "--- a machine that vanishes"
id=$(group '.machines[] | select(.reason == null) | .id' | head -1)
PORT=5001 aws ec2 TerminateInstances "InstanceId.1=$id" >/dev/null
eventually has "$id. is terminated" regrow events
eventually agrees 3 0
regrow status --wait 2m
is 0 jq '[.members[] | select(.state == "failed" or .state == "dead")] | length' <(regrow status --json)
