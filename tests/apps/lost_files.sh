#!/bin/bash
# Only the store and the data are left, as after a restore. A deploy starts the app again, also its database, which ran in
# the files of an older release and which the release command waits for.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
cat >shop/regrow.yaml <<'END'
app: shop
release: ["true"]
groups:
  web: {command: [busybox, httpd, -f, -p, "${PORT}"], check: /version, drain: 0s}
  db: {command: [busybox, httpd, -f, -h, db, -p, "${PORT}"], check: {tcp: true}, drain: 0s, data: [db], watch: []}
END
lose_files() {
    power_off 1
    rm -r n1/uploads files1/shop/releases
    own_node 1
}
for version in 1 2; do
    echo $version >shop/version
    deploy
done
echo rows >files1/shop/shared/db/version

echo "--- an unchanged folder"
lose_files
deploy
is '1 2 1 rows' versions

echo "--- an unchanged folder that has all the lost files"
lose_files
has 'is unchanged' deploy
is '1 2 1 rows' versions

echo "--- a changed folder, whose release command fails at first"
lose_files
echo 3 >shop/version
sed -i 's/"true"/"false"/' shop/regrow.yaml
has 'was refused: group/shop-release' exits 1 deploy
sed -i 's/"false"/"true"/' shop/regrow.yaml
deploy
is '1 3 1 rows' versions
