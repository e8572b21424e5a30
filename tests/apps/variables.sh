#!/bin/bash
# The variables of an app with a Procfile: from a file, from commands, through a failed first release, and after its removal.
# shellcheck source=tests/apps/lib.sh disable=SC2016
. "$REPOSITORY/tests/apps/lib.sh"
unset USER

own_node 1
cat >shop/Procfile <<END
release: echo first line; echo last line; echo ran; test -n "\$KEY"
web: printf %s "\$KEY" >/tmp/key; exec busybox httpd -f -p \$PORT
END
shop() { (cd shop && regrow "$@"); }
running_key() { shop shell --in web-0 -- cat /tmp/key; }
names() { shop env ls | xargs; }

echo "--- a first release that lacks a variable"
long=A_NAME_THAT_IS_FAR_TOO_LONG_TO_BE_PART_OF_THE_NAME_OF_ANY_SECRET
echo "$long=from-the-file" >first.env
has '\| first line.*\| last line.*was refused' exits 1 deploy --env-file first.env
has 'first line.*last line' shop logs release
printf 'it'\''s $private\nin two lines' >key
has 'Its next deploy gets this change' shop env set KEY <key
lacks 'refused|SIGTERM' deploy
cmp key <(running_key)
is "$long KEY" names
is from-the-file jq -r ".$long" <(shop env ls --show --json)
lacks unknown regrow deploy ls

echo "--- one release for each change, without the release command"
shop scale web=1
is '["deployed",["B","KEY"]]' jq -c '[.verdict, .variables]' <(shop env set KEY=second-value B=2 --json)
is second-value running_key
has 'is unchanged' shop env set KEY=second-value
is 2 grep -cw ran <(shop logs release)
echo B=2 >second.env
deploy --env-file second.env
is "$long B KEY" names
for command in all_events 'regrow deploy ls --json' 'regrow status --json' 'cat n1.log'; do
    # shellcheck disable=SC2086
    lacks 'second-value|in two lines' $command
done

echo "--- bad input changes nothing"
has 'Regrow sets' exits 2 shop env set PORT=80
has 'standard input is empty' exits 2 shop env set KEY </dev/null
lacks hunter2 exits 2 shop env set KEY 'hunter2!'
secret=$(regrow secret ls | grep -om1 'shop-key-[0-9a-f]*')
has 'is a variable of the app shop' exits 3 regrow secret set "$secret" <<<other
mkdir -p other/shop
cp shop/Procfile other/shop
has 'deployed from another folder' exits 2 env -C other/shop regrow env unset KEY
echo "{app: other, groups: {web: {command: [env], environment: {KEY: {secret: $secret}}}}}" >other/regrow.yaml
has 'belongs to deploy/shop' exits 3 regrow deploy -C other
is "$long B KEY" names

echo "--- a token that permits only rollbacks"
shop env set KEY=third-value
regrow token create back --role operator --kind deploy >back.token
has 'is deployed' regrow rollback --app shop --agent https://10.77.0.1:8500 --tls-ca n1/keys/ca.pem --token-file back.token
is second-value running_key

echo "--- the values go with the app"
shop app rm --yes
soon lacks shop- regrow secret ls
