#!/bin/bash
# The three commands of the README on bare machines, with the code of the tutorial's app and no spec. The primary's machine is
# destroyed under writes: the site takes orders again, and has all that it acknowledged. A new machine gets the missing replica.
# shellcheck source=tests/databases/lib.sh disable=SC2119
. "$REPOSITORY/tests/databases/lib.sh"
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
unset REGROW_DATA REGROW_MASTER_KEY_FROM

readme() { # N: that command of its first block, for this test's machines
    awk '/^```/ {blocks++; next} blocks == 1' "$REPOSITORY/README.md" |
        sed -n "s/10\.0\.0\.1/10.77.0.4/; s/10\.0\.0\./10.77.0./g; $1p"
}
order() { VIA=$1 get -f -m 5 -X POST https://shop.example.com; } # HOST
orders_of_any() { while sleep 0.1; do order $((2 + RANDOM % 3)) 2>/dev/null || true; done; }
has_orders() { [ "$(wc -l <../acknowledged)" -ge "$1" ]; }
takes_orders() { patiently has_orders $(($(wc -l <../acknowledged) + 10)); }
loses_nothing() {
    takes_orders
    sort ../acknowledged >../expected
    is '' uniq -d ../expected
    sql "select 'order ' || id from shop_order" 2>/dev/null | sort >../stored
    is '' comm -23 ../expected ../stored
}

start_mirror
authority 1 3600
curl -fs -d '{"ip": "10.77.0.2"}' http://127.0.0.1:8055/set-default-ipv4
echo '10.77.0.2 shop.example.com' >>hosts
rent 2 3 4
for host in 2 3 4; do inside $host 'echo 10.77.0.2 shop.example.com >>/etc/hosts'; done
sh -c "$(readme 1)"

# These machines reach neither conda-forge, nor PyPI, nor Let's Encrypt.
cat >regrow.yaml <<END
cluster: prod
runtimes: {mirror: '$MIRROR/conda'}
proxy: {acme: {directory: 'https://10.77.0.1:14000/dir', ca: pebble.pem}}
END
regrow apply
cp -r "$REPOSITORY/examples/shop" .
cd shop
rm regrow.yaml postgres.sh
echo "index-url = '$MIRROR/pypi'" >uv.toml

sh -c "$(readme 2)"
soon is '0 orders shipped' sh -c "$(readme 3) --no-progress-meter"
soon is_whole
orders_of_any >../acknowledged &
echo $! >../orders.pid
takes_orders

echo "--- the primary's machine is destroyed"
lost=$(primary_host)
unplug "$lost"
(cd .. && kill -KILL "$(<"m$lost.pid")")
destroyed_at=$SECONDS
patiently has '^[^'"$lost"']$' primary_host
loses_nothing
echo "it has taken ten more orders after $((SECONDS - destroyed_at)) s"
has 'shop-db .*postgres 17.* 1 change of the primary' regrow status

echo '--- a new machine'
(cd .. && rent 5)
regrow node remove "n$lost"
regrow node add root@10.77.0.5
for _ in {1..9}; do soon is_whole && break; done
is_whole
has n5 members 'map(.node) | join(" ")'
loses_nothing
kill "$(<../orders.pid)"
