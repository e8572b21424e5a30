load(":script.bzl", "script")

script(
    name = "server",
    src = "start.sh",
    data = [
        "solr.in.sh",
        "@solr//:files",
    ],
)
