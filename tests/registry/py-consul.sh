#!/bin/bash
# The tests in py-consul's source package, unchanged. tests/python/py_consul.py starts the agents and selects the tests.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

tar -xf "$(dirname "$(command -v python)")"/../source/*.tar.gz --strip-components 1
cp "$REPOSITORY/tests/python/py_consul.py" conftest.py
python -m pytest -q --tb=short -c /dev/null --rootdir . --basetemp tmp --asyncio-mode=auto -W ignore \
    -o 'python_classes=[Tt]est*' tests/api tests/test_aio.py
