#!/bin/bash
# The tutorial's app, with a PostgreSQL of its own, on three nodes. From the first response on, no release loses a request
# or restarts the database, whether it works or not. Host 4 has the clients.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

migration() { # NAME PREVIOUS SQL
    cat >"shop/shop/migrations/$1.py" <<END
from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("shop", "$2")]
    operations = [migrations.RunSQL("$3")]
END
}
all_say() { for _ in 1 2 3 4; do is "$1" get https://shop.example.com; done; } # TEXT

export PIP_NO_INDEX=1 PIP_FIND_LINKS=$WHEELS
cp -r "$REPOSITORY/examples/shop/." shop
cp "$REPOSITORY"/tests/apps/own_postgres/* shop
authority 4 3600
echo '10.77.0.1 shop.example.com' >>hosts
for host in 1 2 3; do own_node $host; done
echo '{cluster: prod, proxy: {acme: {directory: "https://10.77.0.4:14000/dir", ca: pebble.pem}}}' >regrow.yaml
regrow apply
openssl rand -hex 16 | regrow secret set shop-db
deploy
all_say '0 orders shipped'
database=$(group_pids shop-db)
start_load 4 load https://shop.example.com
has '\[X\] 0001_initial' env -C shop regrow shell web -- python manage.py showmigrations
has '0 orders in all' regrow job run shop-report

echo '--- a release with a migration'
migration 0002_gift 0001_initial 'insert into shop_order (is_shipped) values (true), (true)'
sed -i 's/orders shipped/orders sent/' shop/shop/urls.py
deploy
all_say '2 orders sent'

echo '--- a migration that fails'
migration 0003_wrong 0002_gift 'drop table missing'
sed -i 's/orders sent/orders lost/' shop/shop/urls.py
has 'was refused: group/shop-release: .*table "missing" does not exist' exits 1 deploy
all_say '2 orders sent'

echo '--- a worker that crashes'
rm shop/shop/migrations/0003_wrong.py
echo 'import os, time; time.sleep(5); raise RuntimeError(os.environ["DATABASE_URL"])' >shop/shop/worker.py
has 'was rolled back: group/shop-worker: .*RuntimeError: postgres://shop:\*\*\*@' exits 1 deploy
all_say '2 orders sent'

echo '--- a rollback'
env -C shop regrow rollback
all_say '2 orders shipped'
# The worker has rolled back too, and ships a new order.
get https://shop.example.com -X POST
soon is '3 orders shipped' get https://shop.example.com
end_load load
is "$database" group_pids shop-db
