#!/bin/bash
# The part of systemd.sh that runs in the VM.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
# shellcheck source=tests/builds/apps.sh
. "$REPOSITORY/tests/builds/apps.sh"
grep -q systemd.unit=test.service /proc/cmdline || { echo "this script changes its machine: run systemd.sh" >&2 && exit 2; }
trap '[ $? = 0 ] || journalctl --unit regrow --lines 40 --output cat' EXIT
export REGROW_DATA=/var/lib/regrow
BUILD=/sys/fs/cgroup/system.slice/regrow.service/instances/build.shop
patiently() { soon "$@" &>/dev/null || soon "$@" &>/dev/null || soon "$@"; }
page() { curl -fksSm 30 https://shop.localhost; }

install -Dm 644 -t /etc/regrow "$REPOSITORY/packaging/agent.yaml"
install -m 644 -t /etc/systemd/system "$REPOSITORY/packaging/regrow.service"
regrow secret new-key /etc/regrow/master.key
systemctl start regrow
patiently regrow node ls
busybox httpd -p 127.0.0.1:8000 -h "$REPOSITORY"
write regrow.yaml '{cluster: prod, runtimes: {mirror: "http://127.0.0.1:8000/channel"}}'
regrow apply

write shop/regrow.yaml 'app: shop' 'build: [sh, build.sh]' 'builder: {memory_mib: 100}' \
    'groups: {web: {command: [regrow-static, .], domain: shop.localhost, update: {health_within: 3m}}}'
write shop/build.sh 'echo one >index.html'
has 'install ca-certificates' exits 1 regrow deploy -C shop
install -Dm 644 -t /etc/ssl/certs "$REPOSITORY/ca-certificates.crt"
has 'Using nginx' regrow deploy -C shop
is one page

echo "--- the kernel kills all of a build that needs too much memory"
write shop/build.sh 'sleep 7001; head -c 300M /dev/zero | tail | sleep 7002'
has 'was killed.*100' exits 1 regrow deploy -C shop &
patiently pgrep --full '^sleep 7001'
waiting=$(pgrep --full '^sleep 7001')
has '/build\.shop/' cat "/proc/$waiting/cgroup"
is 10 cat $BUILD/cpu.weight
is $((100 << 20)) cat $BUILD/memory.max
kill "$waiting"
wait $!
exits 1 pgrep --full '^sleep 7002'
is one page

write shop/build.sh 'echo two >index.html'
regrow deploy -C shop
is two page
regrow app rm shop --yes
patiently test ! -e $BUILD
