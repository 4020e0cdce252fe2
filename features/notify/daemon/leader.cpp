// One coroutine turns problems into notices. Another starts a delivery for each receiver that lacks
// some, so one that hangs delays only itself.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/daemon/leader.hpp"

#include "daemon/api/status/facts.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/log.hpp"
#include "features/notify/daemon/delivery.hpp"
#include "features/notify/rules/incidents.hpp"
#include "features/notify/rules/requests.hpp"

namespace skep::notify {
namespace {

namespace asio = boost::asio;
using model::Nanoseconds;

constexpr int kWriteTriesMax = 5;
constexpr int kLooksPerDelay = 12;
constexpr Nanoseconds kLookPeriodMax = std::chrono::seconds(5);
constexpr int kRestFactor = 10;  // a large cluster's status takes at most a tenth of one thread
constexpr std::chrono::milliseconds kHealthRestPerNode{200};
constexpr std::chrono::seconds kPingPeriod{60};
constexpr Nanoseconds kRetryFirst = std::chrono::seconds(5), kRetryMax = std::chrono::minutes(1);

// The cluster's row, if this node leads and there are receivers; else null.
store::Row<model::Cluster> cluster_to_serve(const api::Context& context) {
  const store::View* store = context.control.store();
  const store::Row<model::Cluster> cluster = store ? store->cluster() : nullptr;
  const bool has_work = cluster && !cluster->notifications.receivers.empty() &&
                        context.control.leader() == context.control.membership().node;
  return has_work ? cluster : nullptr;
}

class Lookout {
 public:
  explicit Lookout(api::Context& context) : context_(context) {}

  // Returns how long to rest before the next look.
  asio::awaitable<Result<Nanoseconds>> look(Nanoseconds delay) {
    // A node's single bad answer must not be believed for a whole delay.
    const Nanoseconds facts_age_max =
        delay / 3 +
        (tracker_.is_undecided() ? 0 : std::ssize(facts_.node_health)) * kHealthRestPerNode;
    if (!asked_at_ || base::mono_time() - *asked_at_ > facts_age_max) {
      SKEP_CO_TRY_ASSIGN(facts_, co_await api::gather_facts(context_, model::Role::deploy));
      asked_at_ = base::mono_time();
    }
    api::LargeRead read = co_await api::LargeRead::begin(context_);
    SKEP_CO_TRY_ASSIGN(const store::View* view, read.store());
    const base::MonoTime began = base::mono_time();
    const Nanoseconds passed = began - std::exchange(looked_at_, began).value_or(began);
    facts_.now = context_.options.now();
    facts_.leader = context_.control.membership().node;
    std::optional<model::Notifications> next;
    const auto assess = [&] {
      next = tracker_.look(*view, status::assess(*view, facts_).problems, facts_.now, passed);
      if (*next == view->cluster()->notifications) next.reset();
      return Status();
    };
    SKEP_CO_TRY(co_await read.run(assess));
    const Nanoseconds took = base::mono_time() - began;
    if (next) {
      const model::FeatureRequest write = request_for(*next);
      SKEP_CO_TRY(co_await context_.control.write(write));
    }
    co_return std::max(std::min(delay / kLooksPerDelay, kLookPeriodMax), took * kRestFactor);
  }

