#!/bin/bash
# A bulk load tunes its index, and the settings come back as they were: at the end, after an error, and after kills.
# shellcheck source=tests/logs/lib.sh
. "$REPOSITORY/tests/logs/lib.sh"

start_servers
export REGROW_MASTER_KEY_FROM=$PWD/master.key
regrow secret new-key "$REGROW_MASTER_KEY_FROM"
agent 1
printf correct-horse | regrow secret set elastic
spec 'size: 0' <<END
logs:
  old: {protocol: elasticsearch, url: "http://127.0.0.1:9200/old", user: ops, password: {secret: elastic}, only: []}
END
{ numbered 1 5000; printf '%s\n' text text '' '{"status":"teapot"}'; } >old.jsonl
has 'teapot.*Lines loaded: 5002.*refused by the server: 1' exits 1 regrow logs load --into old old.jsonl
is '[null,"1",null]' settings old
elastic old/_settings -X PUT -d '{"index.refresh_interval": "7s", "index.number_of_replicas": "2"}'
numbered 5001 5010 >>old.jsonl
has 'Lines loaded: 5012' exits 1 regrow logs load --into old old.jsonl
is 5012 wc -l < <(stored old)

gzip -nk old.jsonl
has 'zcat' exits 2 regrow logs load --into old old.jsonl.gz
has 'cannot read nix' exits 2 regrow logs load --into old nix
has 'no target .nix' exits 4 regrow logs load --into nix old.jsonl
has 'load --into TARGET' exits 4 regrow logs load old.jsonl
is '["7s","2",null]' settings old

echo "--- the command and the agent are killed, and the target is removed"
mkfifo slow
start 1 load regrow logs load --into old slow
soon is '["-1","0","async"]' settings old
has 'another load' exits 3 regrow logs load --into old old.jsonl
stop KILL load
has 'would end the shipping of logs' exits 3 spec 'size: 0' </dev/null
spec 'size: 0' --drop-protection </dev/null
stop KILL n1
agent 1
soon is '["7s","2",null]' settings old
soon grep -q 'restored the settings' n1.log
