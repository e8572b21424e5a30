#!/bin/bash
# The script of `make run` deploys the example, and its printed commands work. Ctrl-C stops everything, and the next run has the data.
# shellcheck source=tests/databases/local.sh
. "$REPOSITORY/tests/databases/local.sh"
export EXAMPLE_FOLDER=$PWD/state

mkdir examples scripts state
cp -r "$REPOSITORY/examples/shop" examples
cp "$REPOSITORY/scripts/run.sh" scripts
use_index examples/shop
echo "{cluster: example, proxy: {address: 127.0.0.1, http: 8080, https: 8443}, runtimes: {mirror: '$MIRROR/conda'}}" >state/regrow.yaml

run_example() {
    : >run.log
    start 1 run env --default-signal=INT scripts/run.sh "$(command -v regrow)"
    for _ in 1 2 3 4; do soon grep -qE '^(The web page|All instances)' run.log && break; done
    read -ra visit < <(grep -o 'curl .*' run.log)
}

run_example
is 'order 1' "${visit[@]}" -sS -X POST
soon is '1 orders shipped' "${visit[@]}" -sS
has shop curl -fsSL "$(grep -oP '^The web page +\K.*' run.log)"
stop INT run
exits 7 "${visit[@]}" -s

run_example
is '1 orders shipped' "${visit[@]}" -sS
stop INT run
