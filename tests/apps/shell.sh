#!/bin/bash
# `regrow shell` and jobs with `in`, for processes on another node than the one that is asked; the right to it, and its end.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"
# shellcheck source=tests/apps/shell_lib.sh
. "$REPOSITORY/tests/apps/shell_lib.sh"

for host in 1 2; do own_node $host; done
mkdir shop/sub
echo 1 | tee shop/version >shop/sub/inner
cat >shop/regrow.yaml <<'END'
app: shop
sandbox: false
environment: {URL: "db://${secret.key}@db", KEY_FILE: {secret: key, as_file: true}}
groups:
  web: {command: [sleep, 1d], user: nobody, size: 0, placement: {nodes: [n2]}}
  other: {command: [sleep, 1d], size: 0}
jobs:
  report:
    in: web
    parameters: {day: {}}
    exec:
      command: [sh, -c, 'echo "$$REGROW_NODE $$(id -un) $$URL $$PARAM_DAY $$1 $$OWN $$(ls)"; exit 4', sh, "${day}"]
      directory: sub
      environment: {OWN: own}
  long: {in: web, exec: {command: [sleep, "7000001"]}}
END
echo hunter2oftheshop | regrow secret set key
deploy
check_shell regrow shell shop-web
is n1 regrow shell shop-other -- printenv REGROW_NODE
has 'no program' exits 127 regrow shell shop-web -- 'PASSWORD=hunter2 psql'
# The reader stalls for longer than the pause between two pings, after the command has ended.
is 200000 sh -c 'regrow shell shop-web -- head -c 200000 /dev/zero | (sleep 7; wc -c)'
has 'there is no group .wbe' exits 255 regrow shell wbe
has 'shop-web-0 does not run' exits 255 regrow shell --in shop-web-0

has 'n2 nobody db://\*\*\*@db x;y z x;y z own inner.*code 4' exits 1 regrow job run shop-report 'day=x;y z'
run=$(regrow job run shop-long --detach)
soon is 1 sleepers 7000001
regrow job cancel "$run"
soon is 0 sleepers 7000001

regrow token create ops --role operator --secret '*' >ops.token
regrow token create dev --role operator --kind deploy --shell 'shop-w*' >dev.token
remote=(regrow shell --agent https://10.77.0.1:8500 --tls-ca n1/keys/ca.pem)
has 'token/ops .* may not run commands' exits 255 "${remote[@]}" --token-file ops.token shop-web -- true
has 'token with .--shell shop-other' exits 255 "${remote[@]}" --token-file dev.token shop-other -- true
start 2 shell "${remote[@]}" --token-file dev.token shop-web -- sleep 7000002
soon is 1 sleepers 7000002
regrow token revoke dev
exits 255 wait "$(<shell.pid)"
soon is 0 sleepers 7000002
soon has 'token/dev.*group/shop-web on n2: sleep' regrow audit
exits 1 grep -rE 'hunter2|7000002' ./*.log n1/audit* n2/audit*

start 1 shell regrow shell shop-web -- sh -c 'setsid sleep 7000003 & sleep 7000003'
soon is 2 sleepers 7000003
stop KILL n2
exits 255 wait "$(<shell.pid)"
soon is 0 sleepers 7000003
