#!/bin/bash
# No change loses a request over HTTPS: neither those of wrk, nor slow ones, nor a websocket. Host 3 has the authority and the clients.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
let_groups_write

authority 3 60
regrow secret new-key master.key
for host in 1 2; do member $host --address 10.77.0.$host; done
echo '10.77.0.1 shop.example.com blog.example.com' >>hosts
cat >regrow.yaml <<END
cluster: prod
proxy: {acme: {directory: "https://10.77.0.3:14000/dir", ca: pebble.pem}}
groups:
  shop: {command: [python3, app.py], size: 2, check: /up, domain: shop.example.com, environment: {VERSION: one}}
  blog: {command: [python3, app.py], check: /up, domain: blog.example.com, placement: {nodes: [n1]}}
END
regrow apply --wait 1m
serial=$(served_serial shop.example.com)

client() { # NAME KIND APP: until `finish NAME`
    start 3 "$1" python3 client.py "$2" "$3.example.com" "$1.end"
    soon grep -q answered "$1.log"
}
finish() { touch "$1.end" && wait "$(<"$1.pid")"; }
slow_requests() { # through the other node
    until [ -e slow.end ]; do is 200 via 2 code "https://shop.example.com/slow/$SLOW_SECONDS" -d "$((++sent))"; done
}
sent=0
slow_requests &
echo $! >slow.pid
for app in shop blog; do start_load 3 $app https://$app.example.com; done
client blog-socket websocket blog

echo "--- scaling"
regrow group scale shop 3 --wait 2m
regrow group scale shop 2 --wait 2m
is 1 loads 1

echo "--- a new route and a new version, while the old worker has a request of 20 s, a websocket and an idle connection"
client shop-socket websocket shop
client idle idle shop
(has 'shop-. one' get https://shop.example.com/slow/020 -d long && touch shop-socket.end) &
long=$!
soon grep -q /slow/020 slow
echo 'routes: {new: {domain: new.test, https: off, service: blog}}' >>regrow.yaml
sed -i 's/VERSION: one}/VERSION: two}, port: 21000-21009/' regrow.yaml
regrow apply
soon has 'the proxy on n. has requests or connections on it' regrow status
wait $long
finish shop-socket
regrow status --wait 2m
has blog- get http://new.test
finish idle
has 'one.*two' cat idle.log

echo "--- a broken version"
sed '/^  shop/s/app.py/missing.py/' regrow.yaml >broken.yaml
has 'rolled back' exits 1 regrow apply broken.yaml --wait 2m
regrow apply --wait 2m

echo "--- an upgrade of each agent, a drain, and a renewal"
mkdir upgraded
cp "$(command -v regrow)" upgraded
PATH=$PWD/upgraded:$PATH
for host in 2 1; do
    stop TERM n$host
    member $host --address 10.77.0.$host
done
regrow status --wait 2m
regrow node drain n2 --wait 2m
soon is_renewed shop.example.com "$serial"
for host in 1 2; do is 2 loads $host; done
finish slow
end_load shop
sort posts >sorted-posts
is '' uniq -d sorted-posts

echo "--- one app stops"
sed -i '/^  shop/d' regrow.yaml
regrow apply --wait 2m
is 404 code http://shop.example.com
finish blog-socket
end_load blog
