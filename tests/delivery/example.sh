#!/bin/bash
# examples/delivery, set up as its README says: from `git push` to the new version, with real git, apt and Docker.
# With REGROW_FULL=1 also an update under load, a fault that the replica finds, kills, and a rollback.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

docker_with_base
export REGROW_DATA=/var/lib/agent
start_agent() { start 1 agent env -u REGROW_DATA regrow agent --data /var/lib/agent && soon regrow node ls; }
start_agent
mkdir site && cp -r "$REPOSITORY/examples/delivery" shop && cd shop
git config --global user.name Ada && git config --global user.email ada@example.org
awk '/^```sh$/ { on = !seen++; next } /^```/ { on = 0 } on' "$REPOSITORY/examples/delivery/README.md" |
    sed "s|/srv/shop|$top/site|g" | bash -e
push() { git commit -qam "$1" --allow-empty && git push origin main 2>&1 | sed 's/^remote: //; s/ *$//' | tee -a ../push.log; }
shop() { curl -fsS http://127.0.0.1:8080/; }
pids() { pgrep -f 'server\.(py|js)$'; }

# A failing test stops it before anything serves.
sed -i 's/120/119/' api/prices.py
has 'build test-api: .* failed.*step release skipped' push 'Break the tax'
is "" docker ps -aq
fails 'not installed' dpkg -s shop-front

sed -i 's/119/120/' api/prices.py
has 'smoke: passed.*release: done' push 'Repair the tax'
is 'Tea costs 12.00' shop
has 'ok installed' dpkg -s shop-front

# The same commit again.
before=$(pids)
regrow job run pipeline "commit=$(git rev-parse HEAD)" >../again 2>&1
is 'image package release replica test-api test-front' bash -c "sed -n 's/: cached$//p' ../again | sort | xargs"
is "$before" pids

[ -n "${REGROW_FULL:-}" ] || exit 0

sed -i 's/= 1000/= 2000/' api/prices.py && sed -i 's/Tea/Coffee/' front/page.js
(while [ ! -e ../enough ]; do shop || true; sleep 0.05; done) >../answers 2>&1 &
has 'release: done' push 'Sell coffee'
touch ../enough
wait $!
has 'Tea costs 12.00.*Coffee costs 24.00' uniq ../answers
is '' exits 1 grep -v ' costs ' ../answers
is 'Coffee costs 24.00' shop
git push origin main:working

# A fault that only the replica finds. Its containers end with it, also after a kill.
before=$(pids)
sed -i 's/${service.api}/127.0.0.1:1/' services.yaml
has 'package: cached.*smoke: failed.*step release skipped' push 'Use a wrong port'
git revert --no-edit HEAD
regrow build image package --cache /var/lib/agent/cache
sed -i 's/^    http: .*/    exec: {command: [sleep, "7777"]}/' services.yaml
killed 'sleep 7777' regrow up . --as killed
[ -n "$cgroup" ]
git checkout services.yaml

# The agent is killed at each step of a run.
things() { docker ps -aq && docker network ls -q && docker volume ls -q && ip netns list && pgrep -x dockerd; }
known=$(things)
for step in 'STEP checkout' {test-api,image,test-front,package,replica}': building' 'api-0 .*healthy'; do
    regrow cache clean --all --cache /var/lib/agent/cache
    : >../run.log && start 1 run regrow job run pipeline commit=working
    timeout 300 sh -c 'until grep -q "$0" ../run.log; do sleep 0.02; done' "$step"
    cgroup=$(replica_cgroup)
    stop KILL agent
    stop TERM run
    start_agent
    soon is_clean /var/lib/agent/cache
    soon is "" ls -A /var/lib/agent/runs
    soon is "$known" things
done
is "$before" pids

# A fault that only the real cluster shows is rolled back.
sed -i 's/^signal.signal/assert os.environ["REGROW_NODE"] == "candidate"\n&/' api/server.py
sed -i 's/Coffee/Cocoa/' front/page.js
has 'smoke: passed.*was rolled back' push 'Fail in production'
is 'Coffee costs 24.00' shop
has 'shop  healthy' regrow status
is_clean /var/lib/agent/cache
is "" ls -A /var/lib/agent/runs
