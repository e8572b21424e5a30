#!/bin/bash
# examples/solr is built by Bazel, and runs on the ensemble of examples/zookeeper. BusyBox's web server takes Solr's place.
# shellcheck source=tests/network/lib.sh disable=SC2119
. "$REPOSITORY/tests/network/lib.sh"

archive=solr-9.8.1-slim
mkdir -p www $archive/{bin,server}
cp "$(command -v busybox)" $archive/server
install /dev/stdin $archive/bin/solr <<'END'
#!/bin/bash -eu
[ "$*" = 'start -f' ]
. "$SOLR_INCLUDE"
mkdir -p "$SOLR_HOME/solr/admin/info"
exec 3<>"/dev/tcp/${ZK_HOST/://}"
echo srvr >&3
grep ^Mode <&3 >"$SOLR_HOME/solr/admin/info/health"
exec "${0%/*}/../server/busybox" httpd -f -p "$SOLR_JETTY_HOST:$SOLR_PORT" -h "$SOLR_HOME"
END
tar -czf www/solr.tgz $archive
printf '#!/bin/sh\nexec /usr/bin/bazel "$@"\n' >www/bazel
start 1 www python3 -m http.server -d www 8001

pin() { # FILE DOWNLOAD
    local sum
    sum=$(sha256sum <"www/$2" | cut -c-64)
    sed -Ei "s|https://[^\"]*|http://127.0.0.1:8001/$2|; s/sha256: .*/sha256: $sum/; s/integrity = .*/sha256 = '$sum',/" "solr/$1"
}
cp -r "$REPOSITORY"/examples/{solr,zookeeper} .
pin regrow.yaml bazel
pin WORKSPACE solr.tgz
sed -i 's/user: solr/user: nobody/' solr/regrow.yaml
# Debian's Bazel 4 has no modules, and would download the definitions of platforms.
echo 'platform(name = "here")' >>solr/BUILD
echo 'build --host_platform=//:here --platforms=//:here' >solr/.bazelrc

for host in 1 2 3; do own_node $host; done
soon has n3 regrow node ls
regrow deploy -C zookeeper

echo '--- another archive than the pinned one is refused'
echo >>www/solr.tgz
has 'Checksum was' exits 1 regrow deploy -C solr
truncate -s -1 www/solr.tgz

echo '--- each instance reaches the ensemble, and keeps its files outside the release'
regrow deploy -C solr
for instance in solr-0 solr-1; do
    host=$(node_of $instance)
    has '^Mode: (leader|follower)$' curl -fs "10.77.0.$host:8983/solr/admin/info/health"
    test -d "files$host/solr/shared/state/cores/solr"
done
