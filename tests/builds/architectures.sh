#!/bin/bash
# A commit is built once for each architecture. The worker reports another one than it has, so no runtime is involved.
# shellcheck source=tests/builds/lib.sh disable=SC2016
. "$REPOSITORY/tests/builds/lib.sh"
own_node 1
write wrapped/regrow '#!/bin/sh' "exec linux32 $(command -v regrow) \"\$@\""
chmod +x wrapped/regrow
PATH=$PWD/wrapped:$PATH worker 2

commit() { # LINE of the build
    write shop/build.sh "$1"
    git -C shop add .
    git -C shop -c user.name=ops -c user.email=ops@example.com commit -qm change
}
git init -qb main shop
write shop/regrow.yaml '{app: shop, build: [sh, -e, build.sh], groups: {web: {command: [sleep, "999"], placement: {per_node: 1}}}}'
commit '{ cat /bin/true; echo; uname -m; } >program; echo "$(uname -m) $(whoami) $STAGE" >page'
write regrow.yaml "{cluster: prod, deploy: {shop: {git: $PWD/shop, build: true, folder: $PWD/n1-apps/shop, healthy_for: 1s, environment: {STAGE: live}}}}"
regrow apply
regrow deploy sync shop --wait 1m
is 'n1 n2' places shop-web
for slot in 0 1; do
    regrow shell --in shop-web-$slot -- sh -c 'test "$(tail -n 1 program)" = "$(uname -m)" && uname -m' >>seen
    is "$(uname -m) app live" regrow shell --in shop-web-$slot -- cat page
done
is 2 grep -c . <(sort -u seen)

commit "cp /bin/true program; test \$(uname -m) = $(uname -m) || { echo no-such-wheel; exit 7; }"
has 'node/n2, which builds for.*exit code 7.*no-such-wheel' exits '1|3' regrow deploy sync shop --wait 1m

# The build of a preview cannot leave the sandbox.
sed -i "s|build: true,|& interval: 1s, previews: {branches: 'try/*'},|" regrow.yaml
git -C shop checkout -qb try/local
sed -i 's/app: shop,/& builder: {place: local},/' shop/regrow.yaml
commit 'echo "built by $(whoami)"; exit 1'
git -C shop checkout -qb try/image
rm shop/regrow.yaml
write shop/Dockerfile 'FROM scratch'
commit true
regrow apply
soon has 'built by app' regrow deploy ls try-local-shop
soon has 'needs the privilege `root`' regrow deploy ls try-image-shop
