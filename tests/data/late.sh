#!/bin/bash
# An app names its data only after it has run for a while. Later, another project takes its name.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

spec() { # DATA MIGRATION
    cat >shop/regrow.yaml <<END
app: shop
release: ["$2"]
groups:
  web:
    command: [sh, -c, 'echo row >>shop.db; while echo photo >>uploads/photos; do sleep 0.05; done']
    data: [$1]
    check: {script: ["true"], interval: 200ms}
    drain: 0s
    placement: {nodes: [n1]}
END
}
photos() { wc -l <$shared/uploads/photos; }
has_more_photos() { [ "$(photos)" -gt "$1" ]; }
repository() { # FOLDER
    git init -q "$1"
    git -C "$1" remote add origin "git@git.test:team/$1.git"
}
shared=files1/shop/shared
repository shop
mkdir shop/uploads
touch shop/uploads/.gitkeep

own_node 1
spec '' true
deploy
first=$(dirname files1/shop/releases/*/shop.db)
echo first >"$first/uploads/first"

echo "--- a folder moves, and the old release goes on writing to it"
spec uploads false
exits 1 deploy
is first cat $shared/uploads/first
soon has_more_photos "$(photos)"

echo "--- a single file must be copied"
spec 'uploads, shop.db' true
has 'would start without a file' exits 1 deploy
is row cat "$first/shop.db"
cp -p "$first/shop.db" $shared
deploy
soon is 'row row' xargs -a $shared/shop.db

echo "--- so must a file that has replaced its link"
echo saved >dump
mv dump "/proc/$(only_pid)/cwd/shop.db"
touch shop/new-code
has 'has replaced the link' exits 1 deploy

echo "--- the data outlives its first release, and stays with its project"
regrow deploy rm shop --yes
soon test ! -e "$first"
is $'.gitkeep\nfirst\nphotos' env LC_ALL=C ls -A $shared/uploads
mkdir -p other/shop
cp shop/regrow.yaml other/shop
repository other/shop
has 'the removed app shop.* another project' exits 3 regrow deploy -C other/shop </dev/null
deploy
soon is 'row row row' xargs -a $shared/shop.db
