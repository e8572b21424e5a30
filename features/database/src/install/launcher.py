"""Starts Patroni, with one change: a replica has no vote while it still replays the log on its own disk.

After a restart, PostgreSQL reports only how far it has replayed. Patroni would count that as a vote for a replica that lacks the
commits in the rest of that log. It counts no vote of a member with the position 0.
"""

from typing import Any

from patroni.__main__ import main
from patroni.api import RestApiHandler

# PostgreSQL asks a primary for more, or waits for one, only at the end of its own log.
HAS_REPLAYED_OWN_LOG = """select pg_last_wal_receive_lsn() is not null or exists (
    select from pg_stat_activity where backend_type = 'startup' and wait_event = 'RecoveryRetrieveRetryInterval'
)"""
original_status = RestApiHandler.get_postgresql_status


def has_replayed_own_log(handler: RestApiHandler) -> bool:
    try:
        return bool(handler.query(HAS_REPLAYED_OWN_LOG)[0][0])
    except Exception:
        # The original status says why the server does not respond.
        return False


def status(handler: RestApiHandler, retry: bool = False) -> dict[str, Any]:
    # This is asked first, so that the positions are from after it.
    may_vote = has_replayed_own_log(handler)
    result: dict[str, Any] = original_status(handler, retry)
    if not may_vote and "received_location" in result.get("xlog", {}):
        result["xlog"].update(received_location=0, replayed_location=0)
    return result


RestApiHandler.get_postgresql_status = status
if __name__ == "__main__":
    main()
