#!/bin/bash
# Runs a script as root in a VM with Debian 13, systemd and cgroup v2, and passes on its output and exit code.
# Usage: VM=FOLDER vm.sh SECONDS SCRIPT [PATH…]
#
# FOLDER is `vm` of `scripts/install.sh soak`. SCRIPT is relative to the repository, and runs in an empty folder. It has `regrow`
# from this PATH, and `tests`, `packaging` and each further PATH in $REPOSITORY. After SECONDS, the VM is stopped and the exit code is 124.
# The VM has one emulated CPU, 2 GiB of memory and no network device. Changes to its disk are discarded.
set -euo pipefail
seconds=${1:?a time limit in seconds} script=${2:?a script}
system=${VM:?the folder vm of scripts/install.sh soak}/system
repository=$(dirname "$0")/../..
work=$(mktemp -d -p "$PWD")
trap 'jobs -p | xargs -r kill; rm -rf "$work"' EXIT

mkdir "$work/files"
cp -r "$repository"/{tests,packaging} "${@:3}" "$work/files"
strip -o "$work/files/regrow" "$(command -v regrow)"
mkfs.ext4 -q -d "$work/files" "$work/files.disk" 2G >/dev/null

# The serial ports carry the console, the script's output and its exit code.
cat >"$work/test.service" <<END
[Unit]
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate

[Service]
Type=oneshot
Environment=REPOSITORY=/mnt HOME=/root
WorkingDirectory=/srv
ExecStartPre=mount -o ro /dev/vdb /mnt
ExecStartPre=install /mnt/regrow /usr/bin
ExecStart=bash -c 'exec &>/dev/ttyS1; stty -F /dev/ttyS1 raw; bash /mnt/$script &> >(cat); echo -n \$\$? >/dev/ttyS2; sleep 1'
StandardOutput=journal+console
END

libraries=$system/usr/lib/x86_64-linux-gnu
QEMU_MODULE_DIR=$libraries/qemu TMPDIR=$work timeout --foreground --kill-after 10 "$seconds" \
    "$libraries/ld-linux-x86-64.so.2" --library-path "$libraries" "$system/usr/bin/qemu-system-x86_64" \
    -L "$system/usr/share/qemu" -L "$system/usr/share/seabios" \
    -nodefaults -no-user-config -nic none -display none -no-reboot -accel tcg -smp 1 -m 2048 -device virtio-rng-pci \
    -snapshot -drive "file=$VM/disk,format=raw,if=virtio" -drive "file=$work/files.disk,format=raw,if=virtio" \
    -kernel "$system/vmlinuz" -initrd "$system/initrd.img" \
    -append 'root=/dev/vda rw console=ttyS0 quiet panic=-1 mitigations=off systemd.hostname=vm systemd.unit=test.service' \
    -smbios "type=11,value=io.systemd.credential.binary:systemd.extra-unit.test.service=$(base64 -w 0 "$work/test.service")" \
    -serial "file:$work/console" -serial stdio -serial "file:$work/code" </dev/null &
status=0
wait $! || status=$?
[ ! -s "$work/code" ] || exit "$(<"$work/code")"

echo "vm.sh: $script did not finish; the VM stopped after $SECONDS of $seconds s. The last lines of its console:" >&2
tail -n 30 "$work/console" >&2
exit $((status ? status : 1))
