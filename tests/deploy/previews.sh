#!/bin/bash
# Each matching branch gets a copy with its own domain, data and secrets, until the branch is deleted.
# shellcheck source=tests/deploy/lib.sh disable=SC2016
. "$REPOSITORY/tests/deploy/lib.sh"
mount -t tmpfs tmpfs /dev/shm

cat >work/regrow.yaml <<'END'
app: shop
groups:
  web:
    command: [sh, -c, 'echo "$$(cat version) $$KEY" >data/index.html; exec busybox httpd -f -h data -p "$$PORT"']
    environment: {KEY: {secret: key}}
    data: [data]
    check: /
    domain: shop.test
    drain: 100ms
routes: {web: {https: off}}
END
get() { curl -sS 10.77.0.1 -H "Host: $1"; }
branch() { # NAME VERSION
    echo "$2" >work/version
    commit "$2"
    git -C work push -q origin "HEAD:refs/heads/$1"
}
deploys() { regrow deploy ls --json | jq -r '[.[].name] | join(" ")'; }

regrow secret new-key master.key
agent 1 --master-key master.key
echo of-production | regrow secret set key
echo of-previews | regrow secret set preview-key
branch main one
follow "git: $PWD/server/team/shop.git, secrets: [key], previews: {branches: 'feature/*', domain: pr.test}"
branch feature/Login two
branch other three
regrow deploy sync --wait 1m
is 'feature-login-shop shop' deploys
soon is 'two of-previews' get feature-login.pr.test
has 'a preview of deploy/shop at feature-login.pr.test' regrow deploy ls

echo "--- a push is passed on, and a broken branch is no fault of the cluster"
branch feature/Login four
echo nonsense >>work/regrow.yaml
branch feature/broken five
regrow deploy sync --wait 1m
soon is 'four of-previews' get feature-login.pr.test
soon has 'feature-broken-shop +failed' regrow deploy ls
regrow apply --wait 1m

echo "--- a server that is away removes nothing, and a deleted branch all of its preview"
mv server away
exits 1 regrow deploy sync --wait 1m
is 'feature-broken-shop feature-login-shop shop' deploys
mv away server
[ -e deploy/shop.previews/feature-login/shared/data/index.html ]
git -C work push -q origin :feature/Login
regrow deploy sync --wait 1m
is 'feature-broken-shop shop' deploys
soon is 0 eval 'regrow status --json | jq "[.groups[] | select(.name != \"shop-web\")] | length"'
soon exits 2 ls deploy/shop.previews/feature-login
is 'one of-production' get shop.test
