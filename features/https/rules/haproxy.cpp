// HAProxy's configuration, as templates. Everything that is filled in was validated before it was
// stored, and has no line break. Only a header's value may have a space or a quote.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/haproxy.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/base/text.hpp"

namespace skep::https {
namespace {

constexpr std::string_view kGlobal = R"cfg(global
  fd-hard-limit 100000
  # A request's headers may have 64 KiB. The rest is room for those that the proxy adds.
  tune.bufsize 81920
  tune.maxrewrite 12288
  tune.http.maxhdr 256
  # One read from an HTTP/2 client can fill a hundred buffers. So few connections are read at a time,
  # and their requests are handled before the next ones.
  tune.maxpollevents 16
  tune.runqueue-depth 10000
  tune.stick-counters 4
  localpeer proxy
  httpclient.resolvers.disabled on
  httpclient.retries 1
  httpclient.ssl.verify none
  httpclient.timeout.connect 2s
  lua-load /run/secrets/proxy.lua

defaults
  mode http
  option abortonclose
  option tcpka
  timeout http-request 30s
  timeout http-keep-alive 2m
  timeout client 1h
  timeout server 1h
  timeout client-fin 30s
  timeout server-fin 30s
  timeout tunnel 24d
  timeout tarpit 3s
  # While a site has no task, as in a stop-first update, a request is tried once a second.
  timeout connect 2s
  retries 15
  # The third retry goes to the newest process, because a reload may have changed the site's port.
  option redispatch 3
  http-reuse always
  # Idle connections of past periods are closed soon, and don't keep new ones out of the pool.
  default-server pool-purge-delay 1s pool-low-conn 10000

# At a reload, the old process passes its tables to the new one.
peers reloads
  peer proxy 127.0.0.1:8082

# Each client's open requests. One that waits for a slow site has a buffer.
backend clients
  stick-table type ipv6 size 100k expire 1s store conn_cur

# Digests of a password, its file and its client, so that a password is hashed only once.
backend known_passwords
  stick-table type binary len 32 size 20k expire 1h peers reloads
backend refused_passwords
  stick-table type binary len 32 size 20k expire 1m
backend wrong_passwords
  stick-table type ipv6 size 20k expire 1m peers reloads store conn_cur,gpc0,gpc0_rate(30s)
backend hashed_passwords
  stick-table type string len 32 size 1k expire 1m store gpc0,gpc0_rate(30s)

backend unknown
  # A browser may use one connection for all names of a certificate. 421 makes it open another.
  http-request deny deny_status 421 if {has_fallback} !{ var(txn.name),map_str(/run/secrets/names.map) -m found }
  http-request deny deny_status 404

# Takes over a request that an older process has checked, but can't deliver.
frontend newest
  bind abns@newest accept-proxy
.if version_atleast(3.0)
  # As a condition, this fetch would loop for ever.
  http-request set-var(txn.before) fc_pp_tlv(0xE0)
  http-request deny deny_status 502 if { var(txn.before) -m str guarded1 }
.endif
  {choose_pool}
  # Each further hand-over adds a mark.
  unique-id-format %[fc_pp_unique_id]+
  use_backend %[fc_pp_unique_id,field(1,+)]
)cfg";

// If a connection that HAProxy has reused is closed without an answer, it tells the client to repeat the
// request. The site may have carried it out, so only a safe method (RFC 9110, 9.2.1) gets such a connection
// without kGuardRequest.
constexpr std::string_view kChoosePool = R"cfg(http-request set-var(txn.pool) str(once)
  http-request set-var(txn.pool) str(kept) if { method GET HEAD OPTIONS })cfg";

