#!/bin/bash
# A real S3 server on port 8333, for the access key `regrow`.
secret=s3-secret-4711

start_s3() { # HOST
    mkdir s3
    jq -n --arg secret $secret '{identities: [{name: "regrow", actions: ["Admin", "Read", "Write", "List"],
        credentials: [{accessKey: "regrow", secretKey: $secret}]}]}' >s3.json
    start "$1" s3 weed server -ip "10.77.0.$1" -dir s3 -volume.minFreeSpace 0 -master.volumeSizeLimitMB 64 -master.telemetry=false \
        -s3 -s3.config s3.json
}
