// A snapshot travels through the manager that runs its job, in two API tunnels, so the nodes need no
// port and no trust of each other. What they answer is hostile input, and is bounded.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/daemon/leader.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>

#include "core/data/operations.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/remote/node_call.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/log.hpp"
#include "features/standby/daemon/wire.hpp"
#include "features/standby/rules/requests.hpp"

namespace skep::standby {
namespace {

namespace asio = boost::asio;
using asio::experimental::awaitable_operators::operator||;
using model::NodeId, model::StandbyFailure;
using std::chrono::milliseconds, std::chrono::minutes, std::chrono::seconds;
using Attempt = asio::awaitable<StandbyFailure>;

constexpr size_t kDriverNameBytesMax = 255;
constexpr size_t kJobsMax = 16;  // besides switches; each has up to two tunnels
constexpr milliseconds kLookPeriod{250}, kWatchPeriod{250}, kStopCheckPeriod{20};
constexpr seconds kIdlePeriod{2}, kLeaseRenewalPeriod{5};
constexpr int kLookRestFactor = 10;
// How long a job may see no byte. A large snapshot takes minutes to reach a slow disk.
constexpr minutes kStallMax{10}, kStallMaxWhileStopped{1};
constexpr minutes kStopMax{60};  // for the tasks of a switch; far above a usual grace period
constexpr minutes kPullPeriod{30};

StandbyFailure failure_at(NodeId node, std::string text) {
  return {StandbyFailure::Kind::other, node, std::move(text)};
}

// One request of wire.hpp.
class NodeCall {
 public:
  explicit NodeCall(NodeId node) : node_(node) {}

  Attempt open(api::Context& context, std::string action, nlohmann::json body) {
    const Status opened =
        co_await call_.open(context, node_, std::string(kNodePath) + action, api::json_text(body));
    co_return opened ? StandbyFailure() : unreached(opened.error());
  }

  Attempt finish() {
    const Result<std::string> text = co_await call_.finish();
    co_return text ? conclude(*text) : failure_at(node_, text.error().message);
  }

  // Passes the node's stream on to `receiver`, and returns the first failure of either.
  Attempt relay_to(NodeCall& receiver, std::function<void()> on_piece) {
    StandbyFailure failure;
    const auto has_sent = [&](const Result<std::string>& text) {
      failure = text ? conclude(*text) : failure_at(node_, text.error().message);
      return !failure;
    };
    const api::NodeCall::Relay relay{.has_sent = has_sent, .on_piece = std::move(on_piece)};
    const std::optional<Result<std::string>> text = co_await call_.relay_to(receiver.call_, relay);
    if (!text) co_return failure;
    co_return *text ? receiver.conclude(**text) : failure_at(receiver.node_, text->error().message);
  }

  Outcome outcome;

 private:
  // The status names the node itself.
  StandbyFailure unreached(const Error& error) const {
    return failure_at(node_, "it can't be asked (" + error.message + ")");
  }

  StandbyFailure conclude(const std::string& text) {
    outcome = decode<Outcome>(text).value_or(Outcome{.text = "its answer is malformed"});
    if (outcome.kind == StandbyFailure::Kind::none) return {};
    return {outcome.kind > StandbyFailure::Kind::lacks_base ? StandbyFailure::Kind::other
                                                            : outcome.kind,
            node_, outcome.text};
  }

  const NodeId node_;
  api::NodeCall call_;
};

asio::awaitable<void> renew_lease(api::Context& context, manager::LeaseVolumes renewal) {
  const Result<std::string> renewed = co_await context.control.write(renewal);
  if (!renewed && renewed.error().kind != ErrorKind::not_found)
    base::log_warning("standby", "a volume lease isn't renewed: " + renewed.error().message);
}

// The actions of one job that has begun.
class Runner {
 public:
  Runner(api::Context& context, Job& job) : context_(context), job_(job) {}

  Attempt run() {
    const auto first = co_await (act() || watch());
    co_return first.index() == 0 ? std::get<0>(first) : std::get<1>(first);
  }

 private:
  Attempt act() {
    for (const Action& action : job_.actions) {
      progress_at_ = base::mono_time();
      Attempt work = action.kind == Action::Kind::order      ? order(action)
                     : action.kind == Action::Kind::transfer ? transfer(action)
                                                             : await_stop(action);
      const StandbyFailure failure = co_await std::move(work);
      if (failure) co_return failure;
    }
    co_return StandbyFailure();
  }

