#!/bin/bash
# moto behind the proxy of tests/ec2, which lags, fails and allows only policy.json. This host's sshd stands for the machines.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

moto
start 1 cloud python "$REPOSITORY/tests/ec2/cloud.py"
export AWS_ENDPOINT_URL=http://127.0.0.1:5001 AWS_ACCESS_KEY_ID=builder AWS_SECRET_ACCESS_KEY=hunter2
soon curl -s $AWS_ENDPOINT_URL

ec2() { # ELEMENT ACTION NAME=VALUE…: asks moto itself, and prints the text of each such element
    local fields=()
    for field in "Action=$2" Version=2016-11-15 "${@:3}"; do fields+=(--data-urlencode "$field"); done
    curl -fsS --aws-sigv4 "aws:amz:${REGION:-us-east-1}:ec2" -u admin:admin "${fields[@]}" http://127.0.0.1:5000/ |
        { grep -oP "(?<=<$1>)[^<]*" || true; }
}

left() { # The numbers of living machines, key pairs, temporary security groups, and own images
    [ ! -e "$top/violations.log" ] || cat "$top/violations.log"
    echo "$(ec2 name DescribeInstances | grep -cE 'pending|running|stop' || true)" "$(ec2 keyName DescribeKeyPairs | wc -l)" \
        "$(ec2 groupName DescribeSecurityGroups | grep -vc default || true)" "$(ec2 imageId DescribeImages Owner.1=self | wc -l)"
}

machines() {
    # The public addresses that moto makes up lead to this namespace.
    ip route add local 54.0.0.0/8 dev lo
    getent passwd admin || useradd --create-home --home-dir /var/lib/admin --no-user-group --password '*' admin
    mkdir -p /run/sshd /etc/sudoers.d && echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
    printf '#!/bin/sh\nfor key in %s/work/*/*/key; do ssh-keygen -yf $key; done\n' "$REGROW_CACHE" >/etc/keys && chmod 755 /etc/keys
    ssh-keygen -q -t ed25519 -N '' -f host-key
    start 1 sshd unshare --mount sh -c "mount -t tmpfs none /var/tmp && exec /usr/sbin/sshd -De -f /dev/null -o SetEnv=HOME=$top/home \
        -h $top/host-key -o AuthorizedKeysCommand=/etc/keys -o AuthorizedKeysCommandUser=root -o 'Subsystem sftp internal-sftp'"
}
