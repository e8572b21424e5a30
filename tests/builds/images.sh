#!/bin/bash
# A node builds the images of a client that has no Docker: with all options of Compose's `build`, an override file, `extends`,
# a profile, two domains, and mounted files.
# shellcheck source=tests/network/lib.sh disable=SC2016
. "$REPOSITORY/tests/network/lib.sh"
# shellcheck source=tests/builds/apps.sh
. "$REPOSITORY/tests/builds/apps.sh"
mkdir -p shop/image/bin
engine 1
with_docker 1 agent 1
without_docker() { DOCKER_HOST=unix://$PWD/none regrow deploy "$@"; }

cp /bin/busybox shop/image/bin
ln -s busybox shop/image/bin/sh
write shop/image/etc/passwd www:x:1234:1234::/:/bin/sh
mkdir -p shop/image/var/empty
write shop/image/private.key stays-at-home
write shop/image/.dockerignore '*.key'
write shop/image/Dockerfile.prod 'FROM scratch AS site' 'COPY . /' 'RUN test -d /var/empty' 'ARG WORD' 'RUN echo "$WORD" >/index.html' 'USER www' 'EXPOSE 3000' \
    'CMD ["busybox", "httpd", "-f", "-p", "3000"]' 'FROM site' 'RUN exit 9'
write shop/common/base.yaml 'services: {site: {build: {context: ../image, dockerfile: Dockerfile.prod, target: site}, expose: [3000], init: true}}'
write shop/compose.override.yaml 'services: {front: {build: {args: [WORD=overridden]}}}'
write shop/site.conf committed
write shop/local.conf ignored
write shop/.gitignore local.conf
cat >shop/compose.yaml <<'END'
services:
  front:
    extends: {file: common/base.yaml, service: site}
    build: {args: {WORD: first}}
    volumes: ["./site.conf:/site.txt", "./local.conf:/local.txt:ro", "./uploads:/uploads"]
  admin: {extends: {file: common/base.yaml, service: site}, build: {args: {WORD: admin}}, profiles: [staff]}
END
without_docker -C shop --domain shop.localhost --dry-run
is '' with_docker 1 docker images -q
without_docker -C shop --profile staff --domain front=shop.localhost --domain admin=admin.localhost
# The next deploy needs none of the flags.
without_docker -C shop
is first visit shop/
without_docker -C shop --file compose.yaml --file compose.override.yaml
is overridden visit shop/
is admin visit admin/
is committed visit shop/site.txt
is ignored visit shop/local.txt
regrow shell --in shop-front-0 -- busybox touch /uploads/photo
exits 1 grep -r stays-at-home n1/uploads

has 'nothing was changed.*docker build' exits 1 without_docker -C shop/image -f Dockerfile.prod
sed -i '/^FROM site/,$d' shop/image/Dockerfile.prod
write word.env WORD=of-the-app
has 'ARG WORD.*variables: \[WORD\]' exits '1|2' without_docker -C shop/image -f Dockerfile.prod --env-file word.env
exits 1 grep -r of-the-app n1/uploads
without_docker -C shop/image -f Dockerfile.prod --domain image.localhost --env-file word.env --print >printed
sed 's/^    build:/&\n      variables: [WORD]/' printed >shop/image/regrow.yaml
without_docker -C shop/image --env-file word.env
is of-the-app visit image/
