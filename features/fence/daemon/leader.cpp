// A fence that waits for a takeover has its rounds often, and before all others. One that is armed has them seldom.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/daemon/leader.hpp"

#include "core/data/fences.hpp"
#include "core/store/volumes.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/log.hpp"
#include "features/fence/daemon/node.hpp"
#include "features/fence/messages.hpp"
#include "features/fence/rules/requests.hpp"

namespace skep::fence {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using Phase = model::Fence::Phase;

constexpr auto kLookPeriod = 100ms, kHastyPause = 200ms;
constexpr auto kRetryPause = 5s, kArmingMax = 5s, kAnswerWithin = 10s;
constexpr size_t kRoundsMax = 16;  // at a time, besides those for a node that is down

struct Turn {
  Phase phase = Phase::arming;
  bool is_down = false;
  base::MonoTime since = base::mono_time();  // when those two last changed
  base::MonoTime next{};
  bool is_under_way = false;
};

model::Nanoseconds pause_after(const model::Fence& fence, const Turn& turn) {
  if (turn.is_down && (fence.phase == Phase::armed || fence.phase == Phase::revoking))
    return std::max<model::Nanoseconds>(kHastyPause, (base::mono_time() - turn.since) / 50);
  // That is soon enough to lift a fence whose port has been closed, before its lease ends.
  if (fence.phase == Phase::armed) return fence.lease / 4;
  return base::mono_time() - turn.since < kArmingMax ? model::Nanoseconds(kHastyPause)
                                                     : kRetryPause;
}

asio::awaitable<void> run_round(api::Context& context, data::FenceRow fence,
                                std::vector<Order> orders, std::shared_ptr<Turn> turn) {
  Answers answers;
  for (const Order& order : orders)
    answers.emplace(order.node, co_await send_order(context, order));
  const Lateness lateness =
      base::mono_time() - turn->since < kArmingMax ? Lateness::in_time : Lateness::overdue;
  const store::View* view = api::leaders_store(context);
  if (const auto change =
          view ? conclude(*view, *fence, answers, lateness, context.options.now()) : std::nullopt) {
    const model::FeatureRequest write = request_for(*change);
    const Result<std::string> stored = co_await context.control.write(write);
    if (!stored) base::log_warning("fence", stored.error().message);
  }
  turn->next = base::mono_time() + pause_after(*fence, *turn);
  turn->is_under_way = false;
}

asio::awaitable<Result<Report>> ask(api::Context& context, Order order) {
  const api::Request asker = api::Request::routine();
  const api::NodeRequest request{"POST", kOrderPath, encode(order.duty)};
  SKEP_CO_TRY_ASSIGN(const auto reply, co_await api::ask_node(context, asker, order.node, request));
  SKEP_CO_TRY(co_await reply->check());
  std::string text;
  while (text.size() < kMessageBytesMax) {
    SKEP_CO_TRY_ASSIGN(const std::optional<std::string> piece, co_await reply->read());
    if (!piece) break;
    text += *piece;
  }
  co_return decode<Report>(text);
}

}  // namespace

asio::awaitable<Result<Report>> send_order(api::Context& context, Order order) {
  const auto answer = co_await async::within(kAnswerWithin, ask(context, std::move(order)));
  co_return answer.value_or(fail(ErrorKind::deadline, "it doesn't answer"));
}

asio::awaitable<void> run_rounds(api::Context& context, async::CoroutineGroup& group) {
  std::map<model::FenceId, std::shared_ptr<Turn>> turns;
  while (true) {
    const store::View* view = api::leaders_store(context);
    std::erase_if(turns, [&](const auto& one) {
      return !one.second->is_under_way && (!view || !view->get(one.first));
    });
    std::vector<data::FenceRow> fences;
    if (view)
      view->each<model::Fence>([&](const data::FenceRow& fence) { fences.push_back(fence); });
    if (fences.empty()) {
      co_await context.control.cluster_changes().changed();
      continue;
    }
    auto under_way = static_cast<size_t>(
        std::ranges::count_if(turns, [](const auto& one) { return one.second->is_under_way; }));
    for (const data::FenceRow& fence : fences) {
      const bool is_down = store::is_silent(*view, fence->node);
      std::shared_ptr<Turn>& turn = turns[fence->id];
      // An order to a node that has died may take long to fail, and nothing waits for it.
      if (!turn || turn->phase != fence->phase || turn->is_down != is_down)
        turn = std::make_shared<Turn>(Turn{fence->phase, is_down});
      if (turn->is_under_way || base::mono_time() < turn->next ||
          (!is_down && under_way >= kRoundsMax))
        continue;
      turn->is_under_way = true;
      ++under_way;
      group.start(run_round(context, fence, orders_for(*view, *fence), turn));
    }
    co_await context.control.cluster_changes().changed_within(kLookPeriod);
  }
}

}  // namespace skep::fence
