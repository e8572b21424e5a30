#!/bin/bash
# A commit may use only the cluster's secrets that its deploy allows. A wrong value is named, and holds up no later commit.
# shellcheck source=tests/deploy/lib.sh
. "$REPOSITORY/tests/deploy/lib.sh"

spec() { # SECRET WORD: the program runs if the secret has this word
    cat >work/regrow.yaml <<END
cluster: prod
services: {app: {checks: [{tcp: true}]}}
groups:
  app:
    service: app
    drain: 0s
    environment: {VALUE: {secret: $1}}
    command: [sh, -c, 'printenv VALUE | grep -q $2 && exec busybox httpd -f -p \${PORT}']
END
}
regrow secret new-key master.key
agent 1 --master-key master.key
follow 'git: server/team/shop.git, secrets: [shop-*]'
spec other first; fails 'allow that with'
spec shop-db first; fails 'regrow secret set shop-db.*regrow deploy retry'
echo first | regrow secret set shop-db
regrow deploy retry --wait 1m

echo second | regrow secret set shop-db
soon has 'rolled.back' regrow events
touch work/harmless; fails 'new value of the secret .shop-db'
spec shop-db second; deployed 'accept the new value'
