#!/bin/bash
# The jobs of examples/launch, within the printed policy. EC2's response to the first launch is lost, and its listing lags.
# shellcheck source=tests/delivery/aws.sh disable=SC2119
MOTO_EC2_LOAD_DEFAULT_AMIS=false . "$REPOSITORY/tests/delivery/aws.sh"

vpc=$(ec2 vpcId CreateVpc CidrBlock=10.1.0.0/16)
subnet=$(ec2 subnetId CreateSubnet "VpcId=$vpc" CidrBlock=10.1.1.0/24)
image=$(ec2 imageId RegisterImage Name=debian)
address=$(ec2 publicIp AllocateAddress Domain=vpc)
for name in web-prod db-dev; do
    ec2 none CreateLaunchTemplate LaunchTemplateName=$name "LaunchTemplateData.ImageId=$image" LaunchTemplateData.InstanceType=t3.small
done
machines
ip route add local 10.1.0.0/16 dev lo
ssh-keygen -q -t ed25519 -N '' -f key
printf '#!/bin/sh\ncat %s/key.pub\n' "$top" >/etc/keys
export ANSIBLE_PRIVATE_KEY_FILE=$top/key ANSIBLE_SSH_COMMON_ARGS="-o UserKnownHostsFile=$top/known" ANSIBLE_PIPELINING=true

cp -r "$REPOSITORY"/examples/launch/* .
sed -i "s/subnet-0a1b2c3d/$subnet/; s/203.0.113.10/$address/" regrow.yaml
regrow ec2 policy --launch-in us-east-1 >policy.json
export REGROW_DATA=$top/n1
agent 1
regrow apply

request() { curl -fsS --json "{\"job\": \"launch\", \"parameters\": $1}" 127.0.0.1:8500/api/runs | jq -r .id; }
living() { left | cut -d' ' -f1; }

echo '--- a request and its repetition give one machine, with an elastic IP and its role'
first=$(request '{"env": "prod", "role": "web", "machine": "web7", "eip": true}')
has 'web7 was launched before' regrow job run launch env=prod role=web machine=web7 eip=true
has '"state":"succeeded"' curl -fs "127.0.0.1:8500/api/runs/$first"
has 'RunInstances 500' cat calls.log
is 1 living
is 'web7 is a web server in prod' cat /etc/motd
id=$(regrow job artefacts "$first" machine.json | jq -r .id)
is "$id" ec2 instanceId DescribeAddresses
has "web7 +web +$id +running +10.1.1.[0-9]+ +$address" regrow job run machines env=prod

echo '--- refusals launch nothing'
fails 'no free address' regrow job run launch env=prod role=web machine=web8 eip=true
fails 'machine.*a-z' regrow job run launch env=prod role=web machine=Web_8
fails 'has the role web' regrow job run launch env=prod role=db machine=web7
fails 'dev has no machine web7' regrow job run terminate env=dev machine=web7
has 'add --yes' exits 3 regrow ec2 terminate web7 --env prod --region us-east-1
is 1 living

echo '--- two commands at once, without an elastic IP'
launch() { regrow ec2 launch db1 --role db --env dev --region us-east-1 --subnet "$subnet" --launch-template db-dev --json | jq -r .id; }
launch >one &
launch >other
wait $!
cmp one other
is 2 living

echo '--- a terminated machine frees its address, and a late repetition does not bring it back'
regrow job run terminate env=prod machine=web7
has "$address +free" regrow pool ls
lacks web7 regrow job run machines env=prod
fails 'needs another name' regrow job run launch env=prod role=web machine=web7
is 1 living

echo "--- from chat, with the guide's settings"
# The server prints its address, and ends with its standard input.
sleep 600 | "$SLACK_PYTHON" "$REPOSITORY/tests/chat/slack_server.py" >slack.url &
soon test -s slack.url
slack() { curl -fsS "$(<slack.url)/test/$1" "${@:2}"; }
posted() { slack state | jq -er --arg text "$1" '.messages[].replies[]? | select(.text | contains($text)).ts'; }
echo xoxb-test >slack.token
echo xapp-test >slack-app.token
cat >>regrow.yaml <<END
$(sed -n '/^chat:/,/terminate:/p' "$REPOSITORY/examples/launch/README.md")
  slack: {url: "$(<slack.url)/api", token: {file: slack.token}, app_token: {file: slack-app.token}}
  users: {U0ALICE: {name: alice, role: operator, environments: [dev]}}
END
regrow apply
soon has 'connected to Slack' cat n1.log
slack say --json '{"text": "<@U0BOT> launch prod web web9"}'
soon posted Refused
slack say --json '{"text": "<@U0BOT> launch dev db db2"}'
soon posted 'machine: db2'
is 1 living
slack click --json "{\"action_id\": \"Approve\", \"ts\": \"$(posted 'machine: db2')\"}"
soon posted 'of launch by person/alice: succeeded'
is 'db2 is a db server in dev' cat /etc/motd
is 2 living
has 'person/alice.*launch' regrow audit
