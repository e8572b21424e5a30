-- Holds a request until its backend has a server, or until a newer worker can take it.
-- `be_conn_free` is -1 exactly when a server without a connection limit is up, and only the waiting room has a limit.
local PAUSE_MS = 50

core.register_action("wait", { "http-req", "tcp-req" }, function(txn, backend, limit_ms)
  for _ = 1, tonumber(limit_ms) // PAUSE_MS do
    if txn.f:be_conn_free(backend) < 0 or txn.sf:stopping() == "1" then
      return
    end
    core.msleep(PAUSE_MS)
  end
end, 2)
