#!/bin/bash
# Commits that are built: a Node app with dependencies, a file too large for the store and an encrypted one. Then tags.
# shellcheck source=tests/deploy/lib.sh disable=SC2016
. "$REPOSITORY/tests/deploy/lib.sh"

mkdir work/greeting
echo '{"name": "greeting", "version": "1.0.0"}' >work/greeting/package.json
echo 'module.exports = "one"' >work/greeting/index.js
echo '{"dependencies": {"greeting": "file:greeting"}}' >work/package.json
cat >work/server.js <<'END'
const read = (file) => require("fs").readFileSync(file, "utf8").trim()
const text = [require("greeting"), read("built"), read("key"), process.env.MODE].join(" ")
require("http").createServer((_, it) => it.end(text)).listen(process.env.PORT)
END
cat >work/regrow.yaml <<'END'
app: shop
sandbox: false
build: [sh, -c, echo built >built]
groups:
  web: {command: [node, server.js], check: /, drain: 100ms}
END
age-keygen -o age.key
echo decrypted | age -r "$(age-keygen -y age.key)" -o work/key.age
truncate -s 65M work/large.bin
settings="git: $PWD/server/team/shop.git, age_key: {file: age.key}, environment: {MODE: live}"

agent 1
follow "$settings"
fails 'the limit is .* add `build: true`'
follow "$settings, build: true"
regrow deploy sync --wait 1m
is 'one built decrypted live' versions
rm work/large.bin
has 'not known before' exits 2 regrow deploy diff shop main

echo "--- a build that fails changes nothing"
before=$(pids web)
sed -i 's/echo built >built/echo the-last-line; exit 7/' work/regrow.yaml
fails 'the build has failed: `build` failed .*7'
has the-last-line regrow deploy ls shop
is "$before" pids web
git -C work checkout -q HEAD~ regrow.yaml

echo "--- only the highest tag is deployed"
for version in 9 endor 10-rc1 10rc2 10.rc3 10 untagged; do
    echo "module.exports = '$version'" >work/greeting/index.js
    commit "$version"
    [ $version = untagged ] || git -C work tag "v$version"
done
git -C work push -q --tags origin HEAD:main
follow "$settings, build: true, tag: 'v*'"
regrow deploy sync --wait 1m
is '10 built decrypted live' versions
is 'refused deployed' verdicts 2
regrow rollback --app shop
is 'one built decrypted live' versions
is '' ls n1/commit-builds/releases/commit
