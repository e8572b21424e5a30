#!/bin/bash
# A package has the runtime that its app declares.
# shellcheck source=tests/builds/lib.sh
. "$REPOSITORY/tests/builds/lib.sh"
start_mirror
remove_interpreters

write shop/.python-version 3.13
write shop/requirements.txt gunicorn
write shop/Procfile 'web: gunicorn wsgiref.simple_server:demo_app'
PIP_INDEX_URL=$MIRROR/pypi PIP_TRUSTED_HOST=10.77.0.3 regrow package shop --version 1 --format deb --fetch-runtime=$MIRROR/conda --check /
dpkg-deb -x shop_*.deb unpacked
is 13 unpacked/opt/shop/.regrow-run python3 -c 'import gunicorn, sys; print(sys.version_info[1])'
