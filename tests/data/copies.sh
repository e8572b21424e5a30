#!/bin/bash
# A database is copied to a new path. A rollback does not return to the old copy by itself.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

spec() { # FOLDER COMMAND
    cat >regrow.yaml <<END
cluster: shop
groups:
  db: {command: [sh, -c, 'echo row >>$1/table; exec $2'], data: [$1], backoff: {first: 100ms, max: 200ms}}
END
}

agent 1
spec old 'sleep 600'
regrow apply
soon has 'is rolled out' regrow events
stop_group db
cp -r old new
spec new false
regrow apply --orphan-data
is_refused "may be outdated, because the instance has run on $PWD/new"
is row cat old/table
regrow data accept db-0 --yes
soon is 'row row' xargs -a old/table

soon only_pid
rm old/table
kill "$(only_pid)"
soon has 'had content and is empty now' regrow events
