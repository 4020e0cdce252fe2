// Both loops derive their next write from the store, so one that fails is simply made again.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/leader_calls.hpp"

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include "core/base/text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/log.hpp"
#include "features/https/daemon/site_keys.hpp"
#include "features/https/rules/dns_orders.hpp"
#include "features/https/rules/haproxy.hpp"
#include "features/https/rules/requests.hpp"

namespace skep::https {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::seconds kCallPeriod{3};
// Each call reaches any of the proxies, and only some may have had a site's requests.
constexpr std::chrono::seconds kFailingMemory{30};
constexpr size_t kAnswerBytesMax = 256 << 10;

// The store, if this node leads; else null.
const store::View* leaders_store(const api::Context& context) {
  const store::View* store = context.control.store();
  const bool leads = context.control.leader() == context.control.membership().node;
  return leads && store && store->cluster() ? store : nullptr;
}

// Joins the payloads of a log's frames (api::framed()).
std::string without_frames(std::string_view log) {
  constexpr size_t kHeaderBytes = 8;
  std::string text;
  while (log.size() >= kHeaderBytes) {
    size_t size = 0;
    for (const char byte : log.substr(4, 4)) size = size << 8 | static_cast<unsigned char>(byte);
    text += log.substr(kHeaderBytes, size);
    log.remove_prefix(std::min(log.size(), kHeaderBytes + size));
  }
  return text;
}

// Returns the write that ends an order whose job has completed. Errors: those of reading its log.
asio::awaitable<Result<model::HttpsChange>> collect(api::Context& context, DnsStep step,
                                                    std::string issuer) {
  api::Request asker;
  asker.principal = {"skepd", model::Role::admin};
  const std::string target = "/containers/" + model::task_name(*step.task) + "/logs?stdout=1";
  SKEP_CO_TRY_ASSIGN(const std::string log,
                     co_await api::fetch_from_node(context, asker, step.task->node, "GET", target,
                                                   kAnswerBytesMax));
  Result<model::HttpsChange> made = read_site(without_frames(log) + "\n" + step.key_pem, issuer);
  if (made && std::ranges::count(made->hosts, step.name) == 0)
    made = fail(ErrorKind::invalid, "it is for another name");
  if (made) made->hosts.assign(1, step.name);
  co_return made
      ? *made
      : model::HttpsChange{.kind = model::HttpsChange::Kind::fail_dns,
                           .name = step.name,
                           .problem = "lego's certificate is of no use: " + made.error().message};
}

asio::awaitable<Status> take_dns_step(api::Context& context, DnsStep step, std::string issuer) {
  model::HttpsChange change{
      .kind = model::HttpsChange::Kind::fail_dns, .name = step.name, .problem = step.problem};
  if (step.kind == DnsStep::Kind::begin) {
    SKEP_CO_TRY_ASSIGN(change, make_dns_order(step.name));
  } else if (step.kind == DnsStep::Kind::collect) {
    SKEP_CO_TRY_ASSIGN(change, co_await collect(context, step, issuer));
  }
  SKEP_CO_TRY(co_await context.control.write(request_for(change)));
  co_return Status();
}

asio::awaitable<void> follow_dns_orders(api::Context& context) {
  while (true) {
    co_await async::sleep_for(base::until_next(kCallPeriod));
    const store::View* store = leaders_store(context);
    if (store == nullptr) continue;
    const std::string issuer = store->cluster()->https.directory;
    const std::vector<DnsStep> steps = dns_steps(*store, context.options.now());
    for (const DnsStep& step : steps) {
      const Status done = co_await take_dns_step(context, step, issuer);
      if (!done)
        base::log_warning("https", "the order for " + step.name + ": " + done.error().message);
    }
  }
}

// Returns the HTTP response from port 80 of this node, which leads to a proxy. Empty if there is none.
asio::awaitable<std::string> ask_proxy(api::Context& context, std::string path) {
  const auto quietly = asio::as_tuple(asio::use_awaitable);
  const asio::ip::tcp::endpoint proxy(asio::ip::address_v4::loopback(), 80);
  const std::string request =
      "GET " + path + " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
  asio::ip::tcp::socket socket(context.loop);
  std::string response;
  const auto [refused] = co_await socket.async_connect(proxy, quietly);
  if (refused) co_return response;
  co_await asio::async_write(socket, asio::buffer(request), quietly);
  co_await asio::async_read(socket, asio::dynamic_buffer(response, kAnswerBytesMax), quietly);
  co_return response;
}

asio::awaitable<void> follow_failing_sites(api::Context& context) {
  std::map<std::string, base::MonoTime> reported_at;
  base::MonoTime answered_at = base::mono_time();
  bool has_warned = false;
  while (true) {
    co_await async::sleep_for(base::until_next(kCallPeriod));
    const store::View* store = leaders_store(context);
    if (store == nullptr || !store->service_by_name(kProxyService)) {
      answered_at = base::mono_time();
      continue;
    }
    const std::string path = failing_path(store->cluster()->https_keys);
    const std::optional<std::string> answer =
        co_await async::within(kCallPeriod, ask_proxy(context, path));
    store = leaders_store(context);
    if (store == nullptr) continue;
    if (answer.value_or("").starts_with("HTTP/1.1 200 ")) answered_at = base::mono_time();
    const bool is_silent = base::mono_time() - answered_at > kFailingMemory;
    if (!std::exchange(has_warned, is_silent) && is_silent)
      base::log_warning("https",
                        "no proxy answers on port 80 of this node, so `skep status` can't tell "
                        "which sites only fail");
    for (const std::string& line : model::split(answer.value_or(""), '\n')) {
      const std::string name =
          line.starts_with(kFailingMark) ? line.substr(kFailingMark.size()) : "";
      if (store->service_by_name(name)) reported_at[name] = base::mono_time();
    }
    std::erase_if(reported_at,
                  [](const auto& one) { return base::mono_time() - one.second > kFailingMemory; });
    model::HttpsChange change{.kind = model::HttpsChange::Kind::note_failing};
    for (const auto& one : reported_at) change.services.push_back(one.first);
    if (change.services != store->cluster()->failing_sites)
      std::ignore = co_await context.control.write(request_for(change));
  }
}

}  // namespace

void start_leader_calls(api::Context& context, async::CoroutineGroup& group) {
  group.start(follow_dns_orders(context));
  group.start(follow_failing_sites(context));
}

}  // namespace skep::https