// Published ports arrive on eth0. The proxy accepts no connection from the sites' networks.
constexpr std::string_view kPublicPorts = R"cfg(  bind :{port} name public interface eth0 {options}
  bind :{relayed_port} name relayed interface eth0 accept-proxy {options}
)cfg";
constexpr std::string_view kCheckPeers = R"cfg(  acl trusted src -f /run/secrets/trusted.list
  # HAProxy takes an address of 6to4 for the IPv4 address in it.
  acl is_6to4 src 2002::/16
  tcp-request connection expect-proxy layer4 if {proxy_protocol} trusted !is_6to4 { so_name public }
  tcp-request session reject if { so_name relayed } !{ fc_pp_unique_id -m str {relay_key} }
)cfg";
constexpr std::string_view kTlsOptions =
    "ssl strict-sni crt-list /run/secrets/certificates.list alpn h2,http/1.1";

constexpr std::string_view kRequests =
    R"cfg(  # A global log would also get each call of a login service.
  log stdout len 4096 format raw local0
  # A query may have a token, so only the path is logged.
  log-format '%ci [%tr] %[var(txn.host)] "%HM %HPO %HV" %ST %B %Ta %b/%s %tsc'
  option dontlognull
  # After a reload, the old process closes a connection only with a response that announces it.
  option idle-close-on-response
  unique-id-format %[var(txn.backend)]
  http-request set-var(txn.host) req.fhdr(host),field(1,:),lower
  acl plain_host req.fhdr(host) -m reg '^[-._a-zA-Z0-9]+(:[0-9]{1,5})?$'
  acl plain_target url -m reg '^(/|https?://[^/?#]+(/|$)|\*$)'
  http-request deny deny_status 400 unless plain_host plain_target
  acl is_report path {report_path}
  http-request set-log-level silent if is_report
  http-request use-service lua.report_traffic if is_report
  http-after-response set-var(txn.failed_client) src,ipmask(32,64) if { status ge 500 }
  http-after-response lua.note_failure if { status ge 500 }

  http-request set-var(txn.name) var(txn.host)
  acl is_named var(txn.name),map_str(/run/secrets/names.map) -m found
  http-request set-var(txn.name) 'var(txn.host),regsub(^[^.]+,*)' unless is_named
  http-request allow if {has_clear_fallback} !{ ssl_fc } !is_named

  acl challenge path_reg '^/\.well-known/acme-challenge/[-_a-zA-Z0-9]+$'
  http-request return status 200 content-type text/plain lf-string "%[path,field(-1,/)].{thumbprint}" if challenge

  http-request set-var(txn.secure) ssl_fc
  http-request set-var(txn.forwarded) bool(1) if {forwarded_for} trusted !is_6to4
  acl is_forwarded var(txn.forwarded) -m found
  http-request set-var(txn.secure) bool(1) if is_forwarded { req.hdr(x-forwarded-proto) -i https }
  http-request set-var(txn.secure) bool(0) if is_forwarded { req.hdr(x-forwarded-proto) -i http }
  # Only the last address is the trusted peer's own word. It may have a port. A quote before it must not hide it.
  acl names_client req.fhdr(x-forwarded-for) -m found
  http-request set-var(txn.visitor) 'req.fhdr(x-forwarded-for,-1),word(-1,", "),regsub("^[[](.*)[]].*|^([0-9.]+):[0-9]+$","\1\2"),ipmask(32,128)' if is_forwarded
  http-request deny deny_status 400 if is_forwarded names_client !{ var(txn.visitor),length gt 0 }
  http-request set-src var(txn.visitor) if is_forwarded
  http-request track-sc3 src,ipmask(32,64) table clients
  http-request deny deny_status 429 if { sc_conn_cur(3) gt 2048 }
  http-request set-log-level silent unless { var(txn.secure) -m bool }
  http-request redirect scheme https code 308 unless { var(txn.secure) -m bool }

  # See check_access() in the script.
  http-request lua.check_access if { stopping }
  http-request redirect location https://%[req.fhdr(host)]%[pathq] code 307 if { var(txn.outdated) -m found }
  http-request deny deny_status 503 if { var(txn.name),map_str(/run/secrets/names.map) -m str closed }

  # CGI and its successors read "_" in a header's name as "-".
  http-request del-header '^(x.forwarded.*|forwarded|x.real.ip|x.(original|rewrite).ur[il]|remote.(user|groups|name|email)|x.auth.request.*|x.authentik.*)$' -m reg
  http-request del-header '^(cf.connecting.ip|(true.|x.)?client.ip)$' -m reg unless is_forwarded
  # A further proxy would drop the headers that this one names.
  http-request set-header connection upgrade if { req.hdr(connection) -i upgrade }
  http-request del-header connection unless { req.hdr(connection) -i upgrade }
  http-request add-header X-Forwarded-For %[src]
  http-request add-header X-Real-IP %[src]
  http-request add-header X-Forwarded-Host %[req.fhdr(host)]
  http-request add-header X-Forwarded-Proto https
  {choose_pool}
  http-request set-var-fmt(txn.site) %[var(txn.name)]%[path]/
  http-request set-var(txn.backend) var(txn.site),map_beg(/run/secrets/routes.map,unknown)
  use_backend fallback_http if {has_clear_fallback} !{ ssl_fc } !is_named
  use_backend %[var(txn.backend)]
)cfg";

