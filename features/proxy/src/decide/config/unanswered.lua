-- Responds to a request that may change something, if its server has not.
-- On a reused connection, HAProxy would instead ask the client to send it again. Source: `abort_keep_alive` in its http_ana.c.
local BAD_GATEWAY = "<html><body><h1>502 Bad Gateway</h1>\nThe server returned an invalid or incomplete response.\n</body></html>\n"
local TIMEOUT = "<html><body><h1>504 Gateway Time-out</h1>\nThe server did not respond in time.\n</body></html>\n"

-- By `BACKEND SERVER`: the failures that HAProxy does not count for the server, because they end here.
local counts = {}

local function major_version()
  return tonumber(core.get_info().Version:match("^%d+"))
end

-- `page`: the route's own in base64, or `-`.
core.register_action("unanswered", { "tcp-res" }, function(txn, content_type, page)
  local client_has_left = not txn.req:may_recv() and not txn.req:is_full() and txn.req:output() == 0
  if client_has_left then
    return
  end
  local waited_ms = txn.f:date(0, "ms") - txn:get_var("txn.regrow_sent_ms")
  local is_timeout = waited_ms >= txn.f:cur_server_timeout()
  -- From 3.0 on, HAProxy has counted a closed connection already.
  if is_timeout or major_version() < 3 then
    local server = txn.f:be_name() .. " " .. txn.f:srv_name()
    counts[server] = (counts[server] or 0) + 1
  end
  local default_page = is_timeout and TIMEOUT or BAD_GATEWAY
  txn:done({
    status = is_timeout and 504 or 502,
    headers = { ["content-type"] = { content_type }, ["cache-control"] = { "no-store" } },
    body = page == "-" and default_page or txn.sc:b64dec(page),
  })
end, 2)

core.register_cli({ "show", "unanswered" }, "the requests that each server has not responded to", function(applet)
  local lines = {}
  for server, count in pairs(counts) do
    lines[#lines + 1] = "unanswered " .. server .. " " .. count .. "\n"
  end
  applet:send(table.concat(lines))
end)
