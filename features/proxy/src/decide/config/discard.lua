-- Reads the body of a refused request. A rule for the response then replaces the empty one from here.
local SECONDS_MAX = 30
local CHUNK_BYTES = 16384

local function discard_body(applet)
  local deadline = core.now().sec + SECONDS_MAX
  while applet:receive(CHUNK_BYTES) ~= "" and core.now().sec < deadline do
  end
end

core.register_service("discard", "http", function(applet)
  discard_body(applet)
  applet:set_status(204)
  applet:start_response()
end)
