#!/bin/bash
# In a VM with the packaged unit and cgroup v2, a node fetches a runtime, and a build has a control group with its own limits.
exec "$(dirname "$0")/../isolation/vm.sh" 1200 tests/builds/systemd_guest.sh "$CHANNEL" /etc/ssl/certs/ca-certificates.crt
