#!/bin/bash
# An image's HEALTHCHECK counts, and the values of a Compose file belong to its release.
# shellcheck source=tests/delivery/lib.sh
. "$REPOSITORY/tests/delivery/lib.sh"

mount -t tmpfs none /dev/shm
mkdir -p /var/lib/docker shop/bin wiki
mount -t tmpfs none /var/lib/docker
start 1 docker dockerd
soon docker version
export REGROW_DATA=$PWD/n1
agent 1 --master-key master.key
page() { curl -fsSk "https://$1.localhost" | xargs; }

cp /bin/busybox shop/bin
echo one | tee shop/index.html >shop/ready
cat >shop/Dockerfile <<'END'
FROM scratch
COPY . /
EXPOSE 3000
HEALTHCHECK --interval=10m --start-period=1s CMD ["busybox", "cat", "/ready"]
CMD ["busybox", "httpd", "-f", "-p", "3000"]
END
regrow deploy -C shop --domain shop.localhost
docker tag "$(docker ps --latest --format '{{.Image}}')" box
rm shop/ready
echo two >shop/index.html
has 'rolled back.*its HEALTHCHECK fails.*/ready' exits 1 regrow deploy -C shop
is one page shop

docker run --rm -v old-pages:/pages box busybox sh -c 'echo old >/pages/index.html'
cat >wiki/compose.yaml <<'END'
services:
  web:
    image: box
    init: true
    ports: ["8000:3000"]
    environment: ["PASSWORD=${PASSWORD}"]
    volumes: ["old-pages:/pages"]
    command: [busybox, sh, -c, 'echo "$$PASSWORD" >>/pages/index.html; exec busybox httpd -f -h /pages -p 3000']
volumes: {old-pages: {external: true}}
END
echo PASSWORD=first >wiki/.env
regrow deploy -C wiki --domain wiki.localhost
has 'is unchanged' regrow deploy -C wiki
echo PASSWORD=second >wiki/.env
regrow deploy -C wiki
has 'Compose file sets PASSWORD' exits 3 regrow env set PASSWORD=third --app wiki
regrow rollback --app wiki
is 'old first second first' page wiki

echo "--- a HEALTHCHECK that the Compose file turns off"
mkdir docs
cat >docs/compose.yaml <<'END'
services:
  web:
    image: box
    init: true
    expose: [3000]
    healthcheck: {disable: true}
    command: [busybox, sh, -c, 'busybox rm /ready; exec busybox httpd -f -p 3000']
END
regrow deploy -C docs --domain docs.localhost
is one page docs

notes() { # APP VOLUME COMMAND
    mkdir -p "$1"
    cat >"$1/regrow.yaml" <<END
app: $1
groups:
  store:
    provider: docker
    image: box
    init: true
    port: 3000
    check: /
    volumes: ['$2:/notes']
    command: [busybox, sh, -c, '$3 && busybox env >>/notes/starts && exec busybox httpd -f -p 3000']
END
    regrow deploy -C "$1" "${@:4}"
}

echo "--- an app is removed, and its first return fails"
echo KEY=opens-the-notes >notes.env
notes notes pages true --sandbox=false --env-file notes.env
notes notes pages true --sandbox
regrow app rm notes --yes
has 'rolled back' exits 1 notes notes pages false
regrow app rm notes --yes
notes notes pages true
# It has started without a sandbox, in one, and after its return.
is 3 docker run --rm -v notes-pages:/notes box busybox grep -c KEY=opens-the-notes /notes/starts

echo "--- two apps do not get one volume"
notes desk api-data true
has 'the app desk has the volume' exits 3 notes desk-api data true

echo "--- the agent dies while Docker starts a release command, and returns after its end"
mkdir migrates runs
cat >migrates/regrow.yaml <<END
app: migrates
release: [busybox, sh, -c, 'echo ran >>/runs/all']
groups:
  web: {provider: docker, image: box, init: true, port: 3000, check: /, volumes: ['$PWD/runs:/runs'], placement: {nodes: [n1]}}
END
exec 3< <(timeout 120 docker events --since "$EPOCHREALTIME" --filter event=connect)
start 1 deploy regrow deploy -C migrates
read -ru 3
stop KILL n1
soon has migrates-release docker ps --filter status=exited
agent 1 --master-key master.key
wait "$(<deploy.pid)"
is ran cat runs/all