  Attempt order(Action action) {
    for (Order::Volume& volume : action.order.volumes) volume.labels = labels_[volume.name];
    NodeCall call(action.node);
    StandbyFailure failure = co_await call.open(context_, "order", action.order);
    if (!failure) failure = co_await call.finish();
    labels_ = std::move(call.outcome.labels);
    for (model::StandbyChange::Row& row : job_.begin.rows) {
      const auto found = call.outcome.drivers.find(row.id.str());
      if (found != call.outcome.drivers.end())
        row.driver = found->second.substr(0, kDriverNameBytesMax);
    }
    // Only the node with the live volumes can say that they need a conversion.
    if (action.node == job_.begin.node && failure.kind == StandbyFailure::Kind::unconverted)
      failure.kind = StandbyFailure::Kind::other;
    co_return failure;
  }

  Attempt transfer(const Action& action) {
    NodeCall sender(action.node), receiver(job_.begin.node);
    StandbyFailure failure = co_await receiver.open(context_, "receive", action.transfer);
    if (!failure) failure = co_await sender.open(context_, "send", action.transfer);
    if (failure) co_return failure;
    failure = co_await sender.relay_to(receiver, [this] { progress_at_ = base::mono_time(); });
    if (failure) failure.kind = StandbyFailure::Kind::other;
    co_return failure;
  }

  Attempt await_stop(const Action& action) {
    const base::MonoTime deadline = base::mono_time() + kStopMax;
    for (;; co_await async::sleep_for(kStopCheckPeriod)) {
      const store::View* view = context_.control.store();
      const store::Row<model::Standby> row = own_row();
      if (!row || row->epoch != job_.begin.epoch) continue;  // watch() ends that
      const store::Row<model::Operation> lease = view->get(row->lease);
      if (!lease || !is_up(*view, action.node) || base::mono_time() > deadline)
        co_return failure_at(action.node, "its tasks weren't seen to stop");
      if (data::wait_reason(*view, *lease).empty()) co_return StandbyFailure();
      progress_at_ = base::mono_time();
    }
  }

  store::Row<model::Standby> own_row() const {
    const store::View* view = context_.control.store();
    return view ? view->get(job_.begin.rows.front().id) : nullptr;
  }

  // Keeps a switch's tasks stopped. Returns when the job should be given up.
  Attempt watch() {
    for (base::MonoTime renewed_at = base::mono_time();;) {
      co_await async::sleep_for(kWatchPeriod);
      const store::Row<model::Standby> row = own_row();
      if (!row || row->epoch > job_.begin.epoch) co_return failure_at({}, "another job has begun");
      if (base::mono_time() - progress_at_ > (row->lease ? kStallMaxWhileStopped : kStallMax))
        co_return failure_at(job_.begin.node, "the copy has stalled; check the disks and the link");
      if (!row->lease || base::mono_time() - renewed_at < kLeaseRenewalPeriod) continue;
      renewed_at = base::mono_time();
      async::spawn(context_.loop.get_executor(), renew_lease(context_, {{.id = row->lease}}));
    }
  }

  api::Context& context_;
  Job& job_;                                     // gets the drivers that a check finds
  std::map<std::string, model::Labels> labels_;  // from the last order, for the next
  base::MonoTime progress_at_ = base::mono_time();
};

// Has the standby's node fetch an image, so that a takeover needn't wait for it.
asio::awaitable<void> prefetch(api::Context& context, NodeId node, ImageWish wish) {
  NodeCall call(node);
  StandbyFailure failure = co_await call.open(context, "pull", wish);
  if (!failure) {
    const auto finished = co_await async::within(kPullPeriod, call.finish());
    failure = finished.value_or(failure_at(node, "it takes too long"));
  }
  if (failure)
    base::log_warning("standby",
                      "a standby's node can't fetch " + wish.image + ": " + failure.text);
}

class Leader {
 public:
  explicit Leader(api::Context& context) : context_(context) {}

  asio::awaitable<void> run() {
    while (true) {
      const model::Nanoseconds rest = co_await look();
      co_await async::sleep_for(rest);
      if (!std::exchange(has_news_, false)) co_await ended_.changed_within(kLookPeriod);
    }
  }

 private:
  // Returns how long to rest at least.
  asio::awaitable<model::Nanoseconds> look() {
    while (!context_.control.store() ||
           context_.control.leader() != context_.control.membership().node)
      co_await context_.control.cluster_changes().changed();
    if (!context_.control.store()->first<model::Standby>([](const auto&) { return true; }))
      co_return kIdlePeriod;
    const base::MonoTime began = base::mono_time();
    const Status looked = co_await async::catching(start_due_jobs());
    if (!looked) base::log_warning("standby", "can't find the due jobs: " + looked.error().message);
    co_return std::min<model::Nanoseconds>((base::mono_time() - began) * kLookRestFactor,
                                           kIdlePeriod);
  }

