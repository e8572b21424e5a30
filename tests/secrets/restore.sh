#!/bin/bash
# `store restore` calls a snapshot verified only if the master key opens its secrets.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
unset REGROW_MASTER_KEY_FROM

regrow secret new-key master.key
regrow secret new-key other.key
agent 1 --master-key master.key
echo -n hunter2 | regrow secret set password
regrow store snapshot backup.db
stop TERM n1
rm -r n1

has 'is not in other.key.*nothing was restored' exits 1 regrow store restore backup.db --master-key other.key
has 'no such file' exits 1 regrow store restore backup.db --master-key missing.key
has 'Warning: the secrets cannot be opened.*leases, secrets locked' regrow store restore backup.db --data locked
has 'leases, verified' regrow store restore backup.db --master-key master.key
agent 1 --master-key master.key
has 'unchanged|already' regrow secret set password < <(echo -n hunter2)
