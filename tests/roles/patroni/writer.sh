#!/bin/sh
# Prints each acknowledged row with its time. It keeps its connection for as long as that is open, and has no timeout.
insert="insert into orders default values returning 'row', id, extract(epoch from now());"
while sleep 0.1; do
    while echo "$insert"; do sleep 0.1; done | psql -qAtF ' ' "$DATABASE_URL"
done
