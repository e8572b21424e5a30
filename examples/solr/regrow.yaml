# SolrCloud from a Bazel workspace, on the ensemble of examples/zookeeper. Deploy that first.
# Each node needs Java 11 or later, and a user solr. Solr has no login by default, so use the private network.
#
# It has not been run with Solr itself. Its test builds and runs this workspace with an archive of BusyBox's web server.
# Replace the two checksums, here and in WORKSPACE, with those of the files that you have verified.
app: search
tools:
  bazel:
    url: https://github.com/bazelbuild/bazel/releases/download/7.7.1/bazel-7.7.1-linux-x86_64
    sha256: "0000000000000000000000000000000000000000000000000000000000000000"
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
    check: /solr/admin/info/health
    update: {health_within: 5m}
