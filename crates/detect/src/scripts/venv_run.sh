#!/bin/sh
# Written by Regrow. Stands for `poetry run`, `pipenv run` and `pdm run`: the app's environment is active already.
[ "$1" = run ] || { echo "only '${0##*/} run' is available in a release" >&2 && exit 2; }
shift
exec "$@"
