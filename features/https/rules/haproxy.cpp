// HAProxy's configuration, as templates. Everything that is filled in was validated before it
// was stored, and has no space, quote or line break.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/haproxy.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

namespace skep::https {
namespace {

constexpr std::string_view kFrontends = R"cfg(global
  fd-hard-limit 100000
  log stdout format raw local0

defaults
  mode http
  log global
  option httplog
  option dontlog-normal
  option dontlognull
  # After a reload, the old process closes a connection only with a response that announces it.
  option idle-close-on-response
  option abortonclose
  option tcpka
  timeout http-request 30s
  timeout http-keep-alive 2m
  timeout client 1h
  timeout server 1h
  timeout client-fin 30s
  timeout server-fin 30s
  timeout tunnel 24d
  # While a site has no task, as in a stop-first update, a request is tried once a second.
  timeout connect 2s
  retries 15
  # The third retry goes to the newest process, because a reload may have changed the site's port.
  option redispatch 3
  http-reuse always
  # Idle connections of past periods are closed soon, and don't keep new ones out of the pool.
  default-server pool-purge-delay 1s pool-low-conn 10000

# Published ports arrive on eth0. The proxy accepts no connection from the sites' networks.
frontend http
  bind :{clear_port} interface eth0
  acl challenge path_reg '^/\.well-known/acme-challenge/[-_a-zA-Z0-9]+$'
  http-request return status 200 content-type text/plain lf-string "%[path,field(-1,/)].{thumbprint}" if challenge
  http-request redirect scheme https code 308

frontend https
  bind :{tls_port} interface eth0 ssl strict-sni crt-list /run/secrets/certificates.list alpn h2,http/1.1
  acl host_has_path req.fhdr(host) -m sub /
  http-request deny deny_status 400 if host_has_path
  # CGI and its successors read "_" in a header's name as "-".
  http-request del-header '^(x.forwarded.*|forwarded|x.real.ip)$' -m reg
  http-request add-header X-Forwarded-For %[src]
  http-request add-header X-Real-IP %[src]
  http-request add-header X-Forwarded-Host %[req.fhdr(host)]
  http-request add-header X-Forwarded-Proto https
  {routing}

frontend newest
  bind 127.0.0.1:8081 interface lo
  {routing}

backend unknown
  http-request deny deny_status 404
)cfg";

constexpr std::string_view kRouting =
    R"cfg(http-request set-var-fmt(txn.site) %[req.fhdr(host),field(1,:),lower]%[path]/
  use_backend %[var(txn.site),map_beg(/run/secrets/routes.map,unknown)])cfg";

// The site's own servers follow this text. They have no weight, so that a redispatch can only choose
// `newest`. With force-persist, a request that came from there isn't redispatched again.
//
// A connection to a virtual IP stays with one task, and HAProxy doesn't learn when that task begins
// to drain. So a connection is reused for half the drain time at most. HAProxy has no setting for a
// connection's age, but it reuses only connections of the same name, and this name is the current
// period. Before version 3.0 the name is set with `sni`, which sends nothing without TLS.
constexpr std::string_view kBackend = R"cfg(  use-server task%[rand({servers})] if TRUE
  force-persist if {{ fe_name -m str newest }}
  server newest 127.0.0.1:8081 max-reuse 0
)cfg";
// HAProxy 3.0 ignores a connection's name in `default-server`, so each server has it.
constexpr std::string_view kServer = R"cfg(.if version_atleast(3.0)
  server task{index} {address}:{port} weight 0 pool-conn-name date(0,ms),div({period_ms})
.else
  server task{index} {address}:{port} weight 0 sni date(0,ms),div({period_ms})
.endif
)cfg";
// Less than the idle time after which common servers close a connection, such as gunicorn's 2 s. A
// request that was sent at that moment would be lost.
constexpr int64_t kReuseMsMax = 1000;

}  // namespace

std::map<std::string, std::string> haproxy_files(const std::vector<Site>& sites,
                                                 const std::string& thumbprint) {
  std::string config = fmt::format(
      fmt::runtime(kFrontends), fmt::arg("clear_port", kClearPort), fmt::arg("tls_port", kTlsPort),
      fmt::arg("thumbprint", thumbprint), fmt::arg("routing", kRouting));
  std::string prefixes = "# host and path, backend\n";
  std::string certificates = "# file, host\n";
  std::set<std::string> hosts, backends;
  for (const Site& site : sites) {
    const auto& [host, path, port] = site.route;
    std::string backend = fmt::format("{}:{}", site.service, port);
    if (!site.tasks.empty()) backend += fmt::format(":{}", backends.size());
    prefixes += fmt::format("{}{}/ {}\n", host, path, backend);
    if (!site.certificate.empty() && hosts.insert(host).second)
      certificates += fmt::format("/run/secrets/{} {}\n", site.certificate, host);
    if (!backends.insert(backend).second) continue;
    config += "\nbackend " + backend + "\n";
    if (!site.address) continue;
    const int64_t period_ms =
        std::clamp<int64_t>(site.drain_time / std::chrono::milliseconds(2), 1, kReuseMsMax);
    std::vector<Server> servers = site.tasks;
    if (servers.empty()) servers.push_back({site.address, port});
    config += fmt::format(fmt::runtime(kBackend), fmt::arg("servers", servers.size()));
    for (size_t i = 0; i < servers.size(); ++i)
      config += fmt::format(fmt::runtime(kServer), fmt::arg("index", i),
                            fmt::arg("address", servers[i].address.str()),
                            fmt::arg("port", servers[i].port), fmt::arg("period_ms", period_ms));
  }
  return {{"haproxy.cfg", config}, {"routes.map", prefixes}, {"certificates.list", certificates}};
}

}  // namespace skep::https
