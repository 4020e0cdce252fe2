// What HAProxy's configuration can't express, in Lua. The script is the same for all clusters.
// An ordinary request that succeeds runs none of it, even with a password.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/haproxy.hpp"

namespace skep::https {

const std::string_view kHaproxyScript = R"lua(local NAMES = "/run/secrets/names.map"
local OLD_WORKERS_MAX, BUSY_OLD_WORKERS_MAX = 16, 40
local FAILURES_MIN, FAILURE_MEMORY_S = 3, 600
local CLIENTS_MAX, CLIENT_MEMORY_S = 3, 15
local STARTED_AT = os.time()

local function read_file(path)
  local file <close> = io.open(path)
  return file and file:read("a") or ""
end

---- A process with outdated rules must not serve a site that is protected by now.

local function read_names()
  local digests = {}
  for name, digest in read_file(NAMES):gmatch("\n(%S+) (%S+)") do digests[name] = digest end
  return digests
end

local own_digests = read_names()

-- The names of this process for which the files on the disk have other protection.
local function outdated_names()
  local outdated, digests = {}, read_names()
  for name, own in pairs(own_digests) do
    if digests[name] ~= own and digests[name] ~= "open" then outdated[name] = digests[name] end
  end
  -- A new name may have been one that a wildcard of this process stands for.
  for name, digest in pairs(digests) do
    local wildcard = name:gsub("^[^.]+", "*")
    if not own_digests[name] and own_digests[wildcard] and digest ~= "open" then outdated[wildcard] = digest end
  end
  return outdated
end

-- After a reload, the old process gets one more request on each connection. If its rules are
-- outdated, it redirects the client to the same URL, which then takes a new connection.
core.register_action("check_access", {"http-req"}, function(txn)
  if outdated_names()[txn:get_var("txn.name")] then txn:set_var("txn.outdated", true) end
end)

-- A client repeats a request whose connection ends without an answer, and HAProxy can't give it one.
local function has_unsafe_request()
  for _, backend in pairs(core.backends) do
    for name, server in pairs(backend.servers) do
      if not name:find("^kept") and (server:get_stats().scur or 0) > 0 then return true end
    end
  end
end

-- An old process lasts as long as its connections. Only the newest ones may stay.
local function leave_if_too_old()
  local younger = read_file("/proc/1/task/1/children"):match("%f[%d]" .. read_file("/proc/self/stat"):match("%d+") .. " (.*)")
  local count = select(2, (younger or ""):gsub("%d+", ""))
  if count <= OLD_WORKERS_MAX or count <= BUSY_OLD_WORKERS_MAX and has_unsafe_request() then return end
  core.Warning("closing the connections of the oldest process, because too many are left from reloads")
  os.exit(0)
end

-- If HAProxy has rejected new files, this process stays the newest, and closes the outdated names.
core.register_task(function()
  local seen, closed = {}, {}
  while true do
    core.sleep(1)
    leave_if_too_old()
    local outdated = outdated_names()
    for name, own in pairs(own_digests) do
      local closes = outdated[name] and seen[name]  -- a reload usually takes less than a second
      if closes ~= closed[name] then core.set_map(NAMES, name, closes and "closed" or own) end
      closed[name] = closes
    end
    seen = outdated
  end
end)

---- The loosest way in which a program might read a path

-- Characters that a change of case or a normalization of Unicode turns into ASCII.
local LOOKALIKES = {[0x130] = "i", [0x131] = "i", [0x17f] = "s", [0x2024] = ".", [0x2025] = "..", [0x212a] = "k"}

local function as_ascii(character)
  local code = utf8.codepoint(character)
  return LOOKALIKES[code] or code > 0xff00 and code < 0xff5f and string.char(code - 0xfee0) or nil
end

-- As a decoder that drops what isn't UTF-8, such as Latin-1. Returns nil for what a lax one takes for ASCII.
local function without_invalid_bytes(path)
  if utf8.len(path) then return path end
  if path:find("[\xc0\xc1]") or path:find("[\xe0\xf0\xf8\xfc][\x80-\x87]") then return nil end
  local parts, from = {}, 1
  repeat
    local valid, bad = utf8.len(path, from)
    parts[#parts + 1] = path:sub(from, valid and -1 or bad - 1)
    from = valid or bad + 1
  until valid
  return table.concat(parts)
end

-- Returns nil if the path could lead anywhere, as one with ".." does.
local function loose_path(raw)
  local path, rounds = raw, 0
  repeat
    local before = path
    path = path:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end)
    if path == before then path = without_invalid_bytes(path) end
    if not path then return nil end
    if utf8.len(path) then path = path:gsub("[\xc2-\xf4][\x80-\xbf]*", as_ascii) end
    rounds = rounds + 1
  until path == before or rounds == 4
  if rounds == 4 or path:find("%z") or path:find("%%[uU]%x%x%x%x") then return nil end
  path = path:gsub("%c", ""):gsub("\\", "/"):lower()
  -- A URL parser takes "//name/path" for a host and a path.
  if path:find("^//") then return nil end
  -- Programs disagree on where a parameter ends if a slash was encoded.
  if path:find("[;?#]") and select(2, path:gsub("/", "")) ~= select(2, raw:gsub("/", "")) then return nil end
  local segments = {}
  for segment in path:gmatch("[^/]+") do
    segment = segment:match("^ *([^;?#:]*)")
    if segment:find("^%. *%.") and not segment:find("[^. ]") then return nil end
    local last = #segment
    while segment:find("^[. ]", last) and last > 0 do last = last - 1 end
    if last > 0 then segments[#segments + 1] = "/" .. segment:sub(1, last) end
  end
  return table.concat(segments)
end

-- The request's key in routes.map. A very long path would block this thread for milliseconds.
core.register_fetches("loose_site", function(txn)
  local raw = txn.sf:path()
  local path = #raw <= 8192 and loose_path(raw)
  return path and "~" .. txn:get_var("txn.name") .. path .. "/" or ""
end)

---- Login services

local LOGIN_HEADERS_MAX = 200  -- HAProxy's client overruns an array beyond tune.http.maxhdr, with its own
local login_failures = {}  -- by backend
local NOT_PASSED_ON = {connection = true, ["content-length"] = true, expect = true, host = true,
                       te = true, ["transfer-encoding"] = true, upgrade = true}

-- HAProxy numbers a header's values from 0, but expects them from 1.
local function values_of(header)
  return header and table.move(header, 0, #header, 1, {}) or {}
end

-- The frontend has removed the client's own headers of these names.
local function is_identity(name)
  return name:find("^x%-auth%-request%-") or name:find("^x%-authentik%-") or name == "x-forwarded-user" or
         name == "remote-user" or name == "remote-groups" or name == "remote-name" or name == "remote-email"
end

-- Sends the request's headers to the login service. Any answer but 2xx goes to the client instead.
core.register_action("ask_login_service", {"http-req"}, function(txn, url)
  local headers = {["x-forwarded-method"] = {txn.sf:method()}, ["x-forwarded-uri"] = {txn.sf:pathq()}}
  local count = 0
  for name, values in pairs(txn.http:req_get_headers()) do
    if not NOT_PASSED_ON[name] then headers[name] = values_of(values) end
    count = count + #values + 1
  end
  if count > LOGIN_HEADERS_MAX then return txn:done{status = 431} end
  local answer = core.httpclient():get{url = url, headers = headers, timeout = 10000}
  local status = answer and answer.status or 0
  if status < 200 or status >= 500 then
    login_failures[txn.sf:be_name()] = (login_failures[txn.sf:be_name()] or 0) + 1
    return
  end
  if status >= 300 then
    local reply = txn:reply{status = status, body = answer.body}
    for name, values in pairs(answer.headers or {}) do
      for _, value in ipairs(NOT_PASSED_ON[name] and {} or values_of(values)) do reply:add_header(name, value) end
    end
    return txn:done(reply)
  end
  for name, values in pairs(answer.headers or {}) do
    if is_identity(name) then txn.http:req_set_header(name, table.concat(values_of(values), ",")) end
    if name == "set-cookie" then txn:set_var("txn.cookies", table.concat(values_of(values), "\n")) end
  end
  txn:set_var("txn.admitted", true)
end, 1)

core.register_action("add_login_cookies", {"http-res"}, function(txn)
  for cookie in txn:get_var("txn.cookies"):gmatch("[^\n]+") do txn.http:res_add_header("set-cookie", cookie) end
end)

---- What the sites have answered, for the leader

local histories, failed_clients = {}, {}  -- by backend

-- Keeps the last few clients, with the time of their last failure.
core.register_action("note_failure", {"http-after-res"}, function(txn)
  local name, client = txn.sf:be_name(), txn:get_var("txn.failed_client")
  if not name or not client then return end
  local clients = failed_clients[name] or {}
  failed_clients[name] = clients
  for index, known in ipairs(clients) do
    if known.client == client then table.remove(clients, index) end
  end
  table.insert(clients, 1, {client = client, time = core.now().sec})
  clients[CLIENTS_MAX + 1] = nil
end)

-- Compares the counters with those of the last call.
local function keeps_failing(name, backend, stats)
  local answers = 0
  local failures = (stats.econ or 0) + (stats.eresp or 0) + (login_failures[name] or 0)
  if failures == 0 then return false end
  for server_name, server in pairs(backend.servers) do
    local own = server_name == "newest" and {} or server:get_stats()
    for class = 1, 5 do answers = answers + (own["hrsp_" .. class .. "xx"] or 0) end
  end
  local history = histories[name] or {answers = 0}
  histories[name] = history
  if failures ~= history.failures then history.failures, history.failed_at = failures, core.now().sec end
  if answers ~= history.answers then history.answers, history.forgiven = answers, failures end
  return failures - (history.forgiven or 0) >= FAILURES_MIN and core.now().sec - history.failed_at < FAILURE_MEMORY_S
end

-- A line that names this process, and one for each backend: "site SERVICE REQUESTS FAILURES REFUSES CLIENT...".
core.register_service("report_traffic", "http", function(applet)
  local lines = {"process " .. core.get_info().Pid .. " " .. STARTED_AT}
  for name, backend in pairs(core.backends) do
    local service = name:match("^(.+):")
    local stats, requests = service and backend:get_stats() or {}, 0
    for class = 1, 5 do requests = requests + (stats["hrsp_" .. class .. "xx"] or 0) end
    if requests > 0 or (stats.econ or 0) > 0 then
      local words = {"site", service, requests, stats.hrsp_5xx or 0, tostring(keeps_failing(name, backend, stats))}
      for _, one in ipairs(failed_clients[name] or {}) do
        if core.now().sec - one.time <= CLIENT_MEMORY_S then words[#words + 1] = one.client end
      end
      lines[#lines + 1] = table.concat(words, " ")
    end
  end
  local text = table.concat(lines, "\n") .. "\n"
  applet:set_status(200)
  applet:add_header("content-length", #text)
  applet:start_response()
  applet:send(text)
end)
)lua";

}  // namespace skep::https