 private:
  api::Context& context_;
  IncidentTracker tracker_;
  status::Facts facts_{};
  std::optional<base::MonoTime> asked_at_, looked_at_;
};

asio::awaitable<void> keep_looking(api::Context& context) {
  while (true) {
    Lookout lookout(context);
    while (const store::Row<model::Cluster> cluster = cluster_to_serve(context)) {
      const Result<Nanoseconds> rest =
          co_await async::catching(lookout.look(delay_of(cluster->notifications)));
      if (!rest && rest.error().kind != ErrorKind::conflict)
        base::log_warning("notify", "can't record the problems: " + rest.error().message);
      co_await async::sleep_for(rest.value_or(kLookPeriodMax));
    }
    co_await context.control.cluster_changes().changed();
  }
}

// This leader's attempts with one receiver.
struct Attempts {
  bool is_sending = false;
  base::MonoTime next_at{};
  Nanoseconds retry_delay = kRetryFirst;
  uint64_t delivered = 0;  // as in the receiver, which lags if it can't be written
};

asio::awaitable<void> send_to(api::Context& context, model::Receiver receiver, Message message,
                              std::shared_ptr<Attempts> attempts) {
  // A leader that is cut off must neither say that all is well, nor repeat its successor.
  const Status leads = co_await context.control.fresh();
  if (leads && cluster_to_serve(context)) {
    const Status sent = co_await deliver(context, receiver, message);
    if (sent && !message.notices.empty()) attempts->delivered = message.notices.back().number;
    const bool is_ping = receiver.format == model::Receiver::Format::ping;
    attempts->next_at = base::mono_time() + (!sent     ? attempts->retry_delay
                                             : is_ping ? kPingPeriod
                                                       : Nanoseconds());
    attempts->retry_delay = sent ? kRetryFirst : std::min(attempts->retry_delay * 2, kRetryMax);
    const auto note = [&](model::Notifications& state) {
      model::Receiver* stored = find_receiver(state, receiver.name).value_or(nullptr);
      if (!stored || stored->url != receiver.url) return Status();  // it was removed meanwhile
      stored->delivered = std::max(stored->delivered, attempts->delivered);
      stored->failure = sent ? "" : sent.error().message;
      trim_notices(state);
      return Status();
    };
    const Status noted = co_await change_state(context, note);
    if (!noted) base::log_warning("notify", "can't record a delivery: " + noted.error().message);
  }
  attempts->is_sending = false;
}

asio::awaitable<void> keep_sending(api::Context& context, async::CoroutineGroup& group) {
  std::map<std::string, std::shared_ptr<Attempts>> all;  // by name and URL
  async::Signal& changes = context.control.cluster_changes();
  while (true) {
    const store::Row<model::Cluster> cluster = cluster_to_serve(context);
    const auto former = std::exchange(all, {});
    const model::Notifications none;
    for (model::Receiver receiver : (cluster ? cluster->notifications : none).receivers) {
      const std::string key = receiver.name + " " + receiver.url;
      const auto attempts = all[key] =
          former.contains(key) ? former.at(key) : std::make_shared<Attempts>();
      if (attempts->is_sending || base::mono_time() < attempts->next_at) continue;
      receiver.delivered = std::max(receiver.delivered, attempts->delivered);
      const bool is_ping = receiver.format == model::Receiver::Format::ping;
      Message message =
          is_ping ? Message() : message_for(cluster->notifications, receiver, sender_name(context));
      if (!is_ping && message.notices.empty()) continue;
      attempts->is_sending = true;
      group.start(send_to(context, std::move(receiver), std::move(message), attempts));
    }
    co_await (cluster ? changes.changed_within(kRetryFirst) : changes.changed());
  }
}

}  // namespace

asio::awaitable<Status> change_state(api::Context& context,
                                     std::function<Status(model::Notifications&)> edit) {
  for (int tries = 1;; ++tries) {
    SKEP_CO_TRY(co_await context.control.fresh());
    SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
    model::Notifications state = store->cluster()->notifications;
    SKEP_CO_TRY(edit(state));
    if (state == store->cluster()->notifications) co_return Status();
    const model::FeatureRequest write = request_for(state);
    const Result<std::string> written = co_await context.control.write(write);
    if (written) co_return Status();
    if (written.error().kind != ErrorKind::conflict || tries == kWriteTriesMax)
      co_return fail(written.error());
  }
}

void start_leader_work(api::Context& context, async::CoroutineGroup& group) {
  async::spawn(context.loop.get_executor(),
               keep_looking(context));  // gather_facts() can't be cancelled
  group.start(keep_sending(context, group));
}

}  // namespace skep::notify
