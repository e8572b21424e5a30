# SolrCloud from a Bazel workspace, on the ensemble of examples/zookeeper. Deploy that first, then run `regrow deploy` here.
# The pinned Bazel is for Linux on x86-64. Other apps reach Solr at ${service.solr}.
# Each node needs Java 11 to 23, procps, and a user solr. Solr has no login by default, so use the private network.
#
# It has not been run with Solr itself. Its test builds and runs this workspace with an archive of BusyBox's web server.
app: solr
sandbox: false
external: [zk]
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
    # The check fails while a replica recovers or ZooKeeper is away, and a restart helps with neither.
    replace_failing: 6h
    update: {health_within: 5m}
