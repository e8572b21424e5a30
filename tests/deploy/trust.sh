#!/bin/bash
# Only signed commits and signed webhooks count, foreign configuration runs nothing, and secrets stay secret.
# shellcheck source=tests/deploy/lib.sh
. "$REPOSITORY/tests/deploy/lib.sh"

web_spec work
sed -i '1a app: shop\nsandbox: false' work/regrow.yaml
ssh-keygen -q -t ed25519 -N '' -f signer
ssh-keygen -q -t ed25519 -N '' -f stranger
export GNUPGHOME=$PWD/gnupg
mkdir -m 700 gnupg
gpg -q --batch --passphrase '' --quick-generate-key ops@example.com ed25519
gpg --export --armor >signers.asc
age-keygen -o age.key 2>/dev/null
recipient=$(age-keygen -y age.key)
echo hook-secret >hook
git -C work config gpg.format ssh
git -C work config user.signingKey "$PWD/signer"

# The agent's user has a configuration that would redirect the fetch and run a filter.
mkdir home
printf '[url "/nowhere/"]\ninsteadOf = http://\n[filter "x"]\nsmudge = touch %s/filtered\n' "$PWD" >home/.gitconfig
echo '* filter=x' >work/.gitattributes
start_forge
HOME=$PWD/home GIT_CONFIG_GLOBAL=$PWD/home/.gitconfig agent 1
follow 'git: "http://10.77.0.2:3000/team/shop.git", interval: 1h, token: {file: token}, webhook: {file: hook},
    verify: {ssh: signer.pub, gpg: signers.asc}, age_key: {file: age.key}, status: {forge: forgejo}'

fails 'it is not signed;'
fails 'not signed by a key in' "-S$PWD/stranger"
is '' versions
deployed "signed with ssh" -S
git -C work config gpg.format openpgp
git -C work config user.signingKey ops@example.com
git -C work config commit.gpgSign true
deployed "signed with gpg"
soon is 'success unchanged' at_forge
is 700 stat -c %a deploy/shop

echo "--- webhooks"
hook() { curl -s -o /dev/null -w '%{http_code}' localhost:8500/api/deploy-hooks/shop --data-binary '{"a":  1}' -H "$1"; }
hmac=$(printf '{"a":  1}' | openssl dgst -sha256 -hmac hook-secret -r | cut -d ' ' -f 1)
for header in 'Accept: */*' "X-Hub-Signature-256: sha256=${hmac:0:62}" 'X-Gitlab-Token: hook' 'X-Gitea-Signature;'; do
    is 403 hook "$header"
done
for header in "X-Hub-Signature-256: sha256=$hmac" "X-Forgejo-Signature: $hmac" 'X-Gitlab-Token: hook-secret'; do
    commit pushed; push
    is 202 hook "$header"
    soon is "$(id_of)" field .commit
done

truncate -s 25M large
is 202 setpriv --reuid nobody curl -sw '%{http_code}' localhost:8500/api/deploy-hooks/shop --json @large -H 'X-Gitlab-Token: hook-secret'

echo "--- encrypted files"
echo '# a comment' >whole.yaml
sops --encrypt --age "$recipient" --input-type binary --output-type binary whole.yaml >work/site/whole.yaml
echo '{"data": "one", "more": 2}' >two.json
sops --encrypt --age "$recipient" two.json >work/site/two.json.enc
printf age-plaintext | age -r "$recipient" >work/site/password.age
echo PASSWORD=sops-plaintext >work/site/app.env
sops --encrypt --age "$recipient" --in-place work/site/app.env
sed 's/$/\r/' work/site/app.env >work/site/.env.production
echo '    user: nobody' >>work/regrow.yaml
deployed secrets
site=/proc/$(pids web | jq '.[0]')/cwd
is age-plaintextPASSWORD=sops-plaintext cat "$site/password" "$site/app.env"
is PASSWORD=sops-plaintext cat "$site/.env.production"
cmp whole.yaml "$site/whole.yaml"
is 2 jq .more "$site/two.json.enc"
is '600 nobody' stat -c '%a %U' "$site/password"
echo "jobs: {leak: {exec: {command: [sh, -c, 'cat site/password; echo; cut -d= -f2 site/app.env']}}}" >>work/regrow.yaml
# shellcheck disable=SC2016 # It is for the spec.
sed -i 's|^    command: .*|    command: [sh, -c, "echo using $(cat password); exec busybox httpd -f -p ${ADDRESS}:${PORT}"]|' work/regrow.yaml
deployed 'prints its secrets'
soon has 'using \*\*\*' regrow logs shop-web
regrow job run shop-leak >leaked
is 2 grep -c '\*\*\*$' leaked
cat >work/site/locked.py <<'END'
import os, socket
for client, _ in iter(socket.create_server((os.environ["ADDRESS"], int(os.environ["PORT"]))).accept, None):
    client.recv(4096)
    client.sendall(b"HTTP/1.0 503 Locked\r\n\r\nlogin with " + open("password", "rb").read())
    client.close()
END
sed -i 's|^    command: .*|    command: [/usr/bin/python3, locked.py]|' work/regrow.yaml
fails 'login with \*\*\*'
git -C work checkout -q HEAD~ regrow.yaml
echo other | age -r "$(age-keygen 2>/dev/null | age-keygen -y)" >work/site/password.age
fails 'refused: node/n1: cannot decrypt site/password: no identity'
git -C work checkout -q HEAD~ .
git -C work clone -q . library
fails 'library is a submodule'

echo "--- a branch goes before a tag of the same name"
git -C work push -q origin HEAD~2:refs/heads/preview HEAD:refs/tags/preview
has "$(id_of HEAD~2 | cut -c-8)" regrow deploy diff shop preview

mv token right-token; echo wrong-token >token
has 'Authentication failed.*check .token' exits 1 regrow deploy sync --wait 1m
{ all_events --json; regrow deploy ls --json; } >answers
is '' exits 1 grep -rlF -e -plaintext -e "$(<right-token)" -e wrong-token -e hook-secret -e AGE-SECRET n1 n1.log answers statuses
[ ! -e filtered ]
