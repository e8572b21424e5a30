#!/bin/bash
# A cluster is destroyed, and one command on a new machine brings back its PostgreSQL and its Valkey from S3. The rows are newer than the
# last backup by pgBackRest, so they come from the regular copy of the write-ahead log.
# shellcheck source=tests/databases/lib.sh
. "$REPOSITORY/tests/databases/lib.sh"
# shellcheck source=tests/backups/s3.sh
. "$REPOSITORY/tests/backups/s3.sh"

archive_copies() { regrow backup ls --group shop-db-archive --json | jq '[.. | objects | select(has("id") and has("at"))] | length'; }
has_more_copies_than() { [ "$(archive_copies)" -gt "$1" ]; }

start_s3 1
start_mirror
rent 2 3 4
create_cluster 2 3 4
cp config/regrow/contexts/prod/recovery.key .
echo $secret | regrow secret set s3
cat >regrow.yaml <<END
cluster: prod
runtimes: {mirror: '$MIRROR/conda'}
backups:
  to: s3://backups/prod
  environment: {AWS_ENDPOINT_URL: 'http://10.77.0.1:8333', AWS_DEFAULT_REGION: us-east-1, AWS_ACCESS_KEY_ID: regrow, AWS_SECRET_ACCESS_KEY: {secret: s3}}
END
regrow apply
idle_app '{db: postgres, cache: valkey}'
regrow deploy
as_app "create table customers (name text); insert into customers values ('Ada')"
regrow db shell cache -- set greeting hello
(cd .. && regrow backup now)
as_app "insert into customers values ('Bo')"
copies=$(archive_copies)
within 7 has_more_copies_than "$copies"
# A restore finds that copy by the next backup of the store.
patiently has 'cluster +[0-9]+s ago' regrow status

echo '--- all is destroyed'
cd ..
destroy 2 3 4
rm -r config
rent 5 6 7
export AWS_ENDPOINT_URL=http://10.77.0.1:8333 AWS_DEFAULT_REGION=us-east-1 AWS_ACCESS_KEY_ID=regrow AWS_SECRET_ACCESS_KEY=$secret
regrow cluster restore --yes --from s3://backups/prod --mirror $MIRROR/conda --key-file recovery.key root@10.77.0.{5,6,7}
cd shop
patiently is_whole
as_app "insert into customers values ('Cy')"
has 'Ada Bo Cy' as_app "select string_agg(name, ' ' order by name) from customers"
patiently is_whole cache
has hello regrow db shell cache -- get greeting
