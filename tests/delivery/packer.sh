#!/bin/bash
# examples/packer with its printed policy. Nothing temporary stays, however a build ends.
# shellcheck source=tests/delivery/aws.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/aws.sh"
machines

cp -r "$REPOSITORY/examples/"{packer,web} . && cd packer
sed -i 's|/tmp/server.py|/var/tmp/server.py|g' web.json
echo '{"source_name": "amzn2-ami-hvm-*", "source_owner": "amazon"}' >moto.json
has $'version \\(required\\).*builders: virginia\nprovisioners: file, shell, ansible' regrow packer inspect web.json
fails 'variable `version` is required' regrow packer validate web.json
regrow packer validate -var version=1.4 web.json
regrow packer policy web.json --var version=1.4 >../policy.json
image=$(regrow packer build web.json --var-file moto.json --var "version=1.4 it's \$HOME" --json | jq -r '.[0].image')
is "1.4 it's \$HOME" cat /opt/web/version
cmp ../web/server.py /opt/web/server.py
is 'A web server, built by virginia' cat /etc/motd
is "us-east-1:$image" jq -r '.builds[0].artifact_id' manifest.json
is $'regrow:build\nsource\nversion' sort <(ec2 key DescribeImages "ImageId.1=$image")
is '0 0 0 1' left

variant() { # FILTER of jq, and a verb. The template is saved as on Windows.
    { printf '\xef\xbb\xbf' && jq "del(.\"post-processors\") | $1" web.json | sed 's/$/\r/'; } >variant.json
    regrow packer "$2" variant.json --var version=2 --var-file moto.json
}
fails '`vpc_filter` is unknown.*pin `packer`' variant '.builders[0].vpc_filter = {}' validate
fails 'copies with .kms_key_id' variant '.builders[0] += {encrypt_boot: true, kms_key_id: "a", ami_regions: "eu-west-1"}' validate
has 'warning: the variable `none`' variant '.variables.DB_PASSWORD = "x" | .builders[0].vpc_id = "{{user `none`}}"' validate
has 'DB_PASSWORD = <sensitive>' regrow packer inspect variant.json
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

# A later clean-up keeps a finished image.
regrow packer remove us-east-1 "$(ec2 value DescribeImages "ImageId.1=$image" | grep regrow-packer)"
is '0 0 0 2' left

# The cleaner removes what a killed build leaves. If it is killed too, a later command does, with the build's variables.
variant '.provisioners = [{type: "shell", inline: "exec sleep 7777", remote_folder: "/var/tmp"}]' validate
build() {
    start 1 build regrow packer build variant.json --var version=3 --var-file moto.json
    soon runs 'sleep 7777'
    is '1 1 1 2' left
}
build
has 192.168.0.0/16 ec2 cidrIp DescribeSecurityGroups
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

echo "--- killed when EC2 has an image that it does not list yet"
variant 'del(.provisioners)' validate
touch ../slow-images && : >../calls.log
start 1 build regrow packer build variant.json --var version=4 --var-file moto.json
soon grep -q 'CreateImage 200' ../calls.log
stop KILL build
soon is '0 0 0 2' left
soon is_clean || soon is_clean
rm ../slow-images

echo "--- Ansible on the machine, a script beside it, a second try, and uploads after the key is gone"
mkdir -p roles/note/tasks && echo '- copy: {dest: /opt/note, content: "{{ packer_build_name }} {{ colour }}"}' >roles/note/tasks/main.yml
echo '- {hosts: web, become: true, gather_facts: false, roles: [note]}' >local.yml
install -m 600 /dev/null files/private && ln -s ../local.yml files/link
variant '.builders[0].ssh_clear_authorized_keys = true | .provisioners = [
    {type: "ansible-local", playbook_file: "local.yml", role_paths: "roles/note", inventory_groups: "web", staging_directory: "/var/tmp/play",
        command: "HOME=/var/tmp LC_ALL=C.UTF-8 ansible-playbook", override: {virginia: {extra_arguments: ["-e", "\"colour=red\""]}}},
    {type: "shell-local", inline: "! mkdir tried", max_retries: 1},
    {type: "shell", inline: "sudo rm /etc/keys", remote_folder: "/var/tmp"},
    {type: "file", source: "files", destination: "/var/lib/admin"}, {type: "file", source: "files/private", destination: "/var/lib/admin/"}]' build
is $'600\n600' stat -c %a /var/lib/admin/{,files/}private
cmp local.yml /var/lib/admin/files/link
is 'virginia red' cat /opt/note
is '0 0 0 3' left
