#!/bin/bash
# Images without a daemon and from a Dockerfile, and tools from archives and images.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

docker_with_base
docker save -o base.tar python:3-slim
cp -r "$REPOSITORY/examples/delivery/api" .
alone() { DOCKER_HOST=unix:///none regrow image build api --tag shop-api:1 "$@"; }
id=$(alone --base base.tar --out one.tar --json | jq -r .id)
touch api/*
alone --base base.tar --out two.tar
cmp one.tar two.tar
docker load -i one.tar
is "$id" docker inspect --format '{{.Id}}' shop-api:1
docker run -d -p 127.0.0.1:8000:8080 shop-api:1
soon is '{"cents": 1200}' curl -fs http://127.0.0.1:8000/
is 10001 docker run --rm shop-api:1 python3 -c 'import os; print(os.getuid())'

# It is an OCI layout for other programs, and theirs, with compressed layers, is a base.
skopeo --insecure-policy copy -q oci-archive:one.tar:1 oci:layout:base
mkdir plain && echo 'job: cat /opt/api/Procfile' >plain/Procfile
regrow image build plain --base layout --tag plain
is 'web: python3 server.py' docker run --rm plain
mkdir -p site/uploads && echo hello >site/index.html && echo SECRET=1 >site/.env
regrow image build site --base base.tar --at /srv/www --tag site -- sh -c 'cat index.html; test ! -e .env'
is hello docker run --rm site
cp /bin/busybox site
regrow image build site --base scratch --tag bare -- /busybox cat index.html
is hello docker run --rm bare
echo 'web: node server.js' >site/Procfile
fails 'node: not found.*nothing was written' regrow image build site --base base.tar --tag site
echo 'web: echo a >uploads/a && python -m http.server $PORT' >site/Procfile && touch site/uploads/.keep
regrow image build site --base base.tar --tag site --check /uploads/a
docker run --rm site sh -c 'echo a >uploads/a && test ! -w index.html'
largest=$(find layout/blobs -size +1M)
echo damage >>"$largest"
fails 'is damaged' alone --base layout --out three.tar
fails 'not a whole image' alone --base ./api/Procfile --out three.tar
fails 'is not a file' alone --base base.tar --out plain
fails 'name a base image' alone
fails 'cannot name an image' regrow image build api --tag Shop
[ ! -e three.tar ]

# Its layers remove a file, put a link in the place of a folder, and have a hard link.
mkdir tool && printf '#!/bin/sh\necho "image $FLAVOUR $*" >made; test ! -e /bin/nc && test -s /tmp2/stamp\n' >tool/stamp && chmod +x tool/stamp
cat >tool/Dockerfile <<'EOF2'
FROM python:3-slim
COPY stamp /tmp2/old
RUN busybox rm -r /bin/nc /tmp2 && busybox ln -s /bin /tmp2 && echo >/bin/stamp
COPY stamp /bin/
RUN busybox ln /bin/stamp /bin/hard
ENV FLAVOUR=pinned
EOF2
image=$(regrow image build tool --tag stamp:1 --json | jq -r .id)
printf 'FROM python:3-slim\nRUN sleep 7777\n' >tool/Dockerfile
containers=$(docker ps -aq)
killed 'sleep 7777' regrow image build tool --tag stamp:2
soon is "$containers" docker ps -aq

mkdir -p www/greet-1.2/bin project/below && cd www
printf '#!/bin/sh\necho "1.2 ${PWD##*/} $*"; exit "${CODE:-0}"\n' >single && install single greet-1.2/bin/greet
printf '#!/bin/sh\nexec sh "$@"\n' >shell
tar -czf greet.tgz greet-1.2 && python3 -m zipfile -c greet.zip single
start 1 www python3 -m http.server 8001
soon curl -fs http://127.0.0.1:8001/single
pinned() { echo "url: 'http://127.0.0.1:8001/$1', sha256: '$(sha256sum <"${2:-$1}" | cut -c-64)'"; }
cat >../project/regrow.yaml <<EOF2
cluster: shop
tools:
  greet: {$(pinned greet.tgz)}
  zipped: {$(pinned greet.zip), program: single}
  bare: {$(pinned single)}
  changed: {$(pinned single /dev/null)}
  stamp: {image: "$image"}
  limited: {$(pinned shell), folders: [~/.aws, "~/.kube:rw", ~/.none], variables: [AWS_*]}
  boxed: {image: "$image", program: sh, folders: [~/.aws, "~/.kube:rw"], variables: [AWS_*]}
builds:
  both: {command: [sh, -c, 'stamp "\$(greet)"'], tools: [greet, stamp], outputs: [made]}
EOF2
cd ../project/below
has '1.2 below --help --cache x$' regrow run greet --help --cache x
has '1.2 below' regrow run zipped
has '1.2 below' regrow run bare
fails 'its SHA-256 is' regrow run changed
fails 'no tool `other`' regrow run other
mkdir ~/.{aws,kube,gnupg} && echo key >~/.aws/credentials
for tool in limited boxed; do
    AWS_PROFILE=prod TOKEN=secret has 'key prod unset$' regrow run $tool -ec \
        'test ! -e ~/.gnupg; (: >~/.aws/credentials) 2>/dev/null || :; echo >~/.kube/$0 >$0; echo $(cat ~/.aws/credentials) $AWS_PROFILE ${TOKEN-unset}' $tool
    test -e ~/.kube/$tool -a -e $tool
done
# As Ctrl-C, it reaches all processes of the command.
is saved env --default-signal setsid -w regrow run limited -c 'trap "sleep 0.2; echo saved" INT; kill -INT 0'
stop TERM www
is 7 bash -c 'CODE=7 regrow run greet >/dev/null; echo $?'
regrow run stamp 'a  b'
is 'image pinned a  b' cat made
DOCKER_HOST=unix:///none regrow build
is 'image pinned 1.2 work ' cat ../made
regrow cache clean --all
fails 'cannot download' regrow run greet
is_clean
