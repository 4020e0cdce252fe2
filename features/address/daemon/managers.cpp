// Each node has one order under way at most, so it gets them in turn, and a silent node holds no other up.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/daemon/managers.hpp"

#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "features/address/daemon/node.hpp"
#include "features/address/rules/requests.hpp"

namespace skep::address {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;

constexpr auto kLookPeriod = 1s, kRepeatPeriod = 10s, kFetchPeriod = 60s;

struct Sent {
  std::vector<model::FloatingAddress> about{};
  Order order{};
  uint64_t boot_id = 0;
  base::MonoTime repeat_at{};
  bool is_under_way = false;
};

asio::awaitable<void> give_order(api::Context& context, model::NodeId node,
                                 std::shared_ptr<Sent> sent) {
  const Result<Refusals> answer = co_await send_order(context, node, sent->order);
  bool is_done = answer.has_value();
  const std::vector<model::AddressChange> changes =
      changes_for(sent->about, node, sent->order, answer);
  for (const model::AddressChange& change : changes) {
    const model::FeatureRequest write = request_for(change);
    const Result<std::string> stored = co_await context.control.write(write);
    if (!stored) base::log_warning("address", change.spec.name + ": " + stored.error().message);
    is_done &= stored.has_value();
  }
  sent->repeat_at = base::mono_time() + (is_done ? kRepeatPeriod : kLookPeriod);
  sent->is_under_way = false;
  context.control.cluster_changes().notify();  // the next order may be waiting
}

asio::awaitable<void> give_orders(api::Context& context, async::CoroutineGroup& group) {
  std::map<model::NodeId, std::shared_ptr<Sent>> all_sent;
  while (true) {
    const store::View* store = api::leaders_store(context);
    if (store == nullptr || !store->cluster() || store->cluster()->addresses.empty()) {
      std::erase_if(all_sent, [](const auto& one) { return !one.second->is_under_way; });
      co_await context.control.cluster_changes().changed();
      continue;
    }
    const std::vector<model::FloatingAddress>& addresses = store->cluster()->addresses;
    for (const auto& entry : orders_in(*store, context.options.now())) {
      const model::NodeId node = entry.first;
      const Order& order = entry.second;
      std::shared_ptr<Sent>& sent = all_sent[node];
      const uint64_t boot_id = store->node(node)->description.boot_id;
      // The same order may settle something new, as when its address has got other settings.
      const auto news = [&](const auto& about) {
        return changes_for(about, node, order, Refusals());
      };
      if (sent && (sent->is_under_way ||
                   (sent->order == order && sent->boot_id == boot_id &&
                    news(sent->about) == news(addresses) && base::mono_time() < sent->repeat_at)))
        continue;
      sent = std::make_shared<Sent>(Sent{addresses, order, boot_id, {}, true});
      group.start(give_order(context, node, sent));
    }
    co_await context.control.cluster_changes().changed_within(kLookPeriod);
  }
}

std::set<std::string> images_in(const store::View* store) {
  std::set<std::string> images;
  if (store == nullptr || !store->cluster()) return images;
  for (const model::FloatingAddress& address : store->cluster()->addresses)
    images.insert(address.spec.image);
  images.erase("");
  return images;
}

// A node removes unused images when its disk fills, so this looks again and again.
asio::awaitable<void> keep_images(api::Context& context) {
  const std::function<void(const agent::PullProgress&)> no_progress;
  while (true) {
    const std::set<std::string> images = images_in(context.control.store());
    for (const std::string& image : images) {
      const Result<agent::Image> found = co_await context.images.find(image);
      if (found) continue;
      const auto pulled = co_await context.images.pull(image, std::nullopt, no_progress);
      if (!pulled)
        base::log_warning("address", "can't fetch " + image + ": " + pulled.error().message);
    }
    const base::MonoTime again = base::mono_time() + kFetchPeriod;
    async::Signal& changes = context.control.cluster_changes();
    while (images_in(context.control.store()) == images &&
           (images.empty() || base::mono_time() < again))
      co_await (images.empty() ? changes.changed() : changes.changed_within(kFetchPeriod));
  }
}

}  // namespace

void start_on_managers(api::Context& context, async::CoroutineGroup& group) {
  group.start(give_orders(context, group));
  group.start(keep_images(context));
}

}  // namespace skep::address
