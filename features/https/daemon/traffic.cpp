// The leader asks each entry node, because a published port would lead to any of the proxies.
//
// The scores are in its memory. Only verdicts are stored, and a new revision's totals.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/traffic.hpp"

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include "core/base/text.hpp"
#include "core/store/releases.hpp"
#include "core/store/volumes.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/log.hpp"
#include "features/https/rules/haproxy.hpp"
#include "features/https/rules/requests.hpp"
#include "features/https/rules/visitors.hpp"

namespace skep::https {
namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;

constexpr std::chrono::seconds kReportWait{3};
constexpr size_t kReportBytesMax = 1 << 20;
constexpr uint32_t kPercentStep = 10;  // a smaller change of a verdict isn't worth a write
constexpr int kSilentSamplesMax = 6;

// Returns the body of a good answer.
asio::awaitable<std::optional<std::string>> ask_proxy(api::Context& context, model::Ipv4 address,
                                                      std::string path) {
  const auto quietly = asio::as_tuple(asio::use_awaitable);
  const asio::ip::tcp::endpoint proxy(asio::ip::address_v4(address.bits), kClearPort);
  http::request<http::empty_body> request(http::verb::get, path, 11);
  request.set(http::field::host, "localhost");
  asio::ip::tcp::socket socket(context.loop);
  boost::beast::flat_buffer buffer;
  http::response_parser<http::string_body> reply;
  reply.body_limit(kReportBytesMax);
  // If a step fails, so does the last.
  co_await socket.async_connect(proxy, quietly);
  co_await http::async_write(socket, request, quietly);
  const auto [failed, size] = co_await http::async_read(socket, buffer, reply, quietly);
  if (failed || reply.get().result() != http::status::ok) co_return std::nullopt;
  co_return reply.get().body();
}

class Visitors {
 public:
  explicit Visitors(api::Context& context) : context_(context) {}

  asio::awaitable<void> look() {
    const model::WallTime begun = std::exchange(looked_at_, context_.options.now());
    TrafficByService sample = co_await gather();
    const store::View* store = api::leaders_store(context_);
    if (store == nullptr) co_return;
    const store::Row<model::Cluster> cluster = store->cluster();
    const model::HttpsChange change = judge(*store, std::move(sample), begun);
    if (change.services == cluster->failing_sites && change.failing == cluster->failing_services &&
        change.counts.empty())
      co_return;
    const Result<std::string> written = co_await context_.control.write(request_for(change));
    if (!written)
      base::log_warning("https", "the sites' counts are lost: " + written.error().message);
  }

 private:
  asio::awaitable<TrafficByService> gather() {
    const store::View& store = *api::leaders_store(context_);
    std::vector<store::Row<model::Task>> proxies;
    const store::Row<model::Service> service = store.service_by_name(kProxyService);
    store.each_task_of_service(service ? service->id : model::ServiceId(), [&](const auto& task) {
      if (task->status.state == model::TaskState::running && task->status.local_address &&
          !store::is_silent(store, task->node))
        proxies.push_back(task);
    });
    std::erase_if(counters_, [&](const auto& one) { return !store.node(one.first); });
    const std::string path = report_path(store.cluster()->https_keys);
    api::Request asker;
    asker.principal = {"skepd", model::Role::admin};
    TrafficByService sample;
    const auto ask = [&](size_t index) -> asio::awaitable<void> {
      const model::Task& task = *proxies[index];
      const std::string target =
          "/skep/v1/https/traffic?address=" + task.status.local_address.str() + "&path=" + path;
      const auto report = co_await async::within(
          kReportWait,
          api::fetch_from_node(context_, asker, task.node, "GET", target, kReportBytesMax));
      Proxy& proxy = counters_[task.node];
      if (report && *report && proxy.counters.add(**report, sample)) {
        proxy.silent_samples = 0;
      } else if (++proxy.silent_samples == kSilentSamplesMax) {
        base::log_warning("https",
                          "the proxy on node " + task.node.str() +
                              " doesn't report, so `skep status` misses its failed requests");
      }
    };
    co_await api::for_many_nodes(context_, proxies.size(), ask);
    co_return sample;
  }

  model::HttpsChange judge(const store::View& store, TrafficByService sample,
                           model::WallTime begun) {
    const store::Row<model::Cluster> cluster = store.cluster();
    const std::vector<model::FailingService>& stored = cluster->failing_services;
    for (const model::FailingService& one : stored) {
      if (!scores_.contains(one.service)) scores_[one.service].resume(one, looked_at_);
    }
    for (const auto& known : scores_) sample.try_emplace(known.first);
    model::HttpsChange change{.kind = model::HttpsChange::Kind::note_failing};
    for (const auto& [name, traffic] : sample) {
      const store::Row<model::Service> service = store.service_by_name(name);
      if (!service || is_stopped(*store.spec_of(*service))) {
        scores_.erase(name);
        continue;
      }
      if (traffic.is_refusing) change.services.push_back(name);
      if (traffic.requests > 0) {
        model::RequestCount& counted = context_.shared.records.requests[service->id];
        counted.requests += traffic.requests;
        counted.failures += traffic.failures;
      }
      if (cluster->feature_level < model::FeatureLevel::releases) continue;
      // The period in which a revision begins has the former one's requests too.
      const auto revision = store::recent_revision(store, *service, begun);
      if (traffic.requests > 0 && revision)
        change.counts.push_back({name, traffic.requests, traffic.failures});
      SiteScore& score = scores_[name];
      if (revision) score.note_release(revision->deploy.begun_at);
      score.add(traffic, looked_at_);
      std::optional<model::FailingService> verdict = score.verdict();
      if (!verdict) continue;
      verdict->service = name;
      const auto known = std::ranges::find(stored, name, &model::FailingService::service);
      const bool is_known = known != stored.end() &&
                            verdict->percent < known->percent + kPercentStep &&
                            known->percent < verdict->percent + kPercentStep;
      change.failing.push_back(is_known ? *known : *verdict);
    }
    return change;
  }

  struct Proxy {
    ProxyCounters counters;
    int silent_samples = 0;
  };

  api::Context& context_;
  model::WallTime looked_at_;
  std::map<model::NodeId, Proxy> counters_;
  std::map<std::string, SiteScore> scores_;  // by service
};

}  // namespace

api::Answer read_traffic(api::Context& context, const api::Request& request, api::Exchange&) {
  const std::optional<model::Ipv4> address = model::Ipv4::parse(request.query_value("address"));
  const std::string path(request.query_value("path"));
  if (!address || !path.starts_with(report_path({})) || !model::is_alphanumeric(path, "/.-_"))
    co_return fail(ErrorKind::invalid, "expected a proxy's address, and the path of its report");
  const auto answer = co_await async::within(kReportWait, ask_proxy(context, *address, path));
  if (!answer || !*answer) co_return fail(ErrorKind::unavailable, "the proxy doesn't report");
  co_return api::Response::text(**answer);
}

asio::awaitable<void> follow_visitors(api::Context& context) {
  std::optional<Visitors> visitors;
  while (true) {
    co_await async::sleep_for(base::until_next(kSamplePeriod));
    if (api::leaders_store(context) == nullptr) {
      visitors.reset();
      continue;
    }
    if (!visitors) visitors.emplace(context);
    co_await visitors->look();
  }
}

}  // namespace skep::https
