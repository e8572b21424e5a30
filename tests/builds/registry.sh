#!/bin/bash
# The cluster's login serves an app that has none, and a tag moves only with --pull.
# shellcheck source=tests/network/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/network/lib.sh"
# shellcheck source=tests/builds/apps.sh
. "$REPOSITORY/tests/builds/apps.sh"
write registry.yml "{version: 0.1, storage: {filesystem: {rootdirectory: registry}}, http: {addr: '127.0.0.1:5000'}, auth: {htpasswd: {realm: test, path: users}}}"
write users 'deploy:$2b$04$7CRb.i9iZzAgXjEmrVDpNeLso8bpKD1AtVzXTHcMacTrFj1Argeuq'
printf 's3cret???>>>~~~' >password
start 1 registry docker-registry serve registry.yml
engine 1
with_docker 1 agent 1
soon curl -s 127.0.0.1:5000
with_docker 1 docker --config pusher login -u deploy --password-stdin 127.0.0.1:5000 <password

push() { # TEXT of its page
    write image/index.html "$1"
    cp /bin/busybox image
    tar -C image -c . | docker import - 127.0.0.1:5000/site
    docker --config pusher push 127.0.0.1:5000/site
    docker rmi 127.0.0.1:5000/site
}
with_docker 1 push one
write shop/compose.yaml "services: {web: {image: '127.0.0.1:5000/site', command: /busybox httpd -f, init: true, expose: [80]}}"
exits 1 deploy --domain shop.localhost
regrow secret set registry <password
write regrow.yaml "{cluster: prod, registries: {'127.0.0.1:5000': {user: deploy, password: {secret: registry}}}}"
regrow apply
deploy --domain shop.localhost
has 'cluster' exits 3 regrow secret rm registry

with_docker 1 push two
deploy
is one visit shop/
deploy --pull
is two visit shop/
stop TERM registry
running=$(group_pids shop-web)
deploy
is "$running" group_pids shop-web
regrow rollback --app shop
is one visit shop/
