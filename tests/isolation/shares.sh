#!/bin/bash
# In a VM with cgroup v2, one app's memory leak, runaway forks and busy loop cost its neighbour no request.
exec "$(dirname "$0")/vm.sh" 1200 tests/isolation/shares_guest.sh
