#!/bin/bash
# Writes the files of Getting started, runs its commands from the folder COMMANDS, and saves their output there.
# shellcheck source=tests/databases/local.sh
. "$REPOSITORY/tests/databases/local.sh"
export REGROW_MASTER_KEY_FROM=$PWD/master.key

mkdir hello
awk '/^```/ {name = $2 == "file" ? "hello/" $3 : ""; next} name {print >name}' "$REPOSITORY/docs/getting-started.md"
use_index hello
agent 1
echo "{cluster: local, runtimes: {mirror: '$MIRROR/conda'}}" >regrow.yaml
regrow apply

for command in "$COMMANDS"/*.sh; do
    env -C hello sh "$command" </dev/null 2>&1 | tee "$command.out" || true
done
wait "$(<n1.pid)"
