# SolrCloud from a Bazel workspace, on the ensemble of examples/zookeeper. Deploy that first.
# Each node needs Java 11 to 23, procps, and a user solr. Solr has no login by default, so use the private network.
#
# It has not been run with Solr itself. Its test builds and runs this workspace with an archive of BusyBox's web server.
app: search
tools:
  bazel:
    url: https://github.com/bazelbuild/bazel/releases/download/7.7.1/bazel-7.7.1-linux-x86_64
    sha256: 115a1b62be95f29e5821d4dddffba1b058905a48019b499919c285e7f708d5e2
build: [regrow, bazel, "//:server", --out, dist]
groups:
  solr:
    size: 2
    placement: {spread: node}
    command: [dist/run]
    user: solr
    port: 8983
    data: [state]
    environment: {ZK_HOST: "${service.zk}"}
    check: /solr/admin/info/health?requireHealthyCores=true
    update: {health_within: 5m}
