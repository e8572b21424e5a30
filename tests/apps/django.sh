#!/bin/bash
# The example of the guide on three nodes. Under load, no release loses a request, whether it works or not. Host 4 has the clients.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

export PIP_NO_INDEX=1 PIP_FIND_LINKS=$WHEELS
cp -r "$REPOSITORY/examples/shop" .
[[ $(<"$REPOSITORY/docs/guide/deploy.md") = *"$(<shop/regrow.yaml)"* ]]
sed -i s/10.0.0.1/10.77.0.1/ shop/regrow.yaml
authority 4 3600
echo '10.77.0.1 shop.example.com' >>hosts
for host in 1 2 3; do own_node $host; done
echo '{cluster: prod, proxy: {acme: {directory: "https://10.77.0.4:14000/dir", ca: pebble.pem}}}' >regrow.yaml
regrow apply
echo 'p@ss/word-of-the-shop' | regrow secret set shop-db

deploy
get https://shop.example.com -X POST
soon is '1 orders shipped' get https://shop.example.com
database=$(group_pids db)
start_load 4 load https://shop.example.com

migration() { # NAME BEFORE SQL
    cat >"shop/shop/migrations/$1.py" <<END
from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("shop", "$2")]
    operations = [migrations.RunSQL("$3")]
END
}
migration 0002_gift 0001_initial 'insert into shop_order (is_shipped) values (true)'
sed -i 's/orders shipped/orders sent/' shop/shop/urls.py
deploy
is '2 orders sent' get https://shop.example.com

migration 0003_wrong 0002_gift 'drop table missing'
sed -i 's/orders sent/orders lost/' shop/shop/urls.py
before=$(group_pids web)
has 'was refused: .*table "missing" does not exist' exits 1 deploy
is "$before" group_pids web

rm shop/shop/migrations/0003_wrong.py
echo 'import os, time; time.sleep(5); raise RuntimeError(os.environ["DATABASE_URL"])' >shop/shop/worker.py
has 'was rolled back: group/worker.*RuntimeError: postgres://shop:\*\*\*@' exits 1 deploy
for _ in 1 2 3; do is '2 orders sent' get https://shop.example.com; done

regrow deploy back --wait 2m
is '2 orders shipped' get https://shop.example.com
end_load load
is "$database" group_pids db
