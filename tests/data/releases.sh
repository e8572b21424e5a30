#!/bin/bash
# An app with SQLite, uploads and a database keeps them through added paths, a rename beside a migration, and rollbacks.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

spec() { # APP DATABASE DATA MIGRATION
    cat >shop/regrow.yaml <<END
app: $1
release: {in: tasks, command: ["$4"]}
groups:
  tasks: {size: 0, command: ["true"]}
  web: {command: [python3, web.py], user: ${RUNS_AS:-nobody}, data: [$3], check: &check {script: ["true"], interval: 200ms}, drain: 0s}
  $2:
    command: [sh, -c, 'echo \${INSTANCE} >>graph.db/table; exec flock -nF graph.db/table sleep 600']
    data: [graph.db/]
    check: *check
    drain: 0s
    watch: []
END
}
cat >shop/web.py <<'END'
import os, signal, sqlite3
database = sqlite3.connect("shop.sqlite3")
database.executescript("pragma journal_mode = wal; create table if not exists starts (n); insert into starts values (1)")
if os.path.islink("uploads"):
    open("uploads/avatars/1.png", "w").close()
signal.pause()
END
mkdir -p shop/uploads/avatars
touch shop/uploads/avatars/.gitkeep
shared=files1/shop/shared
starts() { python3 -c "import sqlite3; print(*sqlite3.connect('file:$shared/shop.sqlite3?mode=ro', uri=True).execute('select count(*) from starts').fetchone())"; }

own_node 1
RUNS_AS=daemon spec shop db shop.sqlite3 true
deploy
soon is 1 starts
spec shop db 'shop.sqlite3, uploads' true
deploy
soon test -e $shared/uploads/avatars/1.png
is 2 starts
has 'would orphan data.*/uploads' exits 3 regrow deploy back shop

spec shop graph 'shop.sqlite3, uploads' false
exits 1 deploy
soon is 'db-0 graph-0 db-0' xargs -a $shared/graph.db/table
spec shop graph 'shop.sqlite3, uploads' true
deploy
is 'db-0 graph-0 db-0 graph-0' xargs -a $shared/graph.db/table

spec shop graph shop.sqlite3 true
has 'would orphan data' exits 1 deploy
regrow deploy retry shop --wait 1m
is $'n1 graph-0 used graph.db\nn1 web-0 used shop.sqlite3\nn1 web-0 orphaned uploads' listed
has 'each have their own .*shop.sqlite3' regrow group scale web 2

# Under a new name the app would start empty.
regrow deploy rm shop --yes
spec store graph shop.sqlite3 true
has 'would orphan data.*shop/shared/graph.db' exits 1 deploy