  asio::awaitable<Status> start_due_jobs() {
    api::LargeRead read = co_await api::LargeRead::begin(context_);
    SKEP_CO_TRY_ASSIGN(const store::View* view, read.store());
    // Promotions and switches come first, and then the set that has waited longest.
    std::multimap<std::pair<bool, model::WallTime>, Job> due;
    const auto find = [&due, view, busy = running_, now = context_.options.now()] {
      for (const Set& set : sets_in(*view)) {
        std::optional<Job> job = due_promotion(*view, set, now);
        const auto is_busy = [&](const auto& row) {
          return busy.contains({row->id, true}) || (!job && busy.contains({row->id, false}));
        };
        if (std::ranges::any_of(set.rows, is_busy)) continue;
        if (!job) job = next_job(*view, set, now);
        if (job)
          due.emplace(std::pair(job->begin.job != JobKind::switch_over && !job->begin.is_automatic,
                                set.latest().ended_at),
                      *job);
      }
      return Status();
    };
    SKEP_CO_TRY(co_await read.run(find));
    for (const auto& [rank, job] : due) {
      if (rank.first && running_.size() >= kJobsMax) break;
      running_.insert({job.begin.rows.front().id, job.begin.is_automatic});
      async::spawn(context_.loop.get_executor(), run_due(job));
    }
    co_return Status();
  }

  asio::awaitable<void> run_due(Job job) {
    const model::StandbyId id = job.begin.rows.front().id;
    const Status done = co_await async::catching(run_job(context_, job));
    if (done && job.begin.job == JobKind::copy) prefetch_images(id, job.begin.node);
    if (job.begin.is_automatic)
      base::log_warning("standby",
                        done ? "a copy was promoted, because its volume's node fell silent"
                             : "a promotion has failed: " + done.error().message);
    // A job that can't even begin leaves no failure in its rows, which would delay the next.
    const seconds backoff =
        done || done.error().kind == ErrorKind::precondition ? seconds(0) : kIdlePeriod;
    co_await async::sleep_for(backoff);
    running_.erase({id, job.begin.is_automatic});
    has_news_ = true;
    ended_.notify();
  }

  void prefetch_images(model::StandbyId id, NodeId node) {
    const store::View* view = context_.control.store();
    const store::Row<model::Standby> row = view ? view->get(id) : nullptr;
    std::erase_if(pulled_at_,
                  [](const auto& one) { return base::mono_time() - one.second > kPullPeriod; });
    for (const std::string& name : row ? row->services : std::vector<std::string>()) {
      const store::Row<model::Service> service = view->service_by_name(name);
      const store::Row<model::ServiceSpec> spec = service ? view->spec_of(*service) : nullptr;
      if (spec &&
          pulled_at_.try_emplace({node, spec->task.container.image}, base::mono_time()).second)
        async::spawn(
            context_.loop.get_executor(),
            prefetch(context_, node, {spec->task.container.image, spec->task.registry_auth}));
    }
  }

  api::Context& context_;
  // The first row of each set that has a job, and whether that is a promotion.
  std::set<std::pair<model::StandbyId, bool>> running_;
  std::map<std::pair<NodeId, std::string>, base::MonoTime> pulled_at_;
  async::Signal ended_{context_.loop.get_executor()};
  bool has_news_ = false;  // a job has ended since the last look
};

}  // namespace

asio::awaitable<Status> run_job(api::Context& context, Job job) {
  const model::FeatureRequest begin = request_for(job.begin);
  SKEP_CO_TRY(co_await context.control.write(begin));
  Runner runner(context, job);
  StandbyFailure failure = co_await runner.run();
  if (!failure) {
    const model::FeatureRequest success = request_for(job.end(failure));
    const Result<std::string> ended = co_await context.control.write(success);
    if (ended) co_return Status();
    failure = failure_at(NodeId(), ended.error().message);
  }
  const model::FeatureRequest end = request_for(job.end(failure));
  SKEP_CO_TRY(co_await context.control.write(end));
  co_return fail(ErrorKind::precondition, failure.text);
}

void start_leader_work(api::Context& context, async::CoroutineGroup&) {
  const auto leader = std::make_shared<Leader>(context);
  async::spawn(context.loop.get_executor(), leader->run(),
               leader);  // a LargeRead can't be cancelled
}

}  // namespace skep::standby
