#!/bin/bash
# Groups and scripts of the cluster's spec are unprivileged by default, and an agent that is not root runs apps as its own user.
# shellcheck source=tests/support/lib.sh disable=SC2016
. "$REPOSITORY/tests/support/lib.sh"

regrow secret new-key master.key
agent 1 --master-key master.key
echo hunter2 | regrow secret set password
mkdir bin
mkdir -m 700 closed
printf '#!/bin/sh\necho; id -u\n' | install /dev/stdin bin/whoami
cat >report.sh <<'END'
touch rows/$GROUP
echo "user $(id -u), groups $(id -G), secret $(cat "$FILE"), key $(test -r master.key && echo open || echo closed)" >/dev/stdout
exec busybox httpd -f -p "$PORT"
END
cat >regrow.yaml <<'END'
cluster: shop
groups:
  plain: {command: [sh, report.sh], data: [rows], port: 81, check: {tcp: true}, environment: &file {FILE: {secret: password, as_file: true}}}
  admin: {command: [sh, report.sh], user: root, environment: *file}
scripts:
  plain: {folder: bin}
  admin: {folder: bin, user: root}
END
regrow apply --wait 1m
soon has 'user 65520, groups 65520, secret .+, key closed' regrow logs plain
soon has 'user 0, .* key open' regrow logs admin
is 65520 stat -c %u rows/plain
is 65520 curl -fsS 127.0.0.1:8500/cgi-bin/plain/whoami
is 0 curl -fsS 127.0.0.1:8500/cgi-bin/admin/whoami

echo "--- a working directory below a closed folder"
mkdir closed/site
touch closed/notes closed/site/page
cp -r bin closed/site
cat >closed/site/regrow.yaml <<'END'
cluster: shop
groups:
  deep:
    command: [sh, -c, "touch ../rows/new && ls -m $$PWD/.. && exec sleep 600"]
    data: [../rows]
    check: {script: [test, -e, page]}
scripts:
  deep: {folder: bin}
END
regrow apply closed/site --orphan-data --wait 1m
soon has 'rows, site$' regrow logs deep
test -e closed/rows/new
is 65520 curl -fsS 127.0.0.1:8500/cgi-bin/deep/whoami

echo "--- a refusal names the user"
echo '{cluster: shop, groups: {late: {command: [sleep, "600"], directory: closed}, broken: {command: [touch, new]}}}' >regrow.yaml
regrow apply --orphan-data
soon has 'exited with code 1.*`unprivileged`' exits '0|1' regrow status
soon has 'cannot enter its working directory.*unprivileged user' all_events
regrow down

echo "--- an agent that is not root"
install -d -o nobody own own/shop
install "$(command -v regrow)" own/regrow
as_nobody=(setpriv --reuid nobody --regid nogroup --clear-groups env -C own "HOME=$PWD/own" "REGROW_DATA=$PWD/own/data" ./regrow)
echo '{app: shop, groups: {web: {command: [sh, -c, "echo as $(id -un); exec busybox httpd -f -p $PORT"], check: {tcp: true}}}}' >own/shop/regrow.yaml
start 1 own "${as_nobody[@]}" agent
soon "${as_nobody[@]}" node ls
has 'needs an agent that runs as root' exits 2 "${as_nobody[@]}" deploy -C shop --sandbox
has 'a database needs an agent that runs as root' exits '1|2|3' "${as_nobody[@]}" deploy -C shop --db postgres
has 'runs as the user nobody, without a sandbox' "${as_nobody[@]}" deploy -C shop
soon has 'as nobody' "${as_nobody[@]}" logs shop-web
has 'runs as the user nobody' "${as_nobody[@]}" status shop
