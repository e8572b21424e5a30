#!/bin/bash
# An app with SQLite, uploads and a database keeps them through added paths, a rename beside a migration, and rollbacks.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

spec() { # DATABASE DATA MIGRATION
    cat >shop/regrow.yaml <<END
app: shop
sandbox: false
release: {in: tasks, command: ["$3"]}
groups:
  tasks: {size: 0, command: ["true"]}
  web: {command: [python3, web.py], user: ${RUNS_AS:-nobody}, data: [$2], check: &check {script: ["true"], interval: 200ms}, drain: 0s}
  $1:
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
RUNS_AS=daemon spec db shop.sqlite3 true
deploy
soon is 1 starts
spec db 'shop.sqlite3, uploads' true
deploy
soon test -e $shared/uploads/avatars/1.png
is 2 starts
has 'would orphan data.*/uploads' exits 3 regrow rollback --app shop

spec graph 'shop.sqlite3, uploads' false
exits 1 deploy
soon is 'shop-db-0 shop-graph-0 shop-db-0' xargs -a $shared/graph.db/table
spec graph 'shop.sqlite3, uploads' true
deploy
is 'shop-db-0 shop-graph-0 shop-db-0 shop-graph-0' xargs -a $shared/graph.db/table

spec graph shop.sqlite3 true
has 'would orphan data' exits 1 deploy
regrow deploy retry shop --wait 1m
is $'n1 shop-graph-0 used graph.db\nn1 shop-web-0 used shop.sqlite3\nn1 shop-web-0 orphaned uploads' listed
has 'each have their own .*shop.sqlite3' regrow group scale shop-web 2
