#!/bin/bash
# While the authority's key is missing, a certificate that ends soon is a problem for doctor, the metrics and the events. With
# the key back, it is renewed. A node that was revoked while it was off does not renew its own, although it has that key.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

keys 1
keys 2 --lifetime 1m
node 1
node 2
keys 3 --lifetime 1m
node 3
soon grep -q 10.77.0.1 n3/agents
power_off 3
cp n1/keys/ca.key n3/keys
regrow key revoke n3
mv n1/keys/ca.key .
metrics() { curl -fsS --cacert n1/keys/ca.pem -H "authorization: Bearer $(<n1/keys/admin.token)" https://10.77.0.2:8500/metrics; }
end=$(date -d "$(openssl x509 -in n2/keys/node.pem -noout -enddate | cut -d= -f2)" +%s)
has "regrow_certificate_expiry_timestamp_seconds $end" metrics

soon has 'n2: its certificate ends .* no agent with the authority' regrow node ls
has 'n2.*its certificate ends' regrow events
has 'its certificate ends' exits 1 at 2 doctor
mv ca.key n1/keys
soon has 'its certificate is renewed' regrow events
has 'n2 +ready' regrow node ls

before=$(serial 3)
start 3 n3 regrow agent --node n3 --data n3 --store https://10.77.0.1:2379
soon grep 'cannot renew .* is revoked' n3.log
is "$before" serial 3
