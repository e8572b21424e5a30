#!/bin/bash
# A build has the app's variables and its sandbox. However it fails, it says why, leaves no process, and changes nothing that runs.
# shellcheck source=tests/builds/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/builds/lib.sh"
mkdir n1
mount -t tmpfs -o size=700m,mode=700 none n1
own_node 1

spec() { # LINE for the shell, KEYS
    write shop/build.sh "$1"
    write shop/regrow.yaml "{app: shop, build: [sh, -e, build.sh], ${2-} groups: {web: {command: [tail, -f, /dev/null], data: [uploads], drain: 0s}}}"
}
in_app() { regrow shell --app shop -- "$@"; }

write prod.env API_KEY=of-the-cluster
write shop/.npmrc token
touch shop/removed
spec 'echo "key: $API_KEY" | tee built; cat .npmrc; rm removed; mkdir uploads; touch uploads/junk; nice; echo "sandbox: false" >regrow.yaml'
API_KEY=of-the-laptop deploy --env-file prod.env &>first.log
has 'key: .*token.* 1[0-9]' cat first.log
lacks of-the- cat first.log n1.log
is 'key: of-the-cluster' in_app cat built
in_app test ! -e removed -a ! -e .npmrc -a ! -e uploads/junk
in_app touch uploads/photo
running=$(group_pids shop-web)

spec "ls $PWD/master.key $PWD/n1-apps uploads/photo"
has 'master.key.: No such.*n1-apps.: No such.*photo.: No such.*nothing was changed.*exit code 2' exits 1 deploy
spec 'head -c 300M /dev/zero | tail | sleep 99' 'builder: {memory_mib: 64},'
has 'was killed.*64' exits 1 deploy
spec 'setsid sleep 99 & sleep 99' 'builder: {timeout: 2s},'
has 'longer than 2s' exits 1 deploy
soon is 0 count 1 sleep
spec 'for _ in $(seq 70); do head -c 10M /dev/zero >>large; sleep 0.02; done'
has 'free some space' exits 1 deploy

# Its output is live, and it ends with its client or its agent.
spec 'setsid sleep 99 & echo begun; sleep 99'
for victim in client n1; do
    rm -f client.log
    start 1 client regrow deploy -C shop
    soon has '    begun' cat client.log
    stop KILL $victim
    soon is 0 count 1 sleep
done
soon has 'connection to its node was lost' cat client.log
own_node 1
soon is '' ls n1/app-builds/shop/work
is "$running" group_pids shop-web
is deployed verdicts 9

spec 'echo fixed >built'
deploy
is fixed in_app cat built
in_app test -e uploads/photo
