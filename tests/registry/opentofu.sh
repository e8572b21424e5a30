#!/bin/bash
# OpenTofu keeps a state of 2 MB in Consul's API, in several keys, and its lock keeps a second run out.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

agent 1
export TF_CLI_ARGS=-no-color HOME=$PWD
head -c 1500000 /dev/urandom | base64 -w 0 >large
cat >main.tf <<'END'
terraform {
  backend "consul" { path = "state/shop" }
}
resource "terraform_data" "slow" {
  provisioner "local-exec" { command = "touch began; until test -e go; do sleep 0.1; done" }
}
output "large" {
  value     = file("large")
  sensitive = true
}
END
tofu init
start 1 apply tofu apply -auto-approve
soon test -e began
has 'Error acquiring the state lock' exits 1 tofu plan
touch go
wait "$(<apply.pid)"

stop KILL n1
agent 1
tofu output -raw large | cmp - large
has 'No changes' tofu plan
tofu destroy -auto-approve
is '["state/shop"]' get kv/state?keys
