#!/bin/bash
# The everyday commands on an app whose last release was rolled back, whose worker crashes, or whose spec is broken.
# shellcheck source=tests/apps/lib.sh
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
mkdir -m 777 www
cat >shop/Procfile <<END
web: echo "\$SIZE \$DEBUG \$MODE" >$PWD/www/index.html; exec busybox httpd -f -h $PWD/www -p \$PORT
worker: until test -e $PWD/www/crash; do sleep 0.1; done; exit 1
END
shop() { (cd shop && regrow "$@"); }

echo SIZE=1 >first.env
deploy --sandbox=false --env-file first.env

echo "--- a worker that crashes holds up neither a new domain nor its own stop"
touch www/crash
soon has 'shop-worker.* exited . times in a row' regrow deploy ls shop
has https://shop.test shop domain add shop.test
timeout 60 regrow scale worker=0 --app shop

echo "--- a variable is added to those that the app runs with, not to those of the last file"
printf 'SIZE=2\nDEBUG=true\n' >second.env
deploy --env-file second.env
has 'Changed variables: DEBUG, SIZE' shop rollback
is "SIZE='1'" shop env ls --show
shop env set MODE=3
is '1 3' xargs -a www/index.html

echo "--- a broken spec is named"
echo 'app: [' >shop/regrow.yaml
for command in logs shell; do
    has 'regrow.yaml.*works without the spec' exits 2 shop $command
done