// With a fallback, the name in the TLS handshake decides who ends the encryption.
constexpr std::string_view kSplitByName = R"cfg(  mode tcp
  tcp-request inspect-delay 10s
  tcp-request content accept if { req.ssl_hello_type 1 }
  use_backend own_tls if { req.ssl_sni,lower -f /run/secrets/tls-names.list }
  use_backend own_tls if { 'req.ssl_sni,lower,regsub(^[^.]+,*)' -f /run/secrets/tls-names.list }
  default_backend fallback_tls

backend own_tls
  mode tcp
  server own abns@tls send-proxy-v2
backend fallback_tls
  mode tcp
  server fallback {address}:{port} send-proxy-v2
)cfg";

// A site's own servers have no weight, so that a redispatch can only choose `newest`. With
// force-persist, a request that came from there isn't redispatched again. But a site that awaits a
// task gets its address only by a reload, so its requests go on to the newest process every three seconds.
constexpr std::string_view kEndHandOvers =
    "  http-request deny deny_status 503 if { fe_name -m str newest } { fc_pp_unique_id -m end "
    "++++ }\n";
constexpr std::string_view kTakeOver =
    R"cfg(  # `use-server` garbles a name that has two variables.
  http-request set-var-fmt(txn.server) %[var(txn.pool)]%[var(txn.task)]
  http-request disable-l7-retry if { fe_name -m str newest }
)cfg";
constexpr std::string_view kChooseServer = R"cfg(  use-server %[var(txn.server)] if TRUE
  force-persist if {has_address} { fe_name -m str newest } !{ var(txn.before) -m str guarded }
  server newest abns@newest send-proxy-v2 proxy-v2-options unique-id pool-max-conn 0
)cfg";
// Lets any method reuse a connection. If that is closed without an answer, HAProxy retries the request instead of
// telling the client to, provided that it has all of it in one buffer. A server that counts as disabled gets one
// try only, so the retry goes to `newest`. That answers 502 if the task had the connection, and else delivers it.
constexpr std::string_view kGuardRequest = R"cfg(.if version_atleast(3.0)
  option persist
  retry-on conn-failure empty-response
  default-server set-proxy-v2-tlv-fmt(0xE0) %[var(txn.pool)]%[var(txn.has_connected)]
  tcp-response content set-var(txn.has_connected) bool(1)
  acl is_small req.hdr_val(content-length) le 16384
  acl is_unsafe var(txn.pool) -m str once
  http-request wait-for-body time 1h if is_unsafe is_small
  http-request set-var(txn.pool) str(guarded) if is_unsafe is_small { req.hdrs,length lt 32768 }
  http-request set-var-fmt(txn.server) guarded%[var(txn.task)] if { var(txn.pool) -m str guarded }
  http-request disable-l7-retry unless { var(txn.pool) -m str guarded }
