#!/bin/bash
# examples/packer against moto. This host's sshd stands for the machines. Nothing temporary stays, however a build ends.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

moto
export AWS_SECRET_ACCESS_KEY=hunter2
ec2() { # REGION CODE: prints a Python expression, with the client as `ec2`
    "$(dirname "$(command -v moto_server)")/python" -c "import boto3; ec2 = boto3.client('ec2', '$1'); print($2)"
}
left() { # [REGION]: the numbers of living machines, key pairs, temporary security groups, and own images
    ec2 "${1:-us-east-1}" "
        sum(i['State']['Name'] != 'terminated' for r in ec2.describe_instances()['Reservations'] for i in r['Instances']),
        len(ec2.describe_key_pairs()['KeyPairs']),
        sum(g['GroupName'] != 'default' for g in ec2.describe_security_groups()['SecurityGroups']),
        len(ec2.describe_images(Owners=['self'])['Images'])"
}
# The public addresses that moto makes up lead to this namespace.
ip route add local 54.0.0.0/8 dev lo
getent passwd admin || useradd --create-home --home-dir /var/lib/admin --no-user-group --password '*' admin
mkdir -p /run/sshd /etc/sudoers.d && echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
printf '#!/bin/sh\nfind %s -name key.pub | xargs cat\n' "$top" >/etc/keys && chmod 755 /etc/keys
ssh-keygen -q -t ed25519 -N '' -f host-key
start 1 sshd unshare --mount sh -c "mount -t tmpfs none /var/tmp && exec /usr/sbin/sshd -De -f /dev/null -o SetEnv=HOME=$top/home -h $top/host-key \
    -o AuthorizedKeysCommand=/etc/keys -o AuthorizedKeysCommandUser=root -o 'Subsystem sftp internal-sftp'"

cp -r "$REPOSITORY/examples/"{packer,web} . && cd packer
sed -i 's|/tmp/server.py|/var/tmp/server.py|g' web.json
echo '{"source_name": "amzn2-ami-hvm-*", "source_owner": "amazon"}' >moto.json
has $'version \\(required\\).*builders: virginia\nprovisioners: file, shell, ansible' regrow packer inspect web.json
fails 'variable `version` is required' regrow packer validate web.json
regrow packer validate web.json --var version=1.4
image=$(regrow packer build web.json --var-file moto.json --var "version=1.4 it's \$HOME" --json | jq -r '.[0].image')
is "1.4 it's \$HOME" cat /opt/web/version
cmp ../web/server.py /opt/web/server.py
is 'A web server, built by virginia' cat /etc/motd
is "us-east-1:$image" jq -r '.builds[0].artifact_id' manifest.json
is "['source', 'version']" ec2 us-east-1 "sorted(t['Key'] for t in ec2.describe_images(ImageIds=['$image'])['Images'][0]['Tags'])"
is '0 0 0 1' left

variant() { # FILTER of jq, and a verb. The template is saved as on Windows.
    { printf '\xef\xbb\xbf' && jq "del(.\"post-processors\") | $1" web.json | sed 's/$/\r/'; } >variant.json
    regrow packer "$2" variant.json --var version=2 --var-file moto.json
}
fails '`encrypt_boot` is unknown' variant '.builders[0].encrypt_boot = true' validate
fails 'needs `owners`' variant 'del(.builders[0].source_ami_filter.owners)' validate
fails 'two builders are called' variant '.builders += .builders' validate
fails 'provisioner 1: there is no file' variant '.provisioners[0].source = "none"' validate
fails '`ami_name` is' variant '.builders[0].ami_name = "web {{isotime}}"' validate

fails 'no such source image' variant '.builders[0].source_ami_filter.filters.name = "none"' build
is_clean

# Of two builders one fails. Secrets are masked, and scripts from Windows run.
mkdir -p files/below && echo content >files/below/a
printf '#!/bin/sh\r\necho "$(cat /var/tmp/$PACKER_BUILD_NAME/below/a) $KEY"\r\n[ $PACKER_BUILD_NAME = virginia ]\r\n' >script.sh
fails 'content <sensitive>.*virginia: us-east-1 ami-.*builder again: provisioner 2: the script failed with exit code 1' variant '
    .builders += [.builders[0] | .name = "again" | .ami_name = "again"] |
    .provisioners = [{type: "file", source: "files/", destination: "/var/tmp/{{build_name}}"},
        {type: "shell", script: "script.sh", environment_vars: "KEY={{user `aws_secret_key`}}"}]' build
is '0 0 0 2' left

# EC2 can list the tag of a build for a while after its removal. The clean-up of a complete build keeps the image all the same.
ec2 us-east-1 "ec2.create_tags(Resources=['$image'], Tags=[{'Key': 'regrow:temporary', 'Value': 'regrow-packer-late'}])" >/dev/null
regrow packer remove us-east-1 regrow-packer-late --keep-image
is '0 0 0 2' left

# The cleaner removes what a killed build leaves. If it is killed too, a later command does, with the build's variables.
variant '.provisioners = [{type: "shell", inline: "exec sleep 7777", remote_folder: "/var/tmp"}]' validate
build() {
    start 1 build regrow packer build variant.json --var version=3 --var-file moto.json
    soon runs 'sleep 7777'
    is '1 1 1 2' left
}
build
stop KILL build
kill "$(pgrep -fx 'sleep 7777')" # It would end with a real machine.
soon is_clean
is '0 0 0 2' left
[ -n "${REGROW_FULL:-}" ] || exit 0
build
kill -9 "$(pgrep -P "$(<"$top/build.pid")" -f 'cache clean')"
stop KILL build
kill "$(pgrep -fx 'sleep 7777')"
is '1 1 1 2' left
AWS_ENDPOINT_URL=http://127.0.0.1:1 regrow cache clean
is '0 0 0 2' left
is_clean
