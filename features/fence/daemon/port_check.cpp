// Each node asks the witnesses that it would get for promises, with a duty that is only a trial.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/daemon/port_check.hpp"

#include <fmt/core.h>

#include "core/data/fences.hpp"
#include "core/rules/networks.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/random_ids.hpp"
#include "features/fence/daemon/leader.hpp"

namespace skep::fence {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::seconds kTrialLease{4};
constexpr std::chrono::milliseconds kTrialPause{50};

std::vector<store::Row<model::Node>> witnesses_for(const store::View* view, model::NodeId node) {
  std::vector<store::Row<model::Node>> rows;
  if (view == nullptr) return rows;
  for (const model::NodeId one :
       data::choose_witnesses(*view, node).value_or(std::vector<model::NodeId>()))
    rows.push_back(view->node(one));
  return rows;
}

// A node that can't be asked is among the other findings already.
asio::awaitable<void> try_from(api::Context& context, netcheck::NodeReport& own) {
  const std::vector<store::Row<model::Node>> witnesses =
      witnesses_for(context.control.store(), own.node);
  if (witnesses.empty()) co_return;
  base::RandomIds ids;
  Duty duty{.id = {ids.next()},
            .step = Step::watch,
            .key = model::id_text(ids.next()),
            .lease = kTrialLease,
            .is_trial = true};
  for (const store::Row<model::Node>& witness : witnesses) {
    const Order order{witness->id, duty};
    const Result<Report> answer = co_await send_order(context, order);
    if (!answer) co_return;
    duty.witnesses.push_back(model::tunnel_address(*witness));
  }
  duty.step = Step::ask;
  const Order order{own.node, duty};
  Result<Report> answer = co_await send_order(context, order);
  for (const auto end = base::mono_time() + kTrialLease / 2;
       answer && !answer->unheard.empty() && base::mono_time() < end;) {
    co_await async::sleep_for(kTrialPause);
    answer = co_await send_order(context, order);
  }
  for (size_t at = 0; answer && at < witnesses.size(); ++at) {
    if (std::ranges::count(answer->unheard, at) == 0) continue;
    own.findings.push_back({.text = fmt::format("{} can't reach {} on UDP {}", own.name,
                                                witnesses[at]->shown_name(), kPort),
                            .state = netcheck::Finding::State::unreachable,
                            .peer = witnesses[at]->id});
  }
}

}  // namespace

asio::awaitable<void> check_port(api::Context& context, netcheck::Reports& reports) {
  const auto try_one = [&](size_t at) { return try_from(context, reports[at]); };
  co_await api::for_many_nodes(context, reports.size(), try_one);
}

}  // namespace skep::fence
