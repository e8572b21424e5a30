#!/bin/bash
# All lines reach all servers, through refusals, lost responses, kills and an hour's outage; none twice where it has an id.
# With REGROW_FULL the hour is real (or OUTAGE seconds). Otherwise the agent's clock jumps.
# shellcheck source=tests/logs/lib.sh
. "$REPOSITORY/tests/logs/lib.sh"

cat >rsyslog.conf <<END
global(defaultNetstreamDriverCAFile="$PWD/server.pem" defaultNetstreamDriverCertFile="$PWD/server.pem"
       defaultNetstreamDriverKeyFile="$PWD/server.key")
module(load="imtcp")
input(type="imtcp" address="127.0.0.1" port="514" name="tcp")
input(type="imtcp" address="127.0.0.1" port="6514" name="tls" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
template(name="line" type="string" string="%inputname% %hostname% %app-name% %procid% %msgid% %msg%\n")
action(type="omfile" file="$PWD/syslog" template="line")
END
start_all() {
    start_servers
    start 1 rsyslog rsyslogd -n -f "$PWD/rsyslog.conf" -i NONE
}
numbers() { grep -o '^{"n":[0-9]*' | cut -d: -f2 | sort -n "$@"; }
all_have() { # LAST
    stored shop | jq -r .message | numbers | cmp - <(seq "$1") &&
        jq -r '.[1]' loki.jsonl | numbers | cmp - <(seq "$1") &&
        jq -r '.[1].message' victoria.jsonl | numbers -u | cmp - <(seq "$1") &&
        sed -n 's/^tcp n1 web web-0 stdout //p' syslog | numbers -u | cmp - <(seq "$1") &&
        sed -n 's/^tls n1 web web-0 stdout //p' syslog | numbers -u | cmp - <(seq "$1")
}
targets() { state ".targets | del(.wrong) | map($1)"; }

start_all
agent 1
echo correct-horse >password
echo expired-token >token
spec 'size: 1' <<END
logs:
  elastic: {protocol: elasticsearch, url: "http://127.0.0.1:9200/shop", user: ops, password: {file: password}}
  loki: {protocol: loki, url: "https://127.0.0.1:3100/loki/api/v1/push", ca: server.pem, token: {file: token}, tenant: shop}
  tcp: {protocol: syslog, url: "tcp://127.0.0.1:514"}
  tls: {protocol: syslog, url: "tls://127.0.0.1:6514", ca: server.pem, cert: server.pem, key: server.key}
  victoria: {protocol: victorialogs, url: "http://127.0.0.1:9428", only: [web], tenant: "12:34", headers: {X-Team: ops, X-Key: {file: password}}}
  wrong: {protocol: loki, url: "http://127.0.0.1:9428/wrong"}
END
soon has '401.*Bearer \*\*\*' state .targets.loki.error
echo battery-staple >token

echo "--- a field of another type, and a line of 300 kB, hold up no other"
{
    numbered 1 2000
    echo '{"status":"teapot"}'
    python3 -X utf8 -c 'print("\u20ac" * 100000)'
    yes same | head -n 3 || true
    numbered 2001 3000
} >>input
soon is '[true,true,true,true,true]' targets '.shipped > 3000 and .pending == 0'
soon all_have 3000
is '[0,1,0,0,1]' targets .refused
has '"status_text":"teapot"' stored shop
grep -q maxLineSizeBytes n1/logs/target.victoria/refused.jsonl
is 3 grep -c same loki.jsonl
is 200000 wc -l < <(grep -o € syslog)
soon has '^\[0,"400' state '.targets.wrong | [.refused, .error]'

echo "--- the outage"
kill_servers
stop KILL rsyslog
numbered 3001 6000 >>input
soon is '[true,true,true,true,true]' targets '.error != null and .pending == 3000'
has 'regrow_log_target_up.target="loki". 0' curl -s 127.0.0.1:8500/metrics
curl -s 127.0.0.1:8500/metrics | promtool check metrics
stop KILL n1
# As after a power cut: everything is sent again.
head -c 100 /dev/zero >n1/logs/target.elastic/cursor.json
if [ -n "${REGROW_FULL:-}" ]; then
    agent 1
    for part in {60..69}; do
        numbered "${part}01" "$((part + 1))00" >>input
        sleep $((${OUTAGE:-3600} / 10))
    done
else
    numbered 6001 7000 >>input
    start 1 n1 faketime -m --exclude-monotonic -f +1h regrow agent --node n1
fi
start_all
soon is '[true,true,true,true,true]' targets '.shipped > 7000 and .pending == 0'
soon all_have 7000

echo "--- the last lines of an agent that stops for good"
numbered 7001 7001 >>input
soon grep -q ':7001,' n1/instances/web-0/logs/output
regrow down --cluster shop
soon all_have 7001
is '' exits 1 grep -rlE 'correct-horse|expired-token|battery-staple' n1 n1.log