.endif
)cfg";
// A connection to a virtual IP stays with one task, and HAProxy doesn't learn when that task begins
// to drain. So a connection is reused for half the drain time at most. HAProxy has no setting for a
// connection's age, but it reuses only connections of the same name, and this name is the current
// period. It ignores that name in `default-server`.
constexpr std::string_view kServer = R"cfg(  server once{index} {target} pool-max-conn 0 max-reuse 0
.if version_atleast(3.0)
  server kept{index} {target} pool-conn-name date(0,ms),div({period_ms})
  server guarded{index} {target} pool-conn-name date(0,ms),div({period_ms}) disabled
.else
  server kept{index} {target} pool-max-conn 0 max-reuse 0
.endif
)cfg";
// Less than the idle time after which common servers close a connection, such as gunicorn's 2 s. A
// request that was sent at that moment would be lost.
constexpr int64_t kReuseMsMax = 1000;

constexpr std::string_view kStickyTask =
    R"cfg(  http-request set-var(txn.task) int({index}) if { var(txn.cookie) -m str {key} }
  http-response add-header Set-Cookie '{cookie}={key}; Path=/; Secure; HttpOnly' if { srv_name -m str once{index} kept{index} guarded{index} } !{ var(txn.cookie) -m str {key} }
)cfg";

// A hash blocks its thread. So a client that has sent ten different wrong passwords in 30 s must wait, and so
// must all new visitors of a file whose hashes have taken a tenth of that time. A request
// that waits has a buffer, so one client may have only 200 of them.
constexpr std::string_view kAskPassword =
    R"cfg(  http-request deny deny_status 400 if { req.fhdr_cnt(authorization) gt 1 }
  http-request auth realm {realm} unless { req.fhdr(authorization) -m found }
  http-request set-var(txn.client) src
  http-request set-var(txn.password) req.fhdr(authorization),concat(/{file}/,txn.client),sha2(256)
  http-request set-var(txn.unknown) bool(1) unless { var(txn.password),in_table(known_passwords) }
  acl unknown var(txn.unknown) -m found
  http-request track-sc0 src,ipmask(32,64) table wrong_passwords if unknown
  http-request track-sc1 str({file}) table hashed_passwords if unknown
  http-request reject if unknown { sc0_conn_cur gt 200 }
  http-request tarpit status 401 hdr www-authenticate 'Basic realm="{realm}"' if unknown { var(txn.password),in_table(refused_passwords) }
  http-request tarpit deny_status 429 if unknown { sc0_gpc0_rate ge 10 } || unknown { sc1_gpc0_rate ge {hashes_max} }
  http-request track-sc2 var(txn.password) table known_passwords if unknown { sc1_inc_gpc0 ge 0 } { http_auth({file}) }
  http-request set-var(txn.wrong) sc0_inc_gpc0 if unknown !{ sc2_tracked }
  http-request track-sc2 var(txn.password) table refused_passwords if { var(txn.wrong) -m found }
  http-request auth realm {realm} if unknown !{ var(txn.password),in_table(known_passwords) }
  http-request set-header X-Forwarded-User %[http_auth_user]
  http-request del-header authorization
)cfg";
constexpr std::chrono::milliseconds kHashTimeShare{3000};
constexpr int64_t kHashesMin = 30;  // so that one client's ten can't keep all others out

constexpr std::string_view kMaintenancePage =
    R"cfg(  http-request return status 503 content-type 'text/html; charset=utf-8' string '<!doctype html><meta name="viewport" content="width=device-width"><title>Down for maintenance</title><body style="font-family:sans-serif;text-align:center;margin-top:20vh"><h1>Down for maintenance</h1><p>Please try again in a few minutes.</p>' hdr retry-after 60 hdr cache-control no-store
)cfg";

// A program may read a path more loosely than the proxy does. Both ways must lead to the same location.
// Most paths have only one reading, and need no script.
constexpr std::string_view kCheckPath =
    R"cfg(  acl plain_path path_reg '^(/[-_~a-z0-9]++(\.[-_~a-z0-9]++)*+)*+/?$'
  http-request set-var-fmt(txn.loose) ~%[var(txn.site)] if plain_path
  http-request set-var(txn.loose) lua.loose_site unless plain_path
  http-request deny status 400 content-type text/plain string 'Write the path as the site does.' unless { var(txn.loose),map_beg(/run/secrets/routes.map) -m str {backend} }
)cfg";

