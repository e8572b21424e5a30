#!/bin/bash
# A worker whose containers have moved away finds its Docker again, and retries a pull with the registry's password.
# shellcheck source=tests/network/lib.sh
. "$REPOSITORY/tests/network/lib.sh"

cat >registry.yml <<'END'
{version: 0.1, storage: {filesystem: {rootdirectory: registry}}, http: {addr: '127.0.0.1:5000'}, auth: {htpasswd: {realm: test, path: users}}}
END
cat >users <<'END'
deploy:$2b$04$7CRb.i9iZzAgXjEmrVDpNeLso8bpKD1AtVzXTHcMacTrFj1Argeuq
END
printf 's3cret???>>>~~~' >password
start 1 registry1 docker-registry serve registry.yml
engine 1
engine 2
with_docker 1 own_node 1
DOCKER_HOST=unix://$PWD/link.sock worker 2

image=127.0.0.1:5000/web:1
pusher() { docker -H "$(socket 1)" --config pusher "$@"; }
install -D /bin/busybox small/bin/sleep
tar -cC small . | pusher import - $image
soon curl -s 127.0.0.1:5000
pusher login -u deploy --password-stdin 127.0.0.1:5000 <password
pusher push $image
regrow secret set registry <password
cat >regrow.yaml <<END
cluster: shop
groups:
  web: {provider: docker, image: "$image", size: 2, init: true, command: [sleep, "600"], registry: {user: deploy, password: {secret: registry}}}
END
regrow apply --wait 1m
is 'n1 n1' places web

echo '--- Docker is back, and the registry is out of reach'
ln -s docker2/docker.sock link.sock
soon has 'Docker answers' regrow events --object node/n2
regrow group scale web 3
soon is 'n1 n1 n1' places web
has 'node n2: .*pull' all_events

echo '--- the registry is back'
start 2 registry2 docker-registry serve registry.yml
soon has 'is on node n2' all_events
regrow group scale web 4
soon has n2 places web

echo '--- the image of a release is deleted'
echo 'cluster: shop' >regrow.yaml
regrow apply --wait 1m
printf 'FROM scratch\nCOPY sleep /\nCMD ["/sleep", "600"]\n' >shop/Dockerfile
cp small/bin/sleep shop
echo '{app: shop, groups: {built: {provider: docker, image: ., size: 2, init: true}}}' >shop/regrow.yaml
with_docker 1 deploy
is 'n1 n2' places shop-built
kill -STOP "$(<n2.pid)"
with_docker 2 sh -c 'docker ps -aq | xargs docker rm -f && docker image prune -af'
kill -CONT "$(<n2.pid)"
soon has regrow-app with_docker 2 docker images
regrow group scale shop-built 3
soon has . with_docker 2 docker ps -q
