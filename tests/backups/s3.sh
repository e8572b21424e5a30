#!/bin/bash
# A real S3 server on port 8333.
secret=s3-secret-4711

start_s3() { # HOST [ACCESS KEY]
    mkdir -p s3
    jq -n --arg key "${2:-regrow}" --arg secret $secret '{identities: [{name: "regrow", actions: ["Admin", "Read", "Write", "List"],
        credentials: [{accessKey: $key, secretKey: $secret}]}]}' >s3.json
    # Its sockets have fixed names in /tmp, which another server would take over.
    # shellcheck disable=SC2016 # the inner shell expands it
    local own_tmp='mount -t tmpfs none /tmp; mkdir -p "$PWD"; mount --no-canonicalize --bind . "$PWD"; exec "$@"'
    start "$1" s3 sh -ec "$own_tmp" - weed server -ip "10.77.0.$1" -dir s3 -volume.minFreeSpace 0 -master.volumeSizeLimitMB 64 -master.telemetry=false \
        -s3 -s3.config s3.json
}
