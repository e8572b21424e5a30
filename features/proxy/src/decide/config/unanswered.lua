-- Responds to a request that may change something, if its server has not.
-- On a reused connection, HAProxy would instead ask the client to send it again. Source: `abort_keep_alive` in its http_ana.c.
local BAD_GATEWAY = "<html><body><h1>502 Bad Gateway</h1>\nThe server returned an invalid or incomplete response.\n</body></html>\n"
local TIMEOUT = "<html><body><h1>504 Gateway Time-out</h1>\nThe server did not respond in time.\n</body></html>\n"

-- By `BACKEND SERVER`: the failures that HAProxy does not count for the server, because they end here.
local counts = {}

local function counts_closed_connections_itself()
  return tonumber(core.get_info().Version:match("^%d+")) >= 3
end

core.register_action("unanswered", { "tcp-res" }, function(txn)
  local client_has_left = not txn.req:may_recv() and not txn.req:is_full() and txn.req:output() == 0
  if client_has_left then
    return
  end
  local waited_ms = txn.f:date(0, "ms") - txn:get_var("txn.regrow_sent_ms")
  local is_timeout = waited_ms >= txn.f:cur_server_timeout()
  if is_timeout or not counts_closed_connections_itself() then
    local server = txn.f:be_name() .. " " .. txn.f:srv_name()
    counts[server] = (counts[server] or 0) + 1
  end
  txn:done({
    status = is_timeout and 504 or 502,
    headers = { ["content-type"] = { "text/html" }, ["cache-control"] = { "no-cache" } },
    body = is_timeout and TIMEOUT or BAD_GATEWAY,
  })
end)

core.register_cli({ "show", "unanswered" }, "the requests that each server has not responded to", function(applet)
  local lines = {}
  for server, count in pairs(counts) do
    lines[#lines + 1] = "unanswered " .. server .. " " .. count .. "\n"
  end
  applet:send(table.concat(lines))
end)
