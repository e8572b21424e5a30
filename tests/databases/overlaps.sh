#!/bin/bash
# FAILURES times, three failures come within seconds: a replica's stream stalls, the other replica restarts, and the primary loses power.
# No acknowledged commit is lost, and nobody intervenes. The first order is the one in which Patroni 4.1.6 loses commits.
# shellcheck disable=SC2119
export PAUSE=0.2
# shellcheck source=tests/databases/writers.sh
. "$REPOSITORY/tests/databases/writers.sh"
ORDERS=('stall restart power' 'stall power restart' 'restart stall power' 'restart power stall' 'power stall restart' 'power restart stall')
# The primary would drop a stalled replica by itself after that.
VOTERS_CHANGE_WITHIN=7

stall() { on "$stalled" iptables -t raw -I PREROUTING -p tcp --sport 15432 -j DROP; }
restart() { inside "$restarted" "pkill -KILL -f '^(/runtime/p|postgres: )'"; }
power() { cut_power "$primary"; }

await_one_voter() {
    local end=$((SECONDS + VOTERS_CHANGE_WITHIN)) voters
    while ((SECONDS < end)); do
        voters=$(on "$primary" psql "$URL" -AtXc 'show synchronous_standby_names')
        [[ $voters = *,* ]] || break
        sleep 0.05
    done
    echo "the voters are $voters"
}

pause_before() { # FAILURE
    if [ "$order" = "${ORDERS[0]}" ] && [ "$1" = power ]; then await_one_voter; else sleep "$((RANDOM % 2)).$((RANDOM % 10))"; fi
}

for ((number = 0; number < FAILURES; number++)); do
    soon has 'ANY 1 \(.*,.*\)' sql 'show synchronous_standby_names'
    order=${ORDERS[number == 0 ? 0 : RANDOM % ${#ORDERS[@]}]}
    primary=$(soon primary_host && primary_host)
    stalled=$((2 + (primary - 1 + RANDOM % 2) % 3))
    restarted=$((2 + 3 + 4 - primary - stalled))
    echo "--- $((number + 1)): $order; n$stalled stalls, n$restarted restarts, and the primary is on n$primary"
    for failure in $order; do
        pause_before "$failure"
        $failure
    done
    plug "$stalled"
    writes_again
    switch_on "$primary"
    recovers
    judge
done
lacks 'lacks commits' all_events
