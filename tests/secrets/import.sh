#!/bin/bash
# Files of .env and Ansible Vault, a master key from systemd's credentials, and tokens with and without the right to a secret.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
export HOME=$PWD LC_ALL=C.UTF-8

regrow secret new-key credentials/regrow-master-key
regrow init --node n1 --address 127.0.0.1
CREDENTIALS_DIRECTORY=$PWD/credentials agent 1
value_is() { printf %s "$2" | has unchanged regrow secret set "$1" --dry-run; }

printf '\xef\xbb\xbf# saved by Notepad\r\nexport DB="a b#c"\r\nEMPTY=\r\nPIN=0123\r\n' >.env
regrow secret import .env --prefix shop-
value_is shop-db 'a b#c'
value_is shop-pin 0123
for doubtful in "pa\$\$word" "$(seq 30 | base64)" "$(seq 60 | openssl base64)" "pa\$sword" '"pass"word"' ' # fill in'; do
    printf '%s\n' FIRST=1234 "SECOND=$doubtful" >.env
    has 'Line 2 .*nothing was changed' exits 2 regrow secret import .env
done
echo 'PW=ENC[AES256_GCM,data:c2U=,iv:aXY=,tag:dGFn,type:str]' >.env
has 'sops --decrypt' exits 2 regrow secret import .env
is 2 jq '.secrets | length' <(regrow secret ls --json)

echo sesame >password
printf 'pin: 0123\nkey: |\n  one\n  two\n' >vault.yml
ansible-vault encrypt --vault-password-file password vault.yml
ansible-vault encrypt_string --vault-password-file password --name inline 'in line' >vars.yml
for file in vault.yml vars.yml; do regrow secret import $file --vault-password-file password; done
value_is pin 0123
value_is key $'one\ntwo\n'
value_is inline 'in line'

echo "--- rights"
regrow token create ci --role operator --secret 'shop-*' >ci.token
as_ci() { regrow --data none --tls-ca n1/keys/ca.pem --token-file ci.token --agent https://127.0.0.1:8500 "$@"; }
spec() { echo "{cluster: prod, groups: {app: {size: 0, command: [$1], environment: {P: {secret: $2}}}}}" >regrow.yaml; }
as_ci secret set shop-new --random
has '--secret pin' exits 3 as_ci secret set pin --random
has '--secret pin' exits 3 as_ci secret rm pin
has '--secret pin' exits 3 as_ci secret restore pin 1
has admin exits 3 as_ci secret rotate
spec app shop-db; as_ci apply
spec app pin; has '--secret pin' exits 3 as_ci apply
regrow apply
as_ci apply
spec env pin; has '--secret pin' exits 3 as_ci apply
spec "app, '\${P}'" pin; has 'command line' exits 2 regrow apply
