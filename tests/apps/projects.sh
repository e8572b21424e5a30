#!/bin/bash
# Another project with the same name is refused, and the same project is accepted from anywhere.
# shellcheck source=tests/apps/lib.sh disable=SC2016
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
git config --global user.name Ann
git config --global user.email ann@example.com
site() { # FOLDER
    mkdir -p "$1"
    echo 'web: busybox httpd -f -p $PORT' >"$1/Procfile"
    echo "$1" >"$1/index.html"
}
commit() { # REPOSITORY
    git init -q "$1"
    git -C "$1" add .
    git -C "$1" commit -qm "Change $1" --allow-empty
}
accepted() { regrow deploy --dry-run -C "$@"; }
refused() { has "another project: $1" exits 3 regrow deploy -C "${@:2}" </dev/null; }

site one/api
commit one
git clone -q one from-template
git -C from-template remote set-url origin git@git.test:team/three.git
commit one
git -C one remote add origin https://ci:token-of-ci@git.test/team/one.git
echo DB=database-of-one >one.env
regrow deploy -C one/api --domain one.test --env-file one.env
regrow kv get /regrow/observed/deploy/api >state
has team/one cat state
lacks token-of-ci cat state

echo "--- other repositories, and another folder of the same one"
site two/api
refused 'it would lose its domain one.test' two/api --domain two.test
commit two
echo DB=database-of-two >two.env
refused 'this repository has none of its commits' two/api --env-file two.env
has 'would change nothing' accepted one/api --env-file one.env
refused 'it comes from the repository team/one' from-template/api --name api
site one/admin/api
refused 'it comes from ./api/ of this repository' one/admin/api

echo "--- a shallow clone, a fork, a moved folder and an archive"
commit one
git clone -q --depth 1 "file://$PWD/one" ci
accepted ci/api --domain new.test
git -C ci remote set-url origin git@alias:team/one
accepted ci/api --domain new.test
git clone -q one fork
git -C fork remote set-url origin git@git.test:bob/one.git
accepted fork/api
mkdir fork/apps archive
mv fork/api fork/apps
accepted fork/apps/api
cp -r one/api archive
accepted archive/api

echo "--- only a takeover that succeeds changes the project"
echo 'release: false' >>two/api/Procfile
exits 1 regrow deploy -C two/api --take-over
accepted one/api
cp one/api/* two/api
regrow deploy -C two/api --take-over
accepted two/api
refused 'this repository has none' one/api

echo "--- without git"
site my_blog
regrow deploy -C my_blog
site other/my_blog
refused 'its folder has other files' other/my_blog
accepted other/my_blog --name my-blog
cp -r my_blog My.Blog
refused 'its folder has another name' My.Blog

echo "--- the prefix of a copy does not lead to the secrets of an app"
mkdir mail
echo of-mail | regrow secret set mail-db
echo '{app: mail, groups: {front: {command: [sleep, "600"], environment: {DB: {secret: mail-db}}}}}' >mail/regrow.yaml
regrow deploy -C mail
sed 's/app: mail/app: shop/; s/mail-db/db/' mail/regrow.yaml >shop/regrow.yaml
has 'secret `mail-db` belongs to deploy/mail' exits 3 deploy --as mail
