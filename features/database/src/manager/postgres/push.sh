#!/bin/sh
# Sends one file of the write-ahead log to the archive. Usage: push.sh FILE PGBACKREST [OPTION…]
#
# After a failover, two members can have different versions of a file of the old timeline: each has its own bytes behind the point
# at which the new timeline begins. A restore follows the new timeline from there, so either version will do. pgBackRest refuses
# the second one for ever, and PostgreSQL would then archive nothing after it.
set -u
# pgBackRest's ArchiveDuplicateError.
OTHER_CHECKSUM=45
file=$1
shift

# Each timeline after the first has a history file. Its number is the first eight hexadecimal digits of each name.
timeline_of() { printf '0x%.8s' "${1##*/}"; }
has_timeline_ended() {
    for history in "${file%/*}"/*.history; do
        [ -e "$history" ] && [ $(($(timeline_of "$history"))) -gt $(($(timeline_of "$file"))) ] && return 0
    done
    return 1
}

"$@" archive-push "$file"
status=$?
if [ $status = $OTHER_CHECKSUM ] && has_timeline_ended; then
    echo "regrow: the timeline of ${file##*/} has ended, so the archive keeps the version that it has" >&2
    exit 0
fi
exit $status
