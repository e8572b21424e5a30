#!/bin/bash
# An app on a worker names its data only after it has run for a while. Later, another project takes its name.
# shellcheck source=tests/workers/lib.sh disable=SC2119
. "$REPOSITORY/tests/workers/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

spec() { # DATA MIGRATION
    cat >shop/regrow.yaml <<END
app: shop
sandbox: false
release: ["$2"]
groups:
  web:
    command: [sh, -c, 'echo row >>shop.db; while echo photo >>uploads/photos; do sleep 0.05; done']
    data: [$1]
    check: {script: ["true"], interval: 200ms}
    drain: 0s
    placement: {nodes: [n2]}
END
}
photos() { wc -l <$shared/uploads/photos; }
has_more_photos() { [ "$(photos)" -gt "$1" ]; }
repository() { # FOLDER
    git init -q "$1"
    git -C "$1" remote add origin "git@git.test:team/$1.git"
}
shared=files2/shop/shared
repository shop
mkdir shop/uploads
touch shop/uploads/.gitkeep

own_node 1
worker 2
spec '' true
# The worker is asked for the files only when it gets its first instance.
touch files2/shop
has 'node/n2: ' exits 1 timeout 60 regrow deploy -C shop
rm files2/shop
deploy
first=$(dirname files2/shop/releases/*/shop.db)
echo first >"$first/uploads/first"

echo "--- a folder moves, and the old release goes on writing to it"
# This link remains if an agent is killed just before it moves the folder.
mkdir -p $shared
ln -s "$PWD/n1-apps/shop/shared/uploads" $shared/uploads
spec uploads false
exits 1 deploy
is first cat $shared/uploads/first
soon has_more_photos "$(photos)"

echo "--- a single file must be copied"
spec 'uploads, shop.db' true
has 'would start without a file' exits 1 deploy
is row cat "$first/shop.db"
cp -p "$first/shop.db" $shared
regrow group scale shop-web 0 --wait 1m
# The worker must go on using the release, or it would delete the file.
for _ in 1 2; do
    touch stopped
    soon has . find "$first"* -maxdepth 0 -newer stopped
done
echo late >>"$first/shop.db"
has 'an older copy' exits 1 deploy
echo transaction >"$first/shop.db-wal"
cp "$first/shop.db" $shared
exits 1 deploy 2>refusal
grep -om1 'cp -p .*' refusal | sed s/n1-apps/files2/g | bash -e
is transaction cat $shared/shop.db-wal
deploy
regrow group scale shop-web 1
soon is 'row late row' xargs -a $shared/shop.db

echo "--- a file that has replaced its link is kept"
echo saved >dump
mv dump "/proc/$(only_pid)/cwd/shop.db"
touch shop/new-code
deploy
soon is 'saved row' xargs -a $shared/shop.db

echo "--- the data outlives its first release, and stays with its project"
regrow app rm shop --yes
soon test ! -e "$first"
is $'.gitkeep\nfirst\nphotos' env LC_ALL=C ls -A $shared/uploads
mkdir -p other/shop
cp shop/regrow.yaml other/shop
repository other/shop
has 'the removed app shop.* another project' exits 3 regrow deploy -C other/shop </dev/null
deploy
soon is 'saved row row' xargs -a $shared/shop.db

echo "--- a worker also keeps the releases of an app that its spec has stopped"
echo '    size: 0' >>shop/regrow.yaml
deploy
for _ in 1 2; do
    touch stopped
    soon has . find files2/shop/releases -mindepth 1 -maxdepth 1 -newer stopped
done
