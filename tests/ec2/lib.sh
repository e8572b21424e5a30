#!/bin/bash
# What the scripts share: moto with two subnets, and the proxy cloud.py, which agents call instead of it.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

aws() { # SERVICE ACTION NAME=VALUE…: asks moto itself, or with PORT=5001 the proxy
    local version=2016-11-15 fields=()
    [ "$1" = ec2 ] || version=2015-12-01
    for field in "Action=$2" "Version=$version" "${@:3}"; do fields+=(--data-urlencode "$field"); done
    curl -fsS --aws-sigv4 "aws:amz:us-east-1:$1" -u admin:admin "${fields[@]}" "http://127.0.0.1:${PORT:-5000}/"
}

values() { # ELEMENT: the text of each on stdin
    grep -oP "(?<=<$1>)[^<]*" || true
}

running() { # FILTER=VALUE: the ids of the instances that run by moto's own list, sorted
    aws ec2 DescribeInstances Filter.1.Name=instance-state-name Filter.1.Value.1=running \
        "Filter.2.Name=${1%%=*}" "Filter.2.Value.1=${1#*=}" | values instanceId | sort
}

group() { # FILTER: of the first group of machines in the status
    regrow status --json | jq -r ".machine_groups[0] | $1"
}

agrees() { # SPOT ON-DEMAND: the group has settled with so many, and moto runs exactly those
    is "true $1 $2" group '"\(.settled) \([.machines[] | select(.market == "spot")] | length) \([.machines[] | select(.market != "spot")] | length)"' &&
        is "$(group '.machines[].id' | sort)" running tag:regrow:group=workers
}

eventually() { # COMMAND…: as `soon`, for three minutes and without keeping the cores busy
    local end=$((SECONDS + 180))
    until "$@" >/dev/null 2>&1; do
        [ ! -e violations.log ] || { cat violations.log; return 1; }
        [ $SECONDS -lt $end ] || { regrow status; regrow events; "$@"; return; }
        sleep 0.5
    done
}

# The scripts register their own image, so moto need not load its catalogue of public ones.
MOTO_EC2_LOAD_DEFAULT_AMIS=false moto
start 1 cloud python "$REPOSITORY/tests/ec2/cloud.py"
vpc=$(aws ec2 CreateVpc CidrBlock=10.1.0.0/16 | values vpcId)
subnet() { aws ec2 CreateSubnet "VpcId=$vpc" "CidrBlock=10.1.$1.0/24" "AvailabilityZone=us-east-1$2" | values subnetId; }
# shellcheck disable=SC2034 # for the scripts
where="region: us-east-1, types: [m5.large, m5a.large], subnets: [$(subnet 1 a), $(subnet 2 b)]"
# shellcheck disable=SC2034
image=$(aws ec2 RegisterImage Name=worker | values imageId)
export AWS_ENDPOINT_URL=http://127.0.0.1:5001
soon curl -s "$AWS_ENDPOINT_URL"
