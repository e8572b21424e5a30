#!/bin/bash
# Backups to a real S3 server and to a real sshd on host 2. Wrong credentials and an outage are reported, and no secret shows.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"
# shellcheck source=tests/backups/s3.sh
. "$REPOSITORY/tests/backups/s3.sh"

start_s3 2
own_disk 1
own_node 1
write_app shop
deploy
upload logo.png first
soon curl -s http://10.77.0.2:8333

echo "--- S3"
echo wrong-secret | regrow secret set s3
cluster_spec "backups: {to: 's3://backups/prod', environment: {AWS_ENDPOINT_URL: 'http://10.77.0.2:8333',
    AWS_DEFAULT_REGION: us-east-1, AWS_ACCESS_KEY_ID: regrow, AWS_SECRET_ACCESS_KEY: {secret: s3}}}"
has 'refuses access.*Access Denied.*s3://backups/prod' exits 1 backup now
echo $secret | regrow secret set s3
has 'on s3://backups/prod.*run `regrow backup key`' backup now
key=$(regrow backup key 2>/dev/null)
lacks 'backup key|off-site' regrow status --app shop
backup verify
RESTIC_PASSWORD=$key AWS_ACCESS_KEY_ID=regrow AWS_SECRET_ACCESS_KEY=$secret \
    is first restic -r s3:http://10.77.0.2:8333/backups/prod/shop-web-0 dump --no-cache latest files/uploads/logo.png
upload logo.png second
backup restore --yes
is_healthy
is first inside 'cat uploads/logo.png'
stop KILL s3
has 'unreachable or refuses access.*connection refused' exits 1 backup now
for text in "$secret" wrong-secret "$key"; do
    lacks -F "$text" cat n1.log
    lacks -F "$text" regrow kv get --prefix /regrow/
done

echo "--- SFTP"
mkdir -p /run/sshd ssh
for name in host client; do ssh-keygen -qN '' -t ed25519 -f ssh/$name; done
start 2 sshd /usr/sbin/sshd -De -f /dev/null -h "$PWD/ssh/host" -o "AuthorizedKeysFile=$PWD/ssh/client.pub" -o StrictModes=no \
    -o 'Subsystem=sftp internal-sftp'
soon ssh-keyscan 10.77.0.2
printf 'IdentityFile %s\nUserKnownHostsFile %s\n' "$PWD/ssh/client" "$PWD/ssh/known_hosts" >ssh/config
stop TERM n1
mount --bind ssh/config /etc/ssh/ssh_config
own_node 1
cluster_spec "backups: {to: 'sftp://root@10.77.0.2$PWD/nas'}"
has 'ssh cannot log in at the target' exits 1 backup now
ssh-keyscan 10.77.0.2 >ssh/known_hosts
backup now
backup verify
RESTIC_PASSWORD=$key is first restic -r nas/shop-web-0 dump --no-cache latest files/uploads/logo.png
