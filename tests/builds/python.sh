#!/bin/bash
# The life of a Python app's runtime and dependencies, on a control node and a worker: fetched once, shared, kept without
# the mirror, and removed with the last app.
# shellcheck source=tests/builds/lib.sh disable=SC2119
. "$REPOSITORY/tests/builds/lib.sh"
start_mirror
remove_interpreters
own_node 1
worker 2
use_mirror

write shop/requirements.txt gunicorn
write shop/Procfile 'web: gunicorn main:app'
write shop/main.py 'import sys' 'def app(_, respond):' '    respond("200 OK", [])' '    return [b"one on %d.%d" % sys.version_info[:2]]'
has 'Fetching python.*Using python 3.12.*\+ gunicorn' publish shop
is 'one on 3.12' visit shop/
is 'n1 n2' places shop-web
# No start compiles anything, and no app can change the runtime of the others.
for slot in 0 1; do
    lacks 'code object from /' regrow shell --in shop-web-$slot -- python -v -c 'import gunicorn.workers.gthread, decimal'
    has 'Read-only' exits 1 regrow shell --in shop-web-$slot -- touch /runtime/bin/new
done

running=$(group_pids shop-web)
write shop/.python-version 3.99
has 'python 3.99 \(.python-version\): the channel has no such' exits 1 deploy
stop TERM mirror
write shop/.python-version 3.13
has 'cannot reach' exits 1 deploy
rm shop/.python-version
echo whitenoise >>shop/requirements.txt
has 'cannot install the dependencies' exits 1 deploy
write shop/requirements.txt gunicorn
deploy
is "$running" group_pids shop-web

sed -i s/one/two/ shop/main.py
has 'The dependencies are unchanged' deploy
is 'two on 3.12' visit shop/
before=$(layers 1)
write bot/main.py 'import time' 'time.sleep(999)'
has 'Detected Python.*worker: python3 main.py' regrow deploy -C bot
is "$before" layers 1

# The worker has lost all its files, and gets the runtime from the control node.
power_off 2
rm -r files2 n2/layers n2/uploads
worker 2
regrow rollback --app shop
is 'one on 3.12' visit shop/
soon is 2 layers 2

for app in shop bot; do regrow app rm --app $app --yes; done
soon test ! -e n1/app-builds/shop -a ! -e files1/shop/releases
for host in 1 2; do soon is 0 layers $host; done
