#!/bin/bash
# Three nodes get one certificate for each of two domains, and a fourth serves them at once. They are renewed under load, with the
# leader killed in the middle of the orders. Host 5 has the authority and the clients.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

authority 5 90
start 5 directory python3 directory.py plain
exits 2 ip route get 192.0.2.1
regrow secret new-key master.key
for host in 1 2 3; do keys $host; node $host; done
regrow store replicate --members 3
leader=$(regrow kv get /regrow/leader | grep -oP 'n\K[123]')
other=$((leader % 3 + 1))
# The authority asks a node that has not placed the order.
curl -fsS 10.77.0.5:8055/set-default-ipv4 -d "{\"ip\": \"10.77.0.$other\"}"
echo "10.77.0.$other shop.example.com blog.example.com" >>hosts
cat >regrow.yaml <<END
cluster: prod
proxy: {acme: {directory: "https://10.77.0.5/dir", ca: pebble.pem, email: ops@example.com}}
groups:
  shop: {command: [python3, app.py], size: 2, check: /up, domain: shop.example.com}
  blog: {command: [python3, app.py], size: 2, check: /up, domain: blog.example.com}
END
regrow apply --wait 1m

serves_both() { # HOST
    has shop- via "$1" get https://shop.example.com && has blog- via "$1" get https://blog.example.com
}
for host in 1 2 3; do serves_both $host; done
is 2 orders
shop=$(served_serial shop.example.com) blog=$(served_serial blog.example.com)
# Blocking the validations would not do: now and then pebble reuses an authorization, whatever its settings say.
touch held
for app in shop blog; do start_load 5 $app https://$app.example.com; done
keys 4
node 4
soon serves_both 4
is "$shop" via 4 served_serial shop.example.com

pending() { regrow kv get "/regrow/proxy/certificate/$1.example.com" | jq -e .order; }
soon is 4 orders || soon is 4 orders
soon pending shop
soon pending blog
stop KILL "n$leader"
rm held
for host in $other 4; do
    soon via "$host" is_renewed shop.example.com "$shop"
    soon via "$host" is_renewed blog.example.com "$blog"
    serves_both "$host"
done
node "$leader"
soon via "$leader" is_renewed shop.example.com "$shop"
is 4 orders
has 'There are now 1 accounts' sh -c 'grep accounts pebble.log | tail -n 1'
for app in shop blog; do end_load $app; done
for host in 1 2 3 4; do is 1 loads $host; done
has 'shop +[1-9][0-9]+ +0 ' at 4 status --wide
