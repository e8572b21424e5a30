#!/bin/bash
# A token finds only the output of its kinds, and other users of the machine cannot read the files.
# shellcheck source=tests/logs/lib.sh
. "$REPOSITORY/tests/logs/lib.sh"

regrow init --node n1 --address 127.0.0.1
agent 1 --jobs 1
spec 'size: 1' </dev/null
echo rows >>input
regrow job run report
soon is 2 count shop rows
for kind in group job node; do regrow token create $kind --role reader --kind $kind >$kind.token; done
regrow token create all --role reader >all.token
as() { "${@:2}" --agent https://127.0.0.1:8500 --token-file "$1.token"; }
is 2 as all count shop rows
is rows as group texts shop rows
is '{"rows":7}' as job texts shop rows
has 'may not search logs' exits 3 as node regrow logs shop rows
has 'may not' exits 3 as job regrow logs --status
has 'may not' exits 3 as all regrow logs load --into any input
is 401 curl -sk -o /dev/null -w '%{http_code}' --json '{}' https://127.0.0.1:8500/api/logs/search

chmod 755 n1
for file in n1/logs/instance.web-0/head n1/instances/web-0/logs/output; do
    grep -q rows $file
    has 'Permission denied' exits 1 setpriv --reuid nobody --regid nogroup --clear-groups cat $file
done
