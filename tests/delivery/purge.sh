#!/bin/bash
# Images are shared and copied within the policy of Packer's manual, and a finished one outlasts a failure. Old ones are purged, and
# other templates go to a pinned Packer.
# shellcheck source=tests/delivery/aws.sh disable=SC2016,SC2119,SC2164
MOTO_EC2_LOAD_DEFAULT_AMIS=false . "$REPOSITORY/tests/delivery/aws.sh"

machine=$(ec2 instanceId RunInstances ImageId=ami-0 MinCount=1 MaxCount=1)
for name in base 'web 1' 'web 2' 'web 3' 'web 4'; do
    images+=("$(ec2 imageId CreateImage "InstanceId=$machine" "Name=$name")")
done
ec2 none TerminateInstances "InstanceId.1=$machine"
mkdir ~/.aws && printf '[images]\naws_access_key_id = builder\naws_secret_access_key = hunter2\n' >~/.aws/credentials
jq -n --arg base "${images[0]}" '{builders: [{
    type: "amazon-ebs", region: "us-east-1", profile: "images", assume_role: {role_arn: "arn:aws:iam::123456789012:role/images"},
    source_ami: $base, instance_type: "t3.micro", communicator: "none", encrypt_boot: true, ami_name: "web {{split (user \"v\") `.` 0}}",
    ami_regions: ["us-east-1", "eu-west-1"], ami_users: "111122223333", snapshot_tags: {from: "{{ .SourceAMIName }}"}}]}' >web.json
regrow packer policy -var v=5.1 web.json >policy.json
manual='^ec2:(AuthorizeSecurityGroupIngress|CopyImage|Create(Image|KeyPair|SecurityGroup|Tags)|Delete(KeyPair|SecurityGroup|Snapshot)'
manual+='|DeregisterImage|Describe(Images|Instances|SecurityGroups|Subnets)|Modify(Image|Instance|Snapshot)Attribute|(Run|Stop|Terminate)Instances)$'
jq -er '.Statement[].Action[]' policy.json >actions
is '' exits 1 grep -vE "$manual" actions
AWS_SECRET_ACCESS_KEY=wrong regrow packer build -var=v=5.1 web.json --json >built.json
is '0 0 0 6' left
REGION=eu-west-1 is "$(jq -r '.[0].copies["eu-west-1"]' built.json)" ec2 imageId DescribeImages Owner.1=self
is 111122223333 ec2 userId DescribeImageAttribute Attribute=launchPermission "ImageId=$(jq -r '.[0].image' built.json)"
is base ec2 value DescribeSnapshots Filter.1.Name=tag-key Filter.1.Value.1=from
echo ModifyImageAttribute >denied
fails 'us-east-1 ami-.*need ec2:ModifyImageAttribute' regrow packer build -var v=6 web.json
is '0 0 0 7' left

echo "--- purge"
ec2 none RunInstances "ImageId=${images[1]}" MinCount=1 MaxCount=1
ec2 none CreateLaunchTemplate LaunchTemplateName=web "LaunchTemplateData.ImageId=${images[2]}"
cat >regrow.yaml <<END
cluster: shop
groups:
  idle: {provider: ec2, capacity: {target: 0}, ec2: {region: us-east-1, types: [m5.large], subnets: [subnet-1], image: ${images[3]}}}
END
regrow packer purge us-east-1 'web *' --keep 1 --policy >policy.json
export REGROW_DATA=$top/n1
fails 'cannot tell which images groups use' regrow packer purge us-east-1 'web *' --keep 1 --yes
agent 1
regrow apply
fails 'keep: group/idle uses it.*add --yes' regrow packer purge us-east-1 'web *' --keep 1 </dev/null
snapshots=$(ec2 snapshotId DescribeSnapshots | wc -l)
has 'Removed 2 of 6' regrow packer purge us-east-1 'web *' --keep 1 --yes
is 'base web 1 web 2 web 3 web 6' xargs < <(ec2 name DescribeImages Owner.1=self | sort)
is $((snapshots - 2)) grep -c . <(ec2 snapshotId DescribeSnapshots)
is '1 0 0 5' left

echo "--- the pinned Packer"
cat >note.pkr.hcl <<'END'
variable "text" {}
source "file" "note" {
  content = var.text
  target  = "note"
}
build { sources = ["source.file.note"] }
END
fails 'is HCL.*no tool `packer`' regrow packer build note.pkr.hcl
mkdir www && printf '#!/bin/sh\nCHECKPOINT_DISABLE=1 exec /usr/bin/packer "$@"\n' >www/packer
start 1 www python3 -m http.server -d www 8001
soon curl -fs http://127.0.0.1:8001/packer
echo "tools: {packer: {url: 'http://127.0.0.1:8001/packer', sha256: '$(sha256sum <www/packer | cut -c-64)'}}" >>regrow.yaml
regrow packer build -var 'text=a b' note.pkr.hcl
is 'a b' cat note
echo '{"builders": [{"type": "file", "content": "json", "target": "note"}]}' >note.json
has ,artifact-count,1 regrow packer build -machine-readable -on-error=abort note.json
is json cat note
echo '{"builders": [{"type": "amazon-chroot", "region": "us-east-1", "source_ami": "ami-0", "ami_name": "web"}]}' >chroot.json
has 'The pinned Packer takes it' regrow packer validate chroot.json
sed -i s/source_ami/source_image/ chroot.json
fails 'unknown configuration key' regrow packer validate chroot.json

echo "--- without a pin, the error has the lines of one"
rm regrow.yaml
exits 2 regrow packer build chroot.json 2>error
sed -n '/^ *cluster:/,$p' error | sed "s|https://.*|http://127.0.0.1:8001/packer|; s/sha256: .*/sha256: $(sha256sum <www/packer | cut -c-64)/" >regrow.yaml
regrow packer build note.json
