#!/bin/bash
# A private repository of a real Gitea: its token fetches, its webhook starts the deploy, and it shows the verdicts.
# shellcheck source=tests/deploy/lib.sh
. "$REPOSITORY/tests/deploy/lib.sh"

install -d -o nobody gitea
cat >gitea/app.ini <<END
RUN_USER = nobody
[server]
HTTP_ADDR = 127.0.0.1
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[webhook]
ALLOWED_HOST_LIST = loopback
[cron.update_checker]
ENABLED = false
END
chown nobody gitea/app.ini
gitea=(setpriv --reuid nobody --regid nogroup --clear-groups env -u GIT_CONFIG_GLOBAL "HOME=$PWD/gitea" USER=nobody
    gitea -w "$PWD/gitea" -c "$PWD/gitea/app.ini")
start 1 gitea "${gitea[@]}" web
soon curl -fs localhost:3000/api/v1/version
"${gitea[@]}" admin user create --username team --email team@example.com --random-password --must-change-password=false
"${gitea[@]}" admin user generate-access-token --username team --scopes all --raw | tail -n 1 >token
api() { curl -fsS -H "Authorization: token $(<token)" "localhost:3000/api/v1/$1" "${@:2}"; }
api user/repos -o /dev/null --json '{"name": "shop", "private": true}'
api repos/team/shop/hooks -o /dev/null --json '{"type": "gitea", "active": true, "events": ["push"],
    "config": {"url": "http://127.0.0.1:8500/api/deploy-hooks/shop", "content_type": "json", "secret": "hook-secret"}}'
git -C work remote set-url origin "http://team:$(<token)@localhost:3000/team/shop.git"
shown() { api "repos/team/shop/commits/$(id_of)/status" -L | jq -r '.statuses[] | "\(.context) \(.status) \(.description)"'; }

echo hook-secret >hook
web_spec work
agent 1
follow 'git: "http://localhost:3000/team/shop", interval: 1h, token: {file: token}, webhook: {file: hook}, status: {forge: gitea}'
deployed first
echo 1 >work/site/version; commit second; push
soon is 'regrow/prod/shop success deployed: group/shop-web' shown
echo 'cluster: other' >work/regrow.yaml; commit third; push
soon has 'failure refused: the spec is for cluster' shown
is '1 1' versions

echo '--- a renamed repository, and a webhook that sends a form'
api repos/team/shop/hooks/1 -o /dev/null -X PATCH --json '{"config": {"content_type": "form"}}'
api repos/team/shop -o /dev/null -X PATCH --json '{"name": "store"}'
git -C work remote set-url origin "http://team:$(<token)@localhost:3000/team/store.git"
echo 'cluster: third' >work/regrow.yaml; commit 'fourth: 100% & more'; push
soon has 'failure refused' shown
