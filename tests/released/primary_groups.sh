#!/bin/bash
# Release 0.1.0 ignored the primary groups of LDAP. On its store they give a role only after a plan has shown that.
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
mkdir ldap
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
role() { regrow access ls --all --json | jq -r '.[0].role'; }
run() {
    start 1 n1 regrow agent --node alpha --master-key master.key
    soon regrow node ls
}

tar -xzf "$REPOSITORY/tests/released/store-7c67dd9.tar.gz"
mv data n1
run
soon is 16 regrow kv get /regrow/format
echo '{cluster: shop, access: {ldap: {url: "ldap://127.0.0.1", base: o=shop, groups: {wheel: admin}}}}' >regrow.yaml
regrow apply
# The recorded store has no directory, so this makes the new one a part of the old records.
ETCDCTL_API=3 etcdctl --endpoints 127.0.0.1:2379 del /regrow/format
soon regrow kv get /regrow/format
soon is null role
has 'primary_groups: false' regrow apply
is admin role
