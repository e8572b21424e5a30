#!/bin/bash
# Ansible and ssh reach two nodes by the live inventory, and accept only the host keys that the nodes have published.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
export HOME=$PWD XDG_CACHE_HOME=$PWD/cache LC_ALL=C.UTF-8

ssh-keygen -q -t ed25519 -N '' -f id
mkdir -p /run/sshd .ssh
# `ip netns exec` has given this script mounts of its own. Each node keeps those that it started with.
for host in 1 2; do
    mkdir "ssh$host"
    mount --bind "ssh$host" /etc/ssh
    mount --make-rprivate /
    ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
    start "$host" "sshd$host" /usr/sbin/sshd -De -f /dev/null -o "SetEnv=HOME=$PWD" -o PidFile=none -o StrictModes=no -o "AuthorizedKeysFile=$PWD/id.pub"
    soon grep listening "sshd$host.log"
    member "$host" --tag 'note={{ 6 * 7 }}'
    umount /etc/ssh
done
echo '{cluster: prod, services: {my-web: {}}, groups: {web: {service: my-web, command: [sleep, "999"], placement: {nodes: [n2]}}}}' >regrow.yaml
regrow apply --wait 1m
printf '%s\n' '#!/usr/bin/env -S regrow inventory --from' 'sources: [cluster]' \
    "vars: {ansible_ssh_private_key_file: $PWD/id, ansible_python_interpreter: /usr/bin/python3}" >inventory
chmod +x inventory

printf '%s\n' 'Host *' '  StrictHostKeyChecking yes' "  UserKnownHostsFile $PWD/.ssh/known_hosts" | tee mine >dotfile
ln -s ../dotfile .ssh/config
has '\+Host n2' regrow ssh-config --dry-run
cmp mine dotfile
regrow ssh-config --from inventory
has 'Host key verification failed' exits 255 ssh -F dotfile n2 true
regrow ssh-config --from inventory --known-hosts
has '10.77.0.2 22' ssh -F dotfile n2 printenv SSH_CONNECTION
regrow ssh-config --remove
cmp mine dotfile

export ANSIBLE_SSH_ARGS="-F $PWD/mine" ANSIBLE_PIPELINING=1 ANSIBLE_INVENTORY=inventory ANSIBLE_REMOTE_TMP=$PWD/remote
is '[["n1","n2"],["n2"],["n2"]]' jq -c '[.regrow, .my_web, .group_web | .hosts]' <(ansible-inventory --list)
is 2 grep -c pong <(ansible all -m ping)
cat >play.yaml <<'END'
- hosts: my_web
  gather_facts: false
  tasks: [{shell: "echo $SSH_CONNECTION {{ regrow_tags.note | quote }} >>{{ playbook_dir }}/played"}]
END
ansible-playbook play.yaml
is '10.77.0.2 22 {{ 6 * 7 }}' cut -d ' ' -f 3- played

echo "--- members of Serf are listed by any name that a host can have"
start 2 serf serf agent -node Db1.example.com -bind 10.77.0.2:7950 -rpc-addr 127.0.0.1:7374 -join 10.77.0.1:7946 -tag role=db
start 2 odd serf agent -node 'no host' -bind 10.77.0.2:7951 -rpc-addr 127.0.0.1:7375 -join 10.77.0.1:7946
soon has '"no host" is left out.*@tag_role_db:[^@]*Db1.example.com' regrow inventory
stop INT serf; stop INT odd

echo "--- a failed node leaves the inventory, and stays in a mounted /etc/hosts"
stop KILL n2
listed() { regrow inventory --list | jq -c '._meta.hostvars | keys'; }
soon is '["n1"]' listed
echo '127.0.0.1 localhost' >hosts
mount --bind hosts /etc/hosts
regrow hosts --domain prod.test
has '10.77.0.2 +n2.prod.test n2' getent hosts n2

echo "--- a full disk changes nothing"
mkdir small
mount -t tmpfs -o size=4k none small
cp mine small/config
(echo name; seq -f h%g 1000) >many.csv
has 'No space left' exits 1 regrow ssh-config --from many.csv --file small/config
ln small/config small/link
has 'No space left' exits 1 regrow ssh-config --from many.csv --file small/config
cmp mine small/config
