#!/bin/bash
# A commit can bring routes. One that a proxy refuses is rolled back, and none can take the domain of another.
# shellcheck source=tests/deploy/lib.sh
. "$REPOSITORY/tests/deploy/lib.sh"
mount -t tmpfs tmpfs /dev/shm

route() { echo "{cluster: prod, routes: {site: {https: off, $1}}}" >work/regrow.yaml; }
start_forge
regrow secret new-key master.key
agent 1 --master-key master.key
follow 'git: "http://10.77.0.2:3000/team/shop.git", token: {file: token}'
sed -i 's/^{/&routes: {own: {domain: own.test, https: off, maintenance: mine}}, /' regrow.yaml
regrow apply
route 'domain: site.test, maintenance: first'
deployed first
route 'domain: site.test, maintenance: second, haproxy: [option nonsense]'
fails 'route/shop-site on n1: HAProxy refuses it'
route 'domain: own.test, maintenance: third'
fails 'are both for own.test'
is first curl -s 10.77.0.1 -H 'Host: site.test'
is mine curl -s 10.77.0.1 -H 'Host: own.test'

echo "--- a new site that has no check must respond without an error"
cp "$REPOSITORY/tests/apps/server.pl" work
echo new >work/version
site() { # STATUS
    echo "{cluster: prod, groups: {web: {command: [perl, server.pl], domain: new.test, size: 1, environment: {STATUS: '$1'},
        update: {health_within: 8s}}}}" >work/regrow.yaml
}
site 400
fails 'GET / gets status 400'
site 404
deployed 'an API without a first page'
