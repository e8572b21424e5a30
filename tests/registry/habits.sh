#!/bin/bash
# Consul as people use it: settings in a second folder, a filter typed into curl, checks that print measurements, and a
# program that registers again instead of sending heartbeats.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

services() { get agent/services | jq -r 'keys | join(" ")'; }
output() { get agent/checks | jq -r ".[\"$1\"].Output"; }
health() { get "agent/health/service/name/$1?format=text"; }

mkdir -p consul.d/client
echo '{"datacenter": "west", "service": {"name": "db"}}' >consul.d/config.json
echo '{"datacenter": "east", "service": {"name": "web"}}' >consul.d/client/config.json
agent 1 --services consul.d --services "$PWD/consul.d/client"
soon is 'db web' services
has '"east"' get catalog/datacenters

echo '--- quotes in filters, twice on one connection'
is $'web\ndb' jq -r 'keys[]' <(get 'agent/services?filter=Service=="web"' 'localhost:8500/v1/agent/services?filter=Service!="web"')

echo '--- a file of the second folder is removed, and leaves a check without its service'
echo '{"check": {"name": "alive", "service_id": "web", "ttl": "1h"}}' >consul.d/check.json
soon has alive get agent/checks
rm consul.d/client/config.json
soon is db services
soon has 'the check alive of check.json is not used' cat n1.log

echo '--- the latest output, which wakes no watcher'
echo 'disk 10%' >reading
start 1 www python3 -m http.server 9000
register "{\"Name\": \"disk\", \"Check\": {\"Args\": [\"cat\", \"$PWD/reading\"], \"Interval\": \"1s\"}}"
register '{"Name": "www", "Check": {"HTTP": "http://127.0.0.1:9000/missing", "Interval": "1s"}}'
soon has 'disk 10%' get health/service/disk
echo 'disk 79%' >reading
soon has 'disk 79%' output service:disk
has 'disk 79%' get agent/health/service/id/disk
has 'disk 10%' get health/service/disk
soon has 'Nothing matches the given URI' output service:www

echo '--- a service that registers again outlives one with a longer TTL'
with_ttl() { register "{\"Name\": \"$1\", \"Check\": {\"TTL\": \"$2\", \"Status\": \"passing\"}}"; }
registers_until_the_other_expires() { with_ttl again 4s && is critical health once; }
with_ttl once 6s
soon registers_until_the_other_expires
is passing health again
