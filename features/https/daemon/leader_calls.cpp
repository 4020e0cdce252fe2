// Each step derives its write from the store, so one that fails is simply made again.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/leader_calls.hpp"

#include "core/base/text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "features/https/daemon/site_keys.hpp"
#include "features/https/daemon/traffic.hpp"
#include "features/https/rules/dns_orders.hpp"
#include "features/https/rules/requests.hpp"

namespace skep::https {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::seconds kCallPeriod{3};
constexpr size_t kAnswerBytesMax = 256 << 10;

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
    const store::View* store = api::leaders_store(context);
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

}  // namespace

void start_leader_calls(api::Context& context, async::CoroutineGroup& group) {
  group.start(follow_dns_orders(context));
  group.start(follow_visitors(context));
}

}  // namespace skep::https
