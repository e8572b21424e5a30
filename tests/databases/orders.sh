#!/bin/bash
# The three commands of the README on the bare machines 2, 3 and 4, with the tutorial's app and no spec. It then takes orders all the time.
# shellcheck source=tests/databases/site.sh disable=SC2119
. "$REPOSITORY/tests/databases/site.sh"

order() { VIA=$1 get -f -m 5 -X POST https://shop.example.com; } # HOST
orders_of_any() { while sleep 0.1; do order "$(shuf -n 1 ../machines)" 2>/dev/null || true; done; }
has_orders() { [ "$(wc -l <../acknowledged)" -ge "$1" ]; }
takes_orders() { patiently has_orders $(($(wc -l <../acknowledged) + 10)); }
loses_nothing() {
    takes_orders
    loses_nothing_so_far
}
loses_nothing_so_far() {
    sort ../acknowledged >../expected
    is '' uniq -d ../expected
    patiently sql 'select 1'
    sql "select 'order ' || id from shop_order" 2>/dev/null | sort >../stored
    is '' comm -23 ../expected ../stored
}

destroy_under_orders() { # HOST
    echo "--- n$1 is destroyed; the primary is on n$(primary_host)"
    unplug "$1"
    kill -KILL "$(<"../m$1.pid")"
    local destroyed_at=$SECONDS
    sed -i "/$1/d" ../machines
    loses_nothing
    echo "it has taken ten more orders after $((SECONDS - destroyed_at)) s"
}

start_internet
rent_for_site 2 3 4
printf '%s\n' 2 3 4 >machines
sh -c "$(readme 1)"
copy_shop
rm regrow.yaml
sh -c "$(readme 2)"
soon is '0 orders shipped' sh -c "$(readme 3) --no-progress-meter"
soon is_whole
orders_of_any >../acknowledged &
echo $! >../orders.pid
takes_orders
