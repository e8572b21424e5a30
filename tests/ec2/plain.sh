#!/bin/bash
# Machines without an agent, from a template with a network interface. A notice in the queue, a scheduled event and a failed status
# check each replace one, and none is terminated while it drains. The agent's credentials are a role, by a web identity.
# shellcheck source=tests/ec2/lib.sh
. "$REPOSITORY/tests/ec2/lib.sh"

boto() { python -c "import boto3, json; sqs = boto3.client('sqs', endpoint_url='http://127.0.0.1:5000'); print($1)"; }
queue=$(boto "sqs.create_queue(QueueName='notices')['QueueUrl']")
targets=$(aws elasticloadbalancing CreateTargetGroup Name=web Protocol=HTTP Port=80 "VpcId=$vpc" | values TargetGroupArn)
firewall=$(aws ec2 CreateSecurityGroup GroupName=web GroupDescription=web "VpcId=$vpc" | values groupId)
aws ec2 CreateLaunchTemplate LaunchTemplateName=public "LaunchTemplateData.ImageId=$image" \
    LaunchTemplateData.NetworkInterface.1.{DeviceIndex=0,AssociatePublicIpAddress=true,SecurityGroupId.1="$firewall"} >/dev/null
cat >regrow.yaml <<END
cluster: shop
groups:
  workers:
    provider: ec2
    ec2: {$where, launch_template: public, target_groups: ["$targets"], queue: "$queue"}
    capacity: {target: 4, spot: {}}
    drain: 0s
    replace_failing: 1s
END
cat >config <<END
[default]
role_arn = arn:aws:iam::123456789012:role/regrow
source_profile = platform
[profile platform]
role_arn = arn:aws:iam::123456789012:role/platform
web_identity_token_file = $PWD/token
END
echo proof >token
regrow ec2 policy >policy.json
AWS_ACCESS_KEY_ID='' AWS_CONFIG_FILE=config HOME=$PWD agent 1
regrow apply --wait 2m
is_spread() { agrees 4 0 && is 2 grep -c . <(running "subnet-id=$(group '.machines[0].subnet')"); }
is_spread
has "$firewall" aws ec2 DescribeNetworkInterfaces
has 'AssumeRoleWithWebIdentity 200.*AssumeRole 200' cat calls.log

mapfile -t old < <(group '.machines[].id')
touch slow-drain
echo "${old[1]}" >retiring
echo "${old[2]}" >impaired
event="{'source': 'aws.ec2', 'detail-type': 'EC2 Spot Instance Interruption Warning', 'detail': {'instance-id': id}}"
boto "[sqs.send_message(QueueUrl='$queue', MessageBody=json.dumps($event)) for id in ('${old[0]}', 'i-0')]" >/dev/null
eventually has "${old[0]}. is drained: it is interrupted, and its replacement serves" regrow events
eventually has "${old[2]}. does not serve: its host fails.*${old[2]}. is drained" regrow events
has 'instance-stop from 2099' regrow status
is 0 exits 1 grep -c TerminateInstances calls.log
rm slow-drain
eventually has "${old[1]}. is terminated" regrow events
eventually is_spread
is "${old[3]}" grep -Fxf <(printf '%s\n' "${old[@]}") <(group '.machines[].id')
is "{'0'}" boto "{count for name, count in sqs.get_queue_attributes(QueueUrl='$queue', AttributeNames=['All'])['Attributes'].items() if 'NumberOf' in name}"

echo "--- the policy does not reach other instances"
test ! -e violations.log
stranger=$(aws ec2 RunInstances "ImageId=$image" MinCount=1 MaxCount=1 | values instanceId)
has UnauthorizedOperation curl -s --aws-sigv4 aws:amz:us-east-1:ec2 -u testing:testing \
    -d "Action=TerminateInstances&InstanceId.1=$stranger" "$AWS_ENDPOINT_URL"
rm violations.log

[ -n "${REGROW_FULL:-}" ] || exit 0
echo "--- a misspelt instance profile"
sed -i 's/launch_template:/instance_profile: misspelt, &/' regrow.yaml
regrow ec2 policy >new.json
mv new.json policy.json
has 'Invalid IAM Instance Profile' exits 1 regrow apply --wait 3m
eventually is_spread
