#!/bin/bash
# A build on the client gets the app's variables, compiles the byte code, and installs pinned requirements only once.
# shellcheck source=tests/builds/lib.sh disable=SC2016
. "$REPOSITORY/tests/builds/lib.sh"
start_mirror
own_node 1
export PIP_INDEX_URL=$MIRROR/pypi PIP_TRUSTED_HOST=10.77.0.3 PIP_NO_CACHE_DIR=1 WORD=of-the-laptop

write shop/regrow.yaml 'app: shop' 'build: [sh, build.sh]' \
    'groups: {web: {command: [sh, -c, "exec python3 -m http.server $PORT"], domain: shop.localhost}}'
write shop/requirements.txt gunicorn==23.0.0
write shop/build.sh 'echo "$WORD" >index.html'
write prod.env WORD=of-the-app
deploy --build local --env-file prod.env
is of-the-app visit shop/
has "code object from '[^']*gunicorn/__pycache__" regrow shell --in shop-web-0 -- python3 -v -c 'import gunicorn'

stop TERM mirror
write shop/build.sh 'echo two >index.html'
deploy --build local
is two visit shop/