// The second line refuses the request if the script has failed.
constexpr std::string_view kAskLoginService =
    R"cfg(  http-request lua.ask_login_service 'http://{address}:{port}{path}'
  http-request deny deny_status 503 unless { var(txn.admitted) -m found }
  http-response lua.add_login_cookies if { var(txn.cookies) -m found }
)cfg";

// What stands for "{name}" in a template.
struct Filling {
  Filling(const char* name, const auto& value)
      : mark(fmt::format("{{{}}}", name)), text(fmt::format("{}", value)) {}
  std::string mark, text;
};

std::string filled(std::string_view lines, std::initializer_list<Filling> fillings) {
  std::string text(lines);
  for (const Filling& one : fillings) text = model::replace_all(text, one.mark, one.text);
  return text;
}

const char* condition(bool holds) {
  return holds ? "TRUE" : "FALSE";
}

// Makes one argument of `text`, in which HAProxy expands nothing.
std::string quoted(const std::string& text) {
  return "'" + model::replace_all(model::replace_all(text, "%", "%%"), "'", R"('\'')") + "'";
}

// Changes with all that decides who may reach a location.
std::string access_digest(const Location& at, const model::HttpsSettings& settings) {
  const auto& [allow, ports_allow, users, login] = at.rules.access;
  const std::string clients = allow.empty()
                                  ? ""
                                  : model::join(allow, ",") + model::join(ports_allow, ",") +
                                        model::join(settings.trusted, ",");
  return fmt::format("{:08x}", static_cast<uint32_t>(model::fnv1a(fmt::format(
                                   "{} {} {} {} {} {} {}", at.route.host, at.path, clients,
                                   users.str(), login.name, login.port, login.path))));
}

std::string server_lines(const Site& site) {
  const SiteRules& rules = site.location.rules;
  std::string text =
      fmt::format("  http-request set-var(txn.task) rand({})\n", site.servers.size());
  const std::string cookie = "skep-" + site.location.route.service->id.str().substr(0, 8);
  if (rules.is_sticky) text += "  http-request set-var(txn.cookie) req.cook(" + cookie + ")\n";
  // A site's own certificate is rarely one that could be verified, and its address is the cluster's.
  const char* options = rules.scheme == Scheme::h2c ? " proto h2"
                        : rules.scheme == Scheme::https
                            ? " ssl verify none alpn h2,http/1.1 sni req.hdr(host),field(1,:)"
                            : "";
  const int64_t period_ms =
      std::clamp<int64_t>(site.drain_time / std::chrono::milliseconds(2), 1, kReuseMsMax);
  for (size_t i = 0; i < site.servers.size(); ++i) {
    const auto& [address, port, task] = site.servers[i];
    text += filled(kServer,
                   {{"index", i},
                    {"period_ms", period_ms},
                    {"target", fmt::format("{}:{} weight 0{}", address.str(), port, options)}});
    if (rules.is_sticky && task)
      text += filled(kStickyTask, {{"index", i},
                                   {"cookie", cookie},
                                   {"key", fmt::format("{:016x}", model::fnv1a(task.str()))}});
  }
  return text;
}

std::string redirect_line(const SiteRules& rules) {
  if (rules.redirect.empty()) return "";
  const std::string& from = rules.redirect_from;
  if (rules.redirect.starts_with('/'))
    return fmt::format("  http-request redirect location {} if {{ path {} {} }}\n",
                       quoted(rules.redirect), from, rules.adds_slash() ? "" : from + "/");
  return fmt::format("  http-request redirect location {}%[pathq,bytes({})] code 308\n",
                     rules.redirect, from.size());
}

