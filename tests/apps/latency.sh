#!/bin/bash
# The latency of a route comes from each request, so a few slow ones show beside many quick ones.
# shellcheck source=tests/apps/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
mkdir shop/cgi-bin
echo quick >shop/index.html
printf '#!/bin/sh\nsleep 2\nprintf "Content-Type: text/plain\\r\\n\\r\\nslow"\n' >shop/cgi-bin/slow
chmod +x shop/cgi-bin/slow
echo 'web: busybox httpd -f -p $PORT' >shop/Procfile
deploy --domain shop.test
regrow proxy ca >roots.pem

get 'https://shop.test/?[1-60]' >/dev/null
get 'https://shop.test/cgi-bin/slow?[1-6]' --parallel >/dev/null
soon has 'P50 +P95 +P99.*shop-web +6[6-9] +0 +(<1|[0-9]+) ms +[2-9](\.[0-9]+)? s' regrow status --wide
