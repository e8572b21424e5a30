#!/bin/bash
# Boots a machine that has only sshd: boot.sh DISK NAME. Runs in the machine's own namespaces for network, mounts and host name.
# The folder above DISK has the ssh keys `host` and `user`. Root, `admin` (with sudo) and `guest` (without) can log in.
set -eu
disk=$1 keys=${1%/*}
hostname "$2"
mkdir -p "$disk"/{etc,etc.work}
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$disk/etc,workdir=$disk/etc.work" /etc
for folder in /root /srv /usr/local /var/backups /var/lib; do
    mkdir -p "$disk$folder"
    mount --bind "$disk$folder" $folder
done
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/sshd

if [ ! -e /root/.ssh ]; then
    rm -rf /etc/regrow
    install -D -m 600 "$keys/user" /root/.ssh/id_ed25519
    echo "10.77.0.* $(<"$keys/host.pub")" >/root/.ssh/known_hosts
    echo "127.0.1.1 $2" >>/etc/hosts
    install -m 644 "$keys/user.pub" /etc/ssh/authorized_keys
    for user in admin guest; do
        id $user >/dev/null 2>&1 || useradd --no-log-init --no-user-group --home / --shell /bin/sh --password '*' $user
    done
    echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
fi
/usr/sbin/sshd -f /dev/null -h "$keys/host" -o PidFile="$disk/sshd.pid" -o AuthorizedKeysFile=/etc/ssh/authorized_keys \
    -o Subsystem='sftp internal-sftp' -o StrictModes=no -o UsePAM=no -o PermitRootLogin=yes -o LogLevel=error -E "$disk/sshd.log"