// HAProxy converts an address to the family of a range, so a client is compared only with its own family's.
std::string allow_lines(const char* name, const std::vector<std::string>& ranges) {
  std::string text;
  std::set<std::string> conditions;
  for (const std::string& range : ranges) {
    const bool is_ipv6 = range.find(':') != range.npos;
    const std::string acl = name + std::string(is_ipv6 ? "6" : "4");
    text += "  acl " + acl + " src " + range + "\n";
    conditions.insert(acl + (is_ipv6 ? " !{ src ::ffff:0:0/96 }" : " { src ::ffff:0:0/96 }"));
  }
  if (ranges.empty()) return "";
  return text + "  http-request deny unless " +
         model::join({conditions.begin(), conditions.end()}, " || ") + "\n";
}

// The checks of a request, in the order in which a client meets them.
std::string access_lines(const Site& site, const ProxyInput& input) {
  const Location& at = site.location;
  const auto& [allow, ports_allow, users, login] = at.rules.access;
  if (!at.problem.empty() || (at.login && !site.login.address))
    return "  http-request deny deny_status 503\n";
  std::string text;
  text += allow_lines("allowed", allow) + allow_lines("allowed_at_ports", ports_allow);
  text += redirect_line(at.rules);
  if (users) {
    const auto slowest = std::ranges::max(input.users.at(users), {}, &User::hash_time).hash_time;
    text += filled(kAskPassword,
                   {{"file", users.str()},
                    {"realm", at.route.host},
                    {"hashes_max", std::max<int64_t>(kHashTimeShare / slowest, kHashesMin)}});
  }
  if (at.login)
    text += filled(
        kAskLoginService,
        {{"address", site.login.address.str()}, {"port", site.login.port}, {"path", login.path}});
  return text;
}

std::string header_lines(const char* action, const std::map<std::string, std::string>& headers) {
  std::string text;
  for (const auto& [name, value] : headers) {
    text += value.empty() ? fmt::format("  {} del-header {}\n", action, name)
                          : fmt::format("  {} set-header {} {}\n", action, name, quoted(value));
  }
  return text;
}

// `is_strict` says that another path of the program may be closed to those who reach this one.
std::string backend_lines(const Site& site, const std::string& name, bool is_strict,
                          const ProxyInput& input) {
  SiteRules rules = site.location.rules;
  std::string text = "\nbackend " + name + "\n";
  if (!site.servers.empty()) text += server_lines(site);
  if (site.awaits_task) text += kEndHandOvers;
  if (!site.servers.empty()) text += kTakeOver;
  text += "  http-request allow if { fe_name -m str newest }\n";
  if (is_strict) text += filled(kCheckPath, {{"backend", name}});
  text += access_lines(site, input);
  if (site.is_stopped) text += kMaintenancePage;
  if (!rules.stripped.empty()) {
    text +=
        fmt::format("  http-request replace-path '^.{{{}}}/*(.*)' '/\\1'\n", rules.stripped.size());
    // What is left may have a loose reading of its own, as "/\\host/path" has.
    if (is_strict)
      text += "  http-request deny deny_status 400 if !plain_path { lua.loose_site -m len 0 }\n";
    rules.request_headers.emplace("x-forwarded-prefix", rules.stripped);
  }
  if (rules.hsts_s > 0)
    rules.headers.emplace("strict-transport-security", fmt::format("max-age={}", rules.hsts_s));
  text += header_lines("http-request", rules.request_headers);
  text += header_lines("http-after-response", rules.headers);
  if (!rules.logs) text += "  http-response set-log-level silent if { status lt 500 }\n";
  if (site.servers.empty()) return text;
  if (!site.awaits_task) text += kGuardRequest;
  return text + filled(kChooseServer, {{"has_address", condition(!site.awaits_task)}});
}

