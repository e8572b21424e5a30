#!/bin/bash
# A leader that is killed in a rollout and a rollback, a node that joins while git is down, a full disk, edited files,
# going back, and the removal of old trees. Data and files that programs wrote survive all of it.
# shellcheck source=tests/deploy/lib.sh
. "$REPOSITORY/tests/deploy/lib.sh"

web_spec work
sed -i '1a app: shop\nsandbox: false' work/regrow.yaml
sed -i 's/    size: 2/    placement: {per_node: 1}/' work/regrow.yaml
echo '  db: {command: [sh, -c, "echo start >>data/log; exec sleep 1000"], data: [data], drain: 0s}' >>work/regrow.yaml
member 1
follow 'git: server/team/shop.git, folder: files, interval: 1s, revert_after: 1s'
deployed first
first=$(readlink "/proc/$(pids web | jq '.[0]')/cwd")
echo photo >"$first/upload"
touch work/site/page
fails 'would drop files that the app has written.*site on n1'
regrow deploy retry --wait 1m

echo "--- kills"
killed_when() { # PATTERN
    commit killed; push
    soon has "$1" field '.commits[0] | .verdict + " " + .reason'
    stop KILL n1
    member 1
}
echo 1 >work/site/version; killed_when 'deploying group'
regrow deploy sync --wait 1m
rm work/site/healthz; killed_when rolled-back
soon is failed field .state
is 1 versions
git -C work checkout -q HEAD~ .
# What a git leaves that is killed.
touch n1/git/shop/mirror.git/refs/deployed.lock
deployed mended

echo "--- without git: a new node with a disk of its own, and going back"
mv server away
start 2 n2 sh -c 'mount -t tmpfs -o size=1m,mode=700 none files && exec "$@"' sh \
    regrow agent --node n2 --data n2 --insecure --gossip 10.77.0.2:7946 --store http://10.77.0.1:2379 --join 10.77.0.1
soon is '1 1' versions
has 'group/shop-web.*files changed: ./site' regrow rollback --app shop --dry-run
regrow rollback "$(id_of HEAD~3 | cut -c -7)" --app shop --data n2
is '0 0' versions
mv away server
soon is 1 field '.notes | length'
regrow deploy resume --wait 1m
is '1 1' versions

echo "--- a full disk on one node changes nothing on any"
before=$(pids web)
head -c 2M /dev/urandom >work/site/large
fails 'refused: node/n2: .*no space left'
is "$before" pids web
nsenter -m -t "$(<n2.pid)" mount -o remount,size=20m "$PWD/files"
regrow deploy retry --wait 1m
cmp work/site/large "/proc/$(pids web | jq '.[1]')/cwd/large"

echo "--- an edited file is restored, and saved"
file=/proc/$(pids web | jq '.[0]')/cwd/version
inode=$(stat -c %i "$file")
echo edited >"$file"
soon is '1 1' versions
is "$inode" stat -c %i "$file"
is edited cat files/saved/*/site/version

echo "--- old trees go, and what was written into them stays"
for number in 1 2 3 4 5; do echo '{}' >"files/releases/$(printf %032d "$number").json"; done
touch -d yesterday "${first%/site}.json"
sed -i '/  db:/d' work/regrow.yaml; rm work/site/large; echo 2 >work/site/version
deployed "without db"
soon is '' pids db
soon test ! -e "$first"
soon is 'upload version' eval 'find files/saved -type f -printf "%f\n" | sort | xargs'
[ "$(wc -l <files/shared/data/log)" -ge 5 ]

echo "--- the spec on the server leaves deployed objects alone, until the deploy is removed"
has 'Nothing to do' regrow apply
echo 'cluster: prod' >regrow.yaml
regrow apply
soon is '' pids web
soon is '' etcdctl --endpoints 10.77.0.1:2379 get --prefix --keys-only /regrow/files/
[ -s files/shared/data/log ]
