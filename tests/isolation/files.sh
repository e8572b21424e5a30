#!/bin/bash
# The files of a sandboxed app: its data, its secrets, and what it writes into its own folder.
# shellcheck source=tests/apps/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/apps/lib.sh"

keys 1
node 1
regrow secret set key <<<the-key-of-the-shop
mkdir shop/pages
echo shipped >shop/pages/index
cat >shop/regrow.yaml <<END
app: shop
sandbox: false
groups:
  web: {command: [sleep, '999'], data: [notes, $PWD/disk], environment: {KEY: {secret: key, as_file: true}}}
  db: {command: [sleep, '999'], user: nobody, data: [rows], watch: []}
END
inside() { regrow shell "shop-$1" -- sh -ec "$2"; }

echo "--- data follows its app into the sandbox"
deploy
inside web "echo before | tee notes/all $PWD/disk/all"
inside db 'umask 077; echo before >rows/all'
sed -i /sandbox/d shop/regrow.yaml
deploy
inside web "echo after | tee -a notes/all $PWD/disk/all; grep -q the-key \$KEY"
inside db 'echo after >>rows/all'
for folder in disk n1-apps/shop/shared/{notes,rows}; do is 'before after' xargs -a "$folder/all"; done

echo "--- a named user is the app's own, and not that of its other groups"
is nobody inside db whoami
lacks "^$(id -u nobody)$" inside db 'id -u'
has 'Permission denied' exits 1 inside web 'cat rows/all'

echo "--- the processes of a release share its changes, also after a restart of the agent"
release=$(inside web pwd)
inside web 'echo changed >>pages/index; mkdir uploads; echo picture >uploads/first; touch /tmp/of-the-shop'
running=$(group_pids shop-web)
stop KILL n1
node 1
soon is 'shipped changed' inside web 'test -e /tmp/of-the-shop; xargs <pages/index'
is "$running" group_pids shop-web
is shipped cat "$release/pages/index"
[ ! -e /tmp/of-the-shop ]

echo "--- written files do not become empty data"
sed -i 's/notes,/notes, uploads,/' shop/regrow.yaml
exits 1 deploy 2>&1 | tee refusal
copy=$(grep -om1 'cp -aT .*' refusal)
sh -c "$copy"
has 'would drop files.*pages on n1' exits 1 deploy
regrow deploy retry shop
soon is 'picture shipped' inside web 'cat uploads/first pages/index | xargs'

echo "--- a rollback gets the release as it was shipped, and its changes are saved"
regrow status --wait 1m
inside web 'echo defaced >pages/index'
echo second >shop/version
deploy
regrow rollback --app shop
is shipped inside web 'cat pages/index'
has defaced cat n1-apps/shop/saved/*.sandbox/pages/index

echo "--- the agent follows no link of the app"
mkdir of-root
inside web "ln -s $PWD/of-root notes/link"
sed -i 's|notes,|notes, notes/link,|' shop/regrow.yaml
has 'could lead out of its sandbox' exits 1 deploy
is root stat -c %U of-root

echo "--- nothing stays mounted after the app"
has " $PWD/n1-apps/shop/written" cat "/proc/$(<n1.pid)/mounts"
regrow app rm shop --yes
is_cleaned() { # Files that were just used would stay for half a minute.
    touch -c -d '-1 minute' n1-apps/shop/releases/*.json
    [ ! -e n1-apps/shop/written ]
}
soon is_cleaned
lacks /written/ cat "/proc/$(<n1.pid)/mounts"
is 'before after' xargs -a n1-apps/shop/shared/notes/all
