#!/bin/bash
# Mixed lines all reach one index, once, in order and with their fields, while it has the settings of a bulk load.
# With REGROW_FULL they are a million, and the server is a real OpenSearch.
# shellcheck source=tests/logs/lib.sh
. "$REPOSITORY/tests/logs/lib.sh"

lines=2000
[ -z "${REGROW_FULL:-}" ] || lines=1000000
ship() { # BULK_SETTINGS
    spec 'logs: {keep: 40}' <<END
logs:
  elastic: {protocol: elasticsearch, url: "http://127.0.0.1:9200/shop", user: ops, password: {file: password}, bulk_settings: $1}
END
}
start_servers
agent 1
echo correct-horse >password
ship true
soon is '["30s","0","async"]' settings shop
python3 "$(dirname "$0")/mixed.py" $lines >all
cat all >>input
while shipped=$(state .targets.elastic.shipped) && [ "$shipped" -le $lines ]; do
    soon is true state ".targets.elastic.shipped > $shipped"
done
is '[0,0,0]' state '.targets.elastic | [.refused, .dropped, .pending]'
stop KILL n1
agent 1
ship false
soon is '[null,"1",null]' settings shop

query='{"size": 10000, "sort": ["@timestamp", "sequence"], "_source": ["message", "stream", "fields.level*"]}'
while elastic shop/_search -d "$query" >page && last=$(jq -ce '.hits.hits[-1].sort' page); do
    jq -c '.hits.hits[]._source | select(.stream == "stdout")' page >>documents
    query=$(jq ".search_after = $last" <<<"$query")
done
jq -r .message documents | cmp - all
is $((lines / 2)) grep -c '"level_text"' documents
is $((lines / 20)) grep -c 'Exception.*\(tat shop.*\)\{4\}' documents

[ -n "${REGROW_FULL:-}" ] || exit 0
echo "--- a data stream that does not exist yet"
elastic _index_template/runs -X PUT -d '{"index_patterns": ["runs"], "data_stream": {}}'
spec 'logs: {keep: 40}' <<END
logs:
  runs: {protocol: elasticsearch, url: "http://127.0.0.1:9200/runs", only: [report], bulk_settings: true}
END
soon is '["30s","0","async"]' settings runs
regrow job run report
soon has '"fields":\{"rows":7' stored runs
