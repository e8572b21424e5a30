#!/bin/bash
# The agent is killed before and after each kind of change. Then EC2 terminates a machine, runs out of spot, throttles and
# denies. After each, moto runs exactly the machines that the group knows.
# shellcheck source=tests/ec2/lib.sh
. "$REPOSITORY/tests/ec2/lib.sh"

# The credentials come from the role of the agent's own machine.
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_EC2_METADATA_DISABLED
export AWS_EC2_METADATA_SERVICE_ENDPOINT=$AWS_ENDPOINT_URL/i-0 HOME=$PWD
targets=$(aws elasticloadbalancing CreateTargetGroup Name=web Protocol=HTTP Port=80 "VpcId=$vpc" | values TargetGroupArn)
addresses=$(for _ in 1 2 3 4 5; do aws ec2 AllocateAddress Domain=vpc | values publicIp; done | paste -sd,)
cat >regrow.yaml <<END
cluster: shop
pools:
  web: {elastic: us-east-1, addresses: [$addresses]}
groups:
  workers:
    provider: ec2
    ec2: {$where, image: $image, target_groups: ["$targets"], on_demand_prices: {m5.large: 0.096, m5a.large: 0.086}}
    capacity: {target: 3, on_demand_base: 1, spot: {}, calls_per_minute: 150}
    pool: web
    drain: 1s
END

whole() { # SPOT ON-DEMAND: also the target group and the addresses have exactly the group's machines
    agrees "$@" &&
        is "$(group '.machines[].id' | sort)" sort <(aws elasticloadbalancing DescribeTargetHealth "TargetGroupArn=$targets" |
            sed 's/<member>/\n/g' | grep '>healthy<' | values Id) &&
        is "$(group '.machines[].id' | sort)" sort <(aws ec2 DescribeAddresses | values instanceId) &&
        is "$(group '.machines[].id' | sort)" sort <(regrow pool ls --json | jq -r '.[].addresses[] | select(.phase == "held") | .holder')
}

(
    while :; do
        start 1 n1 regrow agent --node n1 --data n1
        wait "$(<n1.pid)" || true
    done
) 2>/dev/null &
soon regrow node ls

echo "--- kills"
regrow ec2 policy >policy.json
touch kill
regrow apply || true
eventually whole 2 1
soon regrow group scale workers 2
eventually whole 1 1
is 10 grep -c . kills.log
is 3 grep -c . <(aws ec2 DescribeInstances | values instanceId)
rm kill

echo "--- a machine is terminated while there is no spot, and EC2 throttles"
echo m5.large m5a.large >exhausted
echo RunInstances DescribeInstances RegisterTargets >throttled
PORT=5001 aws ec2 TerminateInstances "InstanceId.1=$(group '.machines[] | select(.market == "spot") | .id')" >/dev/null
eventually whole 0 2
has 'is lost: EC2 has terminated it' regrow events
has '1 on demand until there is spot capacity.*InsufficientInstanceCapacity' regrow status
grep -q 'RunInstances 503' calls.log
awk '$2 == "RunInstances" && $5 ~ /^Insufficient/ { print $4 }' calls.log | sort >refusals
test -s refusals
is '' uniq -d refusals

echo "--- back to spot, without the permission to terminate"
echo TerminateInstances >denied
rm exhausted throttled
eventually has 'cannot terminate a machine: UnauthorizedOperation.*need ec2:TerminateInstances' regrow status
rm denied
eventually whole 1 1

echo "--- an instance that nobody knows"
stranger=$(aws ec2 RunInstances "ImageId=$image" MinCount=1 MaxCount=1 TagSpecification.1.ResourceType=instance \
    TagSpecification.1.Tag.1.{Key=regrow:cluster,Value=shop} TagSpecification.1.Tag.2.{Key=regrow:group,Value=workers} | values instanceId)
regrow group scale workers 3
eventually has "does not know: $stranger" regrow status
eventually has '^[1-9]' group .calls_last_minute
regrow status
regrow group cost
is true jq '.[0].total | .spent > 0 and .saved > 0 and .unpriced_hours == 0' <(regrow group cost --json)
has 'regrow_machines_unknown\{group="workers"\} 1' curl -s 127.0.0.1:8500/metrics

echo "--- the group leaves the spec"
sed -i '/^groups/,$d' regrow.yaml
regrow apply --wait 2m
is "$stranger" running tag:regrow:group=workers
associated() { aws ec2 DescribeAddresses | values instanceId; }
eventually is '' associated
is 0 exits 1 grep -rc role-secret n1.log
test ! -e violations.log
