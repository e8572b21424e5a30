#!/bin/bash
# Machines from a launch template, scaled by a real Prometheus. A version whose machines fail their on_boot job is given up.
# Without credentials nothing is launched, and the status says why.
# shellcheck source=tests/ec2/lib.sh
. "$REPOSITORY/tests/ec2/lib.sh"

aws ec2 CreateLaunchTemplate LaunchTemplateName=worker "LaunchTemplateData.ImageId=$image" >/dev/null
echo 'load 150' >metrics
echo 'scrape_configs: [{job_name: load, scrape_interval: 1s, static_configs: [{targets: ["127.0.0.1:8000"]}]}]' >prometheus.yml
start 1 files python -m http.server 8000
start 1 prometheus prometheus --config.file prometheus.yml --storage.tsdb.path series --web.listen-address 127.0.0.1:9090
cat >regrow.yaml <<END
cluster: shop
groups:
  workers:
    provider: ec2
    ec2: {$where, launch_template: worker, tags: {team: "a & b"}}
    scaling:
      max: 3
      cooldown: 3s
      prometheus: {url: "http://127.0.0.1:9090", query: "sum(load)", per_machine: 100, interval: 1s}
    hooks:
      on_boot: {job: set-up, parameters: {id: "\${INSTANCE}"}}
jobs:
  set-up:
    parameters: {id: {type: name}}
    exec: {command: [sh, -c, 'echo \$0 >>set-up && test ! -e broken', "\${id}"]}
END
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
export HOME=$PWD
regrow ec2 policy >policy.json
agent 1
has 'launch 1 of 1 machines' regrow plan regrow.yaml
regrow apply
soon has 'degraded.*cannot list the machines: there are no AWS credentials' regrow status
mkdir .aws
printf '\xef\xbb\xbf[default]\r\naws_access_key_id = testing\r\naws_secret_access_key = testing\r\n' >.aws/credentials
eventually agrees 0 2
is "$(running "tag:team=a & b")" sort set-up
is "$(running "image-id=$image")" sort set-up
has 'follows its .scaling.' exits 3 regrow group scale workers 1

echo "--- the load rises and falls"
echo 'load 9000' >metrics
eventually agrees 0 3
echo 'load 0' >metrics
eventually agrees 0 1
has 'scaled from 2 to 3 for a load of 9000' regrow events

echo "--- a version that fails"
good=$(running tag:regrow:group=workers)
touch broken
has 'failed: its on_boot job failed' exits 1 regrow group replace workers --wait 2m
eventually is "$good" running tag:regrow:group=workers
rm broken
regrow group replace workers --wait 2m
agrees 0 1
lacks -F "$good" running tag:regrow:group=workers
regrow explain group/workers
test ! -e violations.log
