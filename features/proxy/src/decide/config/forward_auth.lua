-- Asks the service of another route whether to admit a request. Only a status of 2xx sets `txn.is_authorized`.
local AUTH_TIMEOUT_SECONDS = 10
local AUTH_BODY_BYTES_MAX = 262144
local NOT_FORWARDED = {
  ["connection"] = true, ["content-length"] = true, ["expect"] = true, ["keep-alive"] = true, ["te"] = true,
  ["transfer-encoding"] = true, ["upgrade"] = true, ["x-forwarded-host"] = true, ["regrow-server"] = true,
}
local AUTH_UNAVAILABLE = { status = 503, headers = { { "content-type", "text/plain" } }, body = "The login is not available.\n" }

-- Names a backend to the frontend `once`. Source: the PROXY protocol, version 2, section 2.2.
local function proxy_header(backend)
  local addresses = string.rep("\0", 12)
  local unique_id = string.pack(">Bs2", 0x05, backend)
  return "\r\n\r\n\0\r\nQUIT\n\x21\x11" .. string.pack(">s2", addresses .. unique_id)
end

local function each_header(text, visit)
  for name, value in text:gmatch("([^:\r\n]+): *([^\r\n]*)") do
    if not NOT_FORWARDED[name:lower()] then
      visit(name:lower(), value)
    end
  end
end

-- HTTP/1.0, so that the response has no chunks.
local function auth_request(txn, path)
  local lines = {
    "GET " .. path .. " HTTP/1.0",
    "x-forwarded-method: " .. txn.sf:method(),
    "x-forwarded-host: " .. txn.sf:req_hdr("host"),
    "x-forwarded-uri: " .. txn.sf:pathq(),
  }
  each_header(txn.sf:req_hdrs(), function(name, value)
    lines[#lines + 1] = name .. ": " .. value
  end)
  return table.concat(lines, "\r\n") .. "\r\n\r\n"
end

-- Returns nil unless a whole head arrives.
local function auth_response(socket, request)
  local status_line = socket:connect("unix@run/once") and socket:send(request) and socket:receive("*l")
  local status = status_line and tonumber(status_line:match("^HTTP/%S+ (%d%d%d)"))
  local headers = {}
  local line = status and socket:receive("*l")
  while line and line ~= "" do
    each_header(line, function(name, value)
      headers[#headers + 1] = { name, value }
    end)
    line = socket:receive("*l")
  end
  return line and { status = status, headers = headers }
end

-- `copied`: the names of headers, each between two commas.
core.register_action("forward_auth", { "http-req" }, function(txn, backend, path, copied)
  local socket = core.tcp()
  socket:settimeout(AUTH_TIMEOUT_SECONDS)
  local response = auth_response(socket, proxy_header(backend) .. auth_request(txn, path))
  if response and response.status // 100 == 2 then
    for _, header in ipairs(response.headers) do
      if copied:find("," .. header[1] .. ",", 1, true) then
        txn.http:req_add_header(header[1], header[2])
      end
    end
    txn:set_var("txn.is_authorized", 1)
  elseif response and response.status >= 300 then
    response.body = socket:receive(AUTH_BODY_BYTES_MAX) or ""
    txn:set_priv(response)
  end
  socket:close()
end, 3)

core.register_service("auth_refusal", "http", function(applet)
  local response = applet:get_priv() or AUTH_UNAVAILABLE
  local is_grpc = applet.headers["content-type"] and applet.headers["content-type"][0]:find("^application/grpc")
  if major_version() < 3 and not is_grpc then
    discard_body(applet)
  end
  applet:set_status(response.status)
  for _, header in ipairs(response.headers) do
    applet:add_header(header[1], header[2])
  end
  applet:add_header("content-length", tostring(#response.body))
  applet:start_response()
  applet:send(response.body)
end)
