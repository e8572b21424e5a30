#!/bin/bash
# On a store of release 0.1.0, watches and primary groups begin only after their confirmation. A later store needs none.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

cat >slapd.conf <<'END'
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
directory ldap
suffix o=shop
END
mkdir ldap services
slapadd -q -f slapd.conf <<'END'
dn: o=shop
objectClass: organization

dn: cn=wheel,o=shop
objectClass: posixGroup
gidNumber: 10

dn: cn=ann,o=shop
objectClass: person
objectClass: extensibleObject
sn: a
uid: ann
gidNumber: 10
END
start 1 slapd slapd -d 0 -f slapd.conf -h ldap://127.0.0.1
echo '{"watches": [{"type": "services", "args": ["touch", "'"$PWD"'/handled"]}]}' >services/watch.json
role() { regrow access ls --all --json | jq -r '.[0].role'; }
run() {
    start 1 n1 regrow agent --node alpha --master-key master.key --services services
    soon regrow node ls
}

tar -xzf "$REPOSITORY/tests/released/store-7c67dd9.tar.gz"
mv data n1
run
echo '{cluster: shop, access: {ldap: {url: "ldap://127.0.0.1", base: o=shop, groups: {wheel: admin}}}}' >regrow.yaml
regrow apply
stop TERM n1
: >n1.log
run
soon grep 'regrow node confirm watches' n1.log
soon is null role
for permission in watches primary-groups; do has "node confirm $permission" exits '0|1' regrow doctor; done

is '["watches"]' eval 'regrow node confirm primary-groups --json | jq -c'
is admin role
exits 1 test -e handled
has 'Nothing waits' regrow node confirm watches
soon test -e handled

echo '--- a stopped cluster of a later release, which wrote no list'
ETCDCTL_API=3 is 1 etcdctl --endpoints 127.0.0.1:2379 del /regrow/access/unconfirmed
regrow down
wait "$(<n1.pid)"
run
has 'Nothing waits' regrow node confirm
