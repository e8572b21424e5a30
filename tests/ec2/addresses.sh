#!/bin/bash
# Callers race for the addresses of a plain pool and of one with elastic IPs. No address gets two holders, and only that of a
# terminated instance is handed out again.
# shellcheck source=tests/ec2/lib.sh
. "$REPOSITORY/tests/ec2/lib.sh"

mapfile -t instances < <(aws ec2 RunInstances "ImageId=$image" MinCount=7 MaxCount=7 | values instanceId)
mapfile -t addresses < <(for _ in 1 2 3 4; do aws ec2 AllocateAddress Domain=vpc | values publicIp; done)
aws ec2 AssociateAddress "PublicIp=${addresses[0]}" "InstanceId=${instances[6]}" >/dev/null
cat >regrow.yaml <<END
cluster: shop
pools:
  office: {addresses: [$(seq -s, -f 10.9.0.%g 10)]}
  web-prod: {elastic: us-east-1, addresses: [$(IFS=,; echo "${addresses[*]}")]}
END
regrow ec2 policy >policy.json
member 1
member 2
regrow apply
soon has unusable regrow pool ls --data n2

echo "--- a plain pool, through two agents"
claims=()
for number in $(seq 16); do
    # A claim that loses the race too often is refused, and can be repeated.
    (until regrow pool claim office "printer-$number" --data "n$((number % 2 + 1))" >"claim-$number" 2>"why-$number" ||
        grep -q 'no free address' "why-$number"; do :; done) &
    claims+=($!)
done
wait "${claims[@]}"
is "$(seq -f 10.9.0.%g 10 | sort)" sort claim-*
winner=$(find . -name 'claim-*' -size +0 | head -1)
soon has "printer-${winner#./claim-} " regrow pool ls
is "$(<"$winner")" regrow pool claim office "printer-${winner#./claim-}"
has 'pool/office .*none of its 10 addresses is free' regrow events
regrow pool release office "printer-${winner#./claim-}"
is "$(<"$winner")" regrow pool claim office scanner

echo "--- set_eip"
set_eip() { curl -sf --unix-socket n1/regrow.sock localhost/ansible/set_eip/ -d "instance_id=$1" -d role=web -d env=prod; }
result() { curl -sf --unix-socket n1/regrow.sock "localhost/ansible/results/$1"; }
holders() { aws ec2 DescribeAddresses | values instanceId | sort; }
claims=()
for instance in "${instances[@]:0:5}"; do
    set_eip "$instance" >"$instance.run" || true &
    claims+=($!)
done
wait "${claims[@]}"
mapfile -t winners < <(find . -name '*.run' -size +0 -printf '%f\n' | cut -d. -f1)
is 3 echo ${#winners[@]}
for instance in "${winners[@]}"; do soon has "\"$instance\":\{\"ok\":1" result "$(<"$instance.run")"; done
is "$(printf '%s\n' "${winners[@]}" "${instances[6]}" | sort)" holders
has 'holder of an elastic IP is the id of an instance' exits 3 regrow pool claim web-prod "printer"

echo "--- a stopped instance keeps its address, a terminated one loses it"
aws ec2 StopInstances "InstanceId.1=${winners[0]}" >/dev/null
aws ec2 TerminateInstances "InstanceId.1=${winners[1]}" >/dev/null
eventually regrow pool claim web-prod "${instances[5]}"
has "held +${winners[0]}" regrow pool ls
regrow pool release web-prod "${winners[2]}"
is "$(printf '%s\n' "${winners[0]}" "${instances[5]}" "${instances[6]}" | sort)" holders
regrow pool ls
test ! -e violations.log
