#!/bin/bash
# `cluster restore` with a wrong key, a wrong place, a damaged backup and kills. Two nodes become one, from a copy of the target.
# shellcheck source=tests/backups/machines.sh disable=SC2016
. "$REPOSITORY/tests/backups/machines.sh"

mkdir nas
with_restic 2 3
regrow cluster create --cluster prod root@10.77.0.2 root@10.77.0.3 --tag disk=ssd
echo "{cluster: prod, backups: {to: $PWD/nas}}" >regrow.yaml
regrow apply
for app in shop blog; do
    mkdir $app
    for nodes in "[n$([ $app = shop ] && echo 2 || echo 3)]" '[n2, n3]'; do
        echo "{app: $app, groups: {web: {command: [sleep, '900'], drain: 0s, data: [notes], placement: {nodes: $nodes}}}}" >$app/regrow.yaml
        regrow deploy -C $app
    done
    note $app "echo first >notes/$app"
done
regrow backup now
echo -n second | regrow secret set later
find nas/cluster/data -type f | sort >earlier-packs
regrow backup now
destroy 2 3
mv nas copy

with_restic 4
restore=(regrow cluster restore --yes --from "$PWD/copy" n3=root@10.77.0.4)
is_bare() { is '' find m4 -name ca.pem -o -name master.key -o -name agent.yaml; }

echo '--- mistakes change nothing'
has 'has not read the backup' "${restore[@]}" --dry-run
is '' find m4 -name '*regrow*'
REGROW_RECOVERY_KEY=$(printf %064d 0) has 'this recovery key does not open the backups' exits 1 "${restore[@]}"
REGROW_RECOVERY_KEY=hunter2 has 'this is no recovery key' exits 2 "${restore[@]}"
has 'other users can see' exits 2 "${restore[@]}" --key-file "$(<config/regrow/contexts/prod/recovery.key)"
has 'no such backup of a cluster.*--from must be' exits 1 regrow cluster restore --from "$PWD/shop" root@10.77.0.4
has 'no such backup of a cluster.*the oldest one is of' exits 1 "${restore[@]}" --at 1d
has 'restores the store.*no machine replaces n2.*`backups.to` changes' "${restore[@]}" --dry-run
is_bare

echo '--- an old snapshot is damaged'
cp -a copy intact
oldest=$(find copy/cluster/snapshots -type f -printf '%T@ %p\n' | sort -n | awk 'NR == 1 { print $2 }')
echo flipped | dd of="$oldest" bs=1 seek=40 conv=notrunc status=none
rm -r m4/var/lib/regrow/data-backups/cache
has 'restores the store.*some backups of the cluster are damaged' "${restore[@]}" --dry-run
cp -a intact/cluster copy

echo '--- the newest backup is damaged'
find copy/cluster/data -type f | sed s/^copy/nas/ | sort | comm -23 - earlier-packs | sed s/^nas/copy/ | while read -r pack; do
    chmod u+w "$pack"
    shred --exact --iterations 1 "$pack"
done
rm -rf m4/var/lib/regrow/data-backups/cache
has 'cannot read the backup.*`--at 20[-0-9T:]+Z` takes the one before it' exits 1 "${restore[@]}"
is_bare
earlier=$(exits 1 "${restore[@]}" 2>&1 | grep -oP -e '--at \K[^`]+')
has 'restores the store' "${restore[@]}" --at "$earlier" --dry-run
cp -a intact/cluster copy
rm copy/blog-web-0/snapshots/*
has 'there are later backups.*this backup of blog-web-0 has expired' "${restore[@]}" --at "$earlier" --dry-run
cp -a intact/blog-web-0 copy
# The restored catalog names these as its newest backups.
find copy/cluster/snapshots -type f -printf '%T@ %p\n' | sort -n | head -n -1 | cut -d ' ' -f 2 | xargs rm

echo '--- the command and the machine are killed, and a backup of data is missing'
mv copy/blog-web-0 elsewhere
killed_at() { # TEXT
    start 1 restore "${restore[@]}"
    soon grep -q "$1" restore.log
    # Its last step fails within a moment, so it can have ended by itself.
    kill -KILL "$(<restore.pid)" || has 'not all is done' cat restore.log
    exits '1|137' wait "$(<restore.pid)"
    stop KILL m4
    soon is '' on 4 ss -Hltn
    rent 4
    rm restore.log
}
killed_at 'restoring the store'
killed_at 'n3: ready'
# The run before may have begun shop's restore already, but blog's fails each time.
killed_at 'blog-web-0 gets the backup'
has 'not all is done.*cannot restore blog' exits 1 "${restore[@]}"
has 'its data is not restored yet; `regrow backup restore --app blog --lost`' regrow explain group/blog-web
has 'not restored yet' exits 3 regrow backup now --app blog
soon is first note shop 'cat notes/shop'
note shop 'echo new >notes/shop'

mv elsewhere copy/blog-web-0
has 'is restored on 1 node' "${restore[@]}"
is first note blog 'cat notes/blog'
is new note shop 'cat notes/shop'
has 'unchanged|already' regrow secret set later < <(echo -n second)
has disk=ssd regrow node ls
lacks n2 regrow context ls
has "on $PWD/copy" regrow backup now
regrow backup verify

echo '--- a later run takes neither another backup nor another key'
key=$(<config/regrow/contexts/prod/recovery.key)
has 'it was restored from .*/copy, as of 20' exits 1 "${restore[@]}" --at "$earlier"
REGROW_RECOVERY_KEY=$(printf %064d 0) "${restore[@]}"
is "$key" cat config/regrow/contexts/prod/recovery.key

echo '--- a drill beside it takes neither the current context nor the real spec'
with_restic 5
cp -a copy drill
has 'still runs on n3.*for a drill, copy the target' exits 3 regrow cluster restore --from "$PWD/copy" root@10.77.0.5
has 'add `--cluster NAME`' exits 3 regrow cluster restore --from "$PWD/drill" root@10.77.0.5
REGROW_RECOVERY_KEY=$key has 'this is a drill' regrow cluster restore --yes --from "$PWD/drill" --cluster drill root@10.77.0.5
has 'prod +\*' regrow context ls
has 'drill' exits 3 regrow --context drill apply
REGROW_CONTEXT=drill is first note blog 'cat notes/blog'

echo '--- a machine of another cluster is refused, and a removed context leaves its key'
with_restic 6
regrow cluster create --cluster other --no-private-network root@10.77.0.6
has 'it is a node of a cluster' exits 1 regrow cluster restore --cluster prod --from "$PWD/copy" root@10.77.0.6
has 'recovery key is kept in' regrow context rm prod
is "$key" cat config/regrow/contexts/prod-recovery-*.key
