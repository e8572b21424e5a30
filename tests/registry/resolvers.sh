#!/bin/bash
# The instances of a group and a registered endpoint reach BIND, unbound, dnsmasq, HAProxy, Prometheus and a template, and
# leave them. Also: forwarding, TCP after truncation, and a listener on all addresses.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

cp "$REPOSITORY/examples/web/server.py" .
echo '{% for it in services.web %}{{ it.id }}:{{ it.port }} {% endfor %}' >list.j2
cat >regrow.yaml <<END
cluster: shop
services: {web: {tags: [ours], checks: [{http: /}]}}
groups: {web: {service: web, size: 2, port: 9000-9009, command: [python3, server.py], drain: 0s}}
templates: {list: {source: list.j2, destination: list}}
END
agent 1 --address 10.77.0.1 --dns 0.0.0.0:8600 --dns-forward 127.0.0.1:1,127.0.0.1
regrow apply --wait 60s
start 2 outside python3 -m http.server 80
echo '{"service": {"name": "web", "port": 80, "check": {"http": "http://10.77.0.2/", "interval": "1s"}}}' >web.json
regrow service register web.json --node far --address 10.77.0.2

start_bind
regrow dns setup unbound --write=unbound.conf
printf '%s\n' server: 'port: 54' 'username: ""' 'chroot: ""' 'pidfile: ""' >>unbound.conf
start 1 unbound unbound -dd -c "$PWD/unbound.conf"
regrow dns setup dnsmasq --write=dnsmasq.conf
start 1 dnsmasq dnsmasq -d -C dnsmasq.conf --port 55 --no-resolv --stop-dns-rebind
has 'has other content' exits 3 regrow dns setup bind --write=named.conf
cat >haproxy.cfg <<END
resolvers regrow
    nameserver agent 127.0.0.1:8600
    accepted_payload_size 8192
listen web
    bind :8080
    mode http
    stats uri /stats
    server-template web 5 _web._tcp.service.consul resolvers regrow resolve-opts allow-dup-ip init-addr none
END
start 1 haproxy haproxy -db -f haproxy.cfg
echo 'scrape_configs: [{job_name: a, consul_sd_configs: [{refresh_interval: 1s}]}]' >prometheus.yml
start 1 prometheus prometheus --config.file=prometheus.yml --storage.tsdb.path=tsdb

servers() { curl -s 'localhost:8080/stats;csv' | grep -c 'no check'; }
targets() { curl -s localhost:9090/api/v1/targets | grep -o '"__meta_consul_health":"passing"[^}]*_service":"web"' | wc -l; }
all_have() { # ADDRESSES COUNT LIST
    for port in 8600 53 54 55; do
        soon is "$1" lookup web.service.consul -p $port
        soon is "$1" lookup web.service.regrow -p $port
    done
    soon is "$2" servers
    soon is "$2" targets
    soon is "$3" cat list
}

all_have '10.77.0.1 10.77.0.2' 3 'web-0:9000 web-1:9001 far.web:80 '
is 10.77.0.1 lookup ours.web.service.consul
# shellcheck disable=SC2016 # the variables of a prepared query
query='{"Name": "not-", "Template": {"Type": "name_prefix_match", "Regexp": "not-(.+)-(.+)"}, "DNS": {"TTL": "5s"},
    "Service": {"Service": "${match(2)}", "Tags": ["!${match(1)}"]}}'
id=$(get query -d "$query" | cut -d '"' -f 4)
has 'another query' get query -d "$query"
has 'ANSWER: 1,.*5.IN.A.10.77.0.2' dig @127.0.0.1 -p 8600 not-ours-web.query.consul
has '"Node":"far"' get 'query/not-ours-web/execute?limit=1'
is '' get "query/$id" -X DELETE
is '' lookup not-ours-web.query.consul
stop KILL outside
regrow group scale web 1
all_have 10.77.0.1 1 'web-0:9000 '
has 'hello from web-0' curl -s localhost:8080

register '{"name": "alias", "address": "ns.example"}'
register '{"name": "both", "tagged_addresses": {"lan_ipv6": {"address": "fd00::1"}}}'
is fd00::1 lookup both.service.consul AAAA
for transport in +notcp +tcp; do
    is '10.0.0.53 ns.example.' lookup alias.service.consul $transport
    is 10.0.0.53 lookup ns.example $transport
    has REFUSED on 2 dig @10.77.0.1 -p 8600 ns.example $transport
done
for n in {1..30}; do register "{\"name\": \"big\", \"id\": \"$n\", \"address\": \"10.1.0.$n\"}"; done
ip address add 10.77.0.101/24 dev eth0
has 'Truncated.*ANSWER: 30' on 2 dig @10.77.0.101 -p 8600 big.service.consul
head -c 5000 /dev/zero | tr '\0' A >/dev/udp/127.0.0.1/8600
printf '\xff\xffA' >/dev/tcp/127.0.0.1/8600
has 'ANSWER: 30' dig @127.0.0.1 -p 54 big.service.consul SRV
