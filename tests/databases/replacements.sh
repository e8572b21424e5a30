#!/bin/bash
# After the three commands of the README, each machine is destroyed in turn under writes, the primary's first. The site takes orders
# again and has all that it acknowledged, and a new machine gets the missing replica.
# shellcheck source=tests/databases/orders.sh disable=SC2119
. "$REPOSITORY/tests/databases/orders.sh"

has_archive_with_copy() { lacks 'shop-db-archive-0  lost|out of reach' regrow status; }

replace() { # HOST NEW_HOST
    destroy_under_orders "$1"
    (cd .. && rent_for_site "$2")
    regrow node remove "n$1" --yes
    has 'survives the loss of any one' regrow node add "root@10.77.0.$2"
    echo "$2" >>../machines
    within 9 is_whole
    has "n$2" members 'map(.node) | join(" ")'
    soon has 'ANY 1 \(.*,.*\)' sql 'show synchronous_standby_names'
    within 9 has_archive_with_copy
    loses_nothing
}

first=$(primary_host)
mapfile -t others < <(grep -v "$first" ../machines)
replace "$first" 5
has 'shop-db .*postgres 18.* 1 change of the primary' regrow status
replace "${others[0]}" 6
replace "${others[1]}" 7

echo '--- the archive has survived its machine too'
kill "$(<../orders.pid)"
within 9 sh -c 'regrow db export --at 1s -- --format plain >../earlier.sql'
has shop_order cat ../earlier.sql
soon regrow status
