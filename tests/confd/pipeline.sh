#!/bin/bash
# Check, swap, reload and roll back; a kill between swap and reload; edits by hand; and encrypted values.
# shellcheck source=tests/confd/lib.sh
. "$REPOSITORY/tests/confd/lib.sh"

cat >check <<'END'
test -e "$(dirname "$1")/check" && ! grep invalid "$1"
END
cat >reload <<'END'
[ -z "$HANG" ] || { touch hanging; exec sleep 100; }
cat out >>reloads
! grep -q crash out
END
echo 'backend = "env"' >confd.toml
resource out '{{getv "/v"}}' 'keys = ["/v"]' 'mode = "0640"' 'uid = 4321' 'gid = 4322' 'check_cmd = "sh check {{ .src }}"' 'reload_cmd = "sh reload"'
V=one has '\+one' once --noop
[ ! -e out ]
V=one regrow template run -confdir=. -onetime=true -backend env
V=one once
is '640 4321 4322' stat -c '%a %u %g' out
V=invalid has 'stays as it is: check_cmd exited with code 1: invalid' exits 1 once
V=crash has 'is rolled back' exits 1 once
has 'out.tpl:1:.*/v.* does not exist.*reads the keys below /v' exits 1 once
is 'one crash one' xargs <reloads
is '640 4321 4322' stat -c '%a %u %g' out

echo "--- a kill loses neither the reload nor the way back"
for value in two crash; do
    rm -f hanging reloads
    V=$value HANG=1 start 1 run regrow template run --confdir .
    soon test -e hanging
    stop KILL run
    V=$value once || true
    is "$value" head -n 1 reloads
    is two cat out
done

echo "--- a broken resource holds up no other, and an edit is undone"
echo '[template' >conf.d/broken.toml
echo edited >out
V=two has 'broken.toml: line 1' exits 1 once --sync-only
is two cat out
is 'crash two' xargs <reloads
rm conf.d/*

echo "--- what a reload starts can write when Regrow has ended"
resource out started 'reload_cmd = "(until test -e go; do sleep 0.05; done; echo log && touch wrote) &"'
once
touch go
soon test -e wrote

echo "--- encrypted values"
mkdir -m 700 gnupg
export GNUPGHOME=$PWD/gnupg
gpg -q --batch --passphrase '' --quick-generate-key app@example.com future-default
gpg --armor --export-secret-keys >secring.gpg
encrypted() { printf %s "$1" | gzip | gpg -qe -r app@example.com | base64; }
resource out '{{cgetv "/s/a"}} {{cgetvs "/s/*"}} {{(cget "/s/a").Value}} {{range cgets "/s/*"}}{{.Key}}={{.Value}}{{end}}' \
    'keys = ["/s"]' 'check_cmd = "sh check {{.src}}"'
S_A=$(encrypted word) once --secret-keyring secring.gpg
is 'word [word] word /s/a=word' cat out
S_A=$(encrypted invalid) has '/s/a=\*\*\*' exits 1 once --secret-keyring secring.gpg
S_A=$(encrypted other) is "$PWD/out would change; it has decrypted values" once --secret-keyring secring.gpg --noop