std::string frontend_lines(const ProxyInput& input, const model::Cluster& cluster) {
  const model::HttpsSettings& settings = cluster.https;
  const std::string& key = cluster.https_keys.relay_key;
  const auto ports = [](uint16_t port, uint16_t relayed_port, std::string_view options) {
    return filled(kPublicPorts,
                  {{"port", port}, {"relayed_port", relayed_port}, {"options", options}});
  };
  const std::string check_peers = filled(
      kCheckPeers, {{"relay_key", key}, {"proxy_protocol", condition(settings.proxy_protocol)}});
  std::string text = filled(kGlobal, {{"choose_pool", kChoosePool},
                                      {"has_fallback", condition(!input.fallback.empty())}});
  text += "\nfrontend sites\n" + ports(kClearPort, kRelayedClearPort, "");
  text += input.fallback.empty() ? ports(kTlsPort, kRelayedTlsPort, kTlsOptions)
                                 : fmt::format("  bind abns@tls accept-proxy {}\n", kTlsOptions);
  text +=
      check_peers + filled(kRequests, {{"report_path", report_path(cluster.https_keys)},
                                       {"thumbprint", cluster.https_keys.thumbprint},
                                       {"has_clear_fallback", condition(input.fallback.size() > 1)},
                                       {"forwarded_for", condition(!settings.proxy_protocol)},
                                       {"choose_pool", kChoosePool}});
  text += "\nbackend fallback_http\n  http-response set-log-level silent\n";
  if (input.fallback.size() > 1)
    text += fmt::format("  server fallback {}:{} send-proxy-v2 pool-max-conn 0\n",
                        input.fallback[1].address.str(), input.fallback[1].port);
  if (input.fallback.empty()) return text;
  return text + "\nfrontend tls\n" + ports(kTlsPort, kRelayedTlsPort, "") + check_peers +
         filled(kSplitByName,
                {{"address", input.fallback[0].address.str()}, {"port", input.fallback[0].port}});
}

}  // namespace

std::string report_path(const model::HttpsKeys& keys) {
  return "/.well-known/skep-traffic/" + keys.relay_key.substr(0, 10);
}

std::map<std::string, std::string> haproxy_files(const ProxyInput& input,
                                                 const model::Cluster& cluster) {
  std::map<std::string, std::string> files = {
      {"haproxy.cfg", frontend_lines(input, cluster)},
      {kUsersFile, "# the users of each secret\n"},
      {"proxy.lua", std::string(kHaproxyScript)},
      {"routes.map", "# name and path, backend; after a ~, the same in lower case\n"},
      {"names.map", "# name, digest of its rules about access\n"},
      {"certificates.list", "# file, name\n"},
      {"tls-names.list", "# the names that have a certificate\n"},
      {"trusted.list", "# ranges\n" + model::join(cluster.https.trusted, "\n") + "\n"}};
  std::map<std::string, std::vector<const Site*>> by_host;
  for (const Site& site : input.sites) by_host[site.location.route.host].push_back(&site);
  std::set<std::string> backends;
  for (const auto& [host, sites] : by_host) {
    const auto differs = [first = sites[0]](const Site* site) {
      return site->location.rules.access != first->location.rules.access;
    };
    const bool is_mixed = std::ranges::any_of(sites, differs);
    std::string digests;
    for (const Site* site : sites) {
      const Location& at = site->location;
      const std::string digest = access_digest(at, cluster.https);
      std::string backend = at.route.service->name + ":" + digest;
      while (!backends.insert(backend).second) backend += "-";  // two digests may collide
      files["haproxy.cfg"] +=
          backend_lines(*site, backend, is_mixed || !at.route.path.empty(), input);
      files["routes.map"] += fmt::format("{}{}/ {}\n", host, at.path, backend);
      files["routes.map"] += fmt::format("~{}{}/ {}\n", host, model::lower_case(at.path), backend);
      if (is_mixed || at.rules.access != Access()) digests += digest;
    }
    files["names.map"] += digests.empty()
                              ? host + " open\n"
                              : fmt::format("{} {:016x}\n", host, model::fnv1a(digests));
    if (sites[0]->certificate.empty()) continue;
    files["certificates.list"] += fmt::format("/run/secrets/{} {}\n", sites[0]->certificate, host);
    files["tls-names.list"] += host + "\n";
  }
  for (const auto& [id, users] : input.users) {
    files[kUsersFile] += "userlist " + id.str() + "\n";
    for (const User& user : users)
      files[kUsersFile] += fmt::format("  user '{}' password '{}'\n", user.name, user.hash);
  }
  return files;
}

}  // namespace skep::https
