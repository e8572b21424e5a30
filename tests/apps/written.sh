#!/bin/bash
# A release that would drop files which the app has written is refused. Caches and the files of its start do not count.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

own_disk 1
own_node 1
cat >shop/regrow.yaml <<'END'
app: shop
groups:
  web:
    command: [sh, -c, 'echo generated >settings.js; exec busybox httpd -f -p "$$PORT"']
    check: /version
    data: [state.json]
    drain: 0s
END
release() {
    echo "$1" >shop/version
    deploy
}

release one
inside 'mkdir -p tmp/cache __pycache__; echo x | tee tmp/cache/page __pycache__/app.pyc app.log'
release two

echo "--- a file of a visitor"
inside 'mkdir -p scans/2027; echo scan >scans/2027/first.png'
running=$(group_pids shop-web)
has 'would drop files that the app has written.*scans on n1.*`data`' exits 1 release three
has 'scans on n1.*--orphan-data' exits '1|3' regrow rollback --app shop
is "$running" group_pids shop-web
is scan inside 'cat scans/2027/first.png'

echo "--- a person calls it a cache, once"
regrow deploy retry shop
soon is three inside 'cat version'
inside 'mkdir scans; echo scan >scans/second.png'
release four

echo "--- a file of the data that is saved by a rename"
save() { inside "echo $1 >state.new; mv state.new state.json"; }
save first
release five
is first inside 'cat state.json'
inside 'echo older >state.old; touch -d yesterday state.old; mv state.old state.json'
regrow restart --app shop
is older inside 'cat state.json'
save second
backup now
save third
backup restore --yes
soon is second inside 'cat state.json'
