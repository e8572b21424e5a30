#!/bin/bash
# The first process of instance $1: gives it its own /etc, /var and ./run, runs its user data, and stands in for systemd.
set -eu
work=$PWD
for folder in etc var; do
    mkdir -p "disks/$1/$folder"/{upper,work}
    mount -t overlay overlay -o "lowerdir=/$folder,upperdir=$work/disks/$1/$folder/upper,workdir=$work/disks/$1/$folder/work" "/$folder"
done
mount -t tmpfs tmpfs run
mkdir "disks/$1/bin"
printf '#!/bin/sh\necho "$*" >>/var/systemctl\n' >"disks/$1/bin/systemctl"
chmod +x "disks/$1/bin/systemctl"
unset "${!AWS_@}" REGROW_DATA
PATH=$work/disks/$1/bin:$PATH:/sbin sh "$1.user-data"
grep -q '^restart .*regrow' /var/systemctl
test -e /var/lib/installed-by-user-data
export AWS_EC2_METADATA_SERVICE_ENDPOINT=http://10.77.0.1:5001/$1
until regrow agent --data /var/lib/regrow --config /etc/regrow/agent.yaml; do sleep 1; done
sleep infinity
