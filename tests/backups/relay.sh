#!/bin/bash
# The data of a worker is backed up to S3 through its control node, and restored from there: in place, past a damaged relay,
# and on another worker. No worker gets the credentials.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"
# shellcheck source=tests/backups/s3.sh
. "$REPOSITORY/tests/backups/s3.sh"

start_s3 4
for host in 1 2 3; do own_disk $host; done
own_node 1
for host in 2 3; do worker $host; done
write_app shop 'placement: {nodes: [n2]}'
deploy
write_app shop 'placement: {nodes: [n2, n3]}'
deploy
upload logo.png first
soon curl -s http://10.77.0.4:8333
for host in 2 3; do on $host ip route add prohibit 10.77.0.4; done
echo $secret | regrow secret set s3
cluster_spec "backups: {to: 's3://backups/prod', environment: {AWS_ENDPOINT_URL: 'http://10.77.0.4:8333',
    AWS_DEFAULT_REGION: us-east-1, AWS_ACCESS_KEY_ID: regrow, AWS_SECRET_ACCESS_KEY: {secret: s3}}}"
key=$(regrow backup key 2>/dev/null)
relay=n1/data-backups/repositories/shop-web-0
at_target() {
    RESTIC_PASSWORD=$key AWS_ACCESS_KEY_ID=regrow AWS_SECRET_ACCESS_KEY=$secret \
        restic -r s3:http://10.77.0.4:8333/backups/prod/shop-web-0 --no-cache "$@"
}
count_files() { find "$1" -type f | wc -l; }

echo '--- backups'
has 'shop-web-0 is made.*on s3://backups/prod' backup now
first=$(newest)
is first at_target dump "$first" files/uploads/logo.png
upload logo.png second
backup now
is second at_target dump "$(newest)" files/uploads/logo.png
backup verify
lacks 'off-site' regrow status --app shop
soon is 1 count_files $relay/snapshots

echo '--- a backup that the relay no longer has'
backup restore --backup "$first" --yes
is_healthy
is first inside 'cat uploads/logo.png'
is n2 places shop-web

echo '--- the relay is damaged'
soon is 1 count_files $relay/snapshots
upload logo.png third
find $relay/data -type f -exec shred --exact --iterations 1 {} +
has 'the copy of the backup on n1 is damaged.*run the restore again' exits 1 backup restore --backup "$first" --yes
is third inside 'cat uploads/logo.png'
backup restore --backup "$first" --yes
is_healthy
is first inside 'cat uploads/logo.png'
upload logo.png fourth
backup now
is shop-web-0 newest repository.name
backup verify

echo '--- the worker is lost'
power_off 2
soon has 'backup restore --app shop --lost' regrow explain group/shop-web
has 'It moves to n3' backup restore --lost --yes
is_healthy
is fourth inside 'cat uploads/logo.png'
backup now
for text in "$secret" "$key"; do
    exits 1 grep -rqF "$text" n2 n3 n2.log n3.log
done
