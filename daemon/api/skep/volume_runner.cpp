// One StepRun for each operation's present step. A node's answers are hostile input: they decide nothing
// about another node, except for the files and labels of a copy.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/volume_runner.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <set>

#include "core/data/operations.hpp"
#include "core/rules/mounts.hpp"
#include "core/store/volumes.hpp"
#include "daemon/api/skep/volume_heirs.hpp"
#include "daemon/api/skep/volume_orders.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

using ChangeKind = model::OperationChange::Kind;
using StepKey = std::pair<model::OperationId, model::Operation::Step>;

constexpr std::chrono::seconds kProgressPeriod{1};
// For what no change of an operation's row announces, such as the end of a step that is to be repeated.
constexpr std::chrono::seconds kRescanPeriod{1};
// For how long an action is repeated while its node can't be reached, as after an election, or is still
// cleaning up after the last leader.
constexpr std::chrono::seconds kRepeatMax{20};
constexpr std::chrono::milliseconds kRepeatPause{200};
// How long an action may show no progress. A node limits its own waits, so these only guard against a
// faulty one. Syncing or deleting all files reports nothing, and the node allows an hour for that.
constexpr std::chrono::minutes kSilenceMax{5}, kFlushSilenceMax{65};

// The store, if this node leads.
const store::View* store_if_leading(const Context& context) {
  const store::View* view = context.control.store();
  return view != nullptr && context.control.leader() == context.control.membership().node ? view
                                                                                          : nullptr;
}

// A worker could name any folder or disk of the target. So the driver and options that it reports need the
// word of the managers (`known`), or of the target. Returns nullopt if they have neither.
std::optional<VolumeSettings> confirmed(VolumeSettings reported,
                                        const std::optional<model::VolumeDriverConfig>& known,
                                        const VolumeOutcome& target) {
  if (model::is_plain_volume({reported.driver}) &&
      reported.options.size() == reported.options.count("size"))
    return reported;
  if (target.exists && target.settings.driver == reported.driver &&
      target.settings.options == reported.options)
    return reported;
  if (!known || known->options != reported.options) return std::nullopt;
  const std::string name(model::volume_driver_name(known->name));
  if ((name == model::kLocalVolumeDriver) != (reported.driver == model::kLocalVolumeDriver))
    return std::nullopt;
  reported.driver =
      name;  // a node reports a driver by its own name, and this may be from skepd.toml
  return reported;
}

// A report that is lost is no harm: the next one follows.
asio::awaitable<void> write_progress(Context& context, model::OperationChange change) {
  std::ignore = co_await context.control.write(change);
}

class StepRun {
 public:
  StepRun(Context& context, model::Operation operation)
      : context_(context), operation_(std::move(operation)) {}

  asio::awaitable<Status> run() {
    using asio::experimental::awaitable_operators::operator||;
    SKEP_CO_TRY(co_await context_.control.fresh());  // a new leader may have yet to apply its log
    const store::Row<model::Operation> row = current_row();
    const auto actions = row ? data::actions_of(*context_.control.store(), *row) : std::nullopt;
    if (!actions) co_return Status();
    operation_ = *row;
    const auto first = co_await (async::catching(act(*actions)) || watch());
    const Status done = first.index() == 0 ? std::get<0>(first) : std::get<1>(first);
    model::OperationChange finish = change(ChangeKind::finish);
    finish.operation.bytes = needs_.bytes;
    if (!done) finish.operation.failure = done.error().message;
    while (current_row()) {
      const Result<std::string> written = co_await context_.control.write(finish);
      if (written) co_return co_await context_.control.fresh();
      if (!current_row()) break;
      base::log_warning(
          "api", "can't finish a step of " + operation_.purpose + ": " + written.error().message);
      co_await async::sleep_for(kRescanPeriod);
    }
    co_return Status();
  }

 private:
  using Kind = data::Action::Kind;

  // Null unless this node leads, and the operation is still at this step. One that has gained a volume
  // goes through its steps again.
  store::Row<model::Operation> current_row() const {
    const store::View* view = store_if_leading(context_);
    const store::Row<model::Operation> row = view != nullptr ? view->get(operation_.id) : nullptr;
    return row && row->step == operation_.step && row->volumes == operation_.volumes ? row
                                                                                     : nullptr;
  }

  model::OperationChange change(ChangeKind kind) const {
    return {kind, {.id = operation_.id, .step = operation_.step}};
  }

  std::string hostname(model::NodeId id) const {
    const store::View* view = context_.control.store();
    const store::Row<model::Node> node = view != nullptr ? view->node(id) : nullptr;
    return node ? node->description.hostname : id.str();
  }

  void allow(std::chrono::minutes silence) { deadline_ = base::mono_time() + silence; }

  // Reports the progress. Returns when the actions should be given up.
  asio::awaitable<Status> watch() {
    uint64_t reported = 0;
    for (base::MonoTime reported_at = base::mono_time();;) {
      co_await context_.control.cluster_changes().changed_within(kProgressPeriod);
      if (!current_row()) co_return fail(ErrorKind::cancelled, "it was interrupted");
      if (base::mono_time() > deadline_)
        co_return fail(ErrorKind::deadline, "it has stalled; check the nodes' disks and links");
      model::OperationChange progress = change(ChangeKind::progress);
      progress.operation.done_bytes = earlier_bytes_ + action_bytes_;
      if (operation_.step != model::Operation::Step::working ||
          progress.operation.done_bytes == reported ||
          base::mono_time() - reported_at < kProgressPeriod)
        continue;
      reported = progress.operation.done_bytes;
      reported_at = base::mono_time();
      async::spawn(context_.loop.get_executor(), write_progress(context_, progress));
    }
  }

  asio::awaitable<Status> act(const std::vector<data::Action>& actions) {
    Status first;
    for (const data::Action& action : actions) {
      const Status done = co_await repeating(action, &StepRun::carry_out);
      earlier_bytes_ += std::exchange(action_bytes_, 0);
      if (first) first = done;
      if (!first && operation_.step != model::Operation::Step::settling) co_return first;
    }
    // No task uses a finished copy yet, so someone may have removed it during a later one.
    for (size_t at = 0; first && at + 1 < actions.size(); ++at) {
      if (actions[at].kind == Kind::copy)
        first = co_await repeating(actions[at], &StepRun::find_copy);
    }
    co_return first;
  }

  bool may_pass(const Error& error, const data::Action& action) const {
    const store::View* view = context_.control.store();
    return (error.kind == ErrorKind::unavailable || error.kind == ErrorKind::busy) &&
           view != nullptr && !store::is_silent(*view, action.node) &&
           !(action.to && store::is_silent(*view, action.to));
  }

  asio::awaitable<Status> repeating(const data::Action& action,
                                    asio::awaitable<Status> (StepRun::*work)(const data::Action&)) {
    Status done = co_await (this->*work)(action);
    const base::MonoTime limit = base::mono_time() + kRepeatMax;
    while (!done && may_pass(done.error(), action) && base::mono_time() < limit) {
      co_await async::sleep_for(kRepeatPause);
      action_bytes_ = 0;
      done = co_await (this->*work)(action);
    }
    co_return done;
  }

  asio::awaitable<Status> carry_out(const data::Action& action) {
    switch (action.kind) {
      case Kind::check_copy:
        return check_copy(action);
      case Kind::copy:
        return copy(action);
      case Kind::mark:
        return tell(action, "mark", kSilenceMax);
      case Kind::check_convert:
        return tell(action, "check-convert", kFlushSilenceMax);
      case Kind::convert:
        return tell(action, "convert", kFlushSilenceMax);
      case Kind::remove:
        break;
    }
    return remove(action);
  }

  asio::awaitable<Status> remove(const data::Action& action) {
    if (action.order.state == data::Mark::State::live) {
      SKEP_CO_TRY_ASSIGN(const VolumeOutcome found,
                         co_await ask(action.node, "describe", order_of(action)));
      if (found.exists) SKEP_CO_TRY(co_await tell(action, "mark", kSilenceMax));
    }
    co_return co_await tell(action, "remove", kFlushSilenceMax);
  }

  void follow_progress(NodeCall& call, std::chrono::minutes silence) {
    allow(silence);
    call.on_progress = [this, silence](uint64_t bytes) {
      action_bytes_ = bytes;
      allow(silence);
    };
  }

  // Like volume_outcome(), but an error says which node it is about.
  Result<VolumeOutcome> outcome_at(model::NodeId node, const Result<std::string>& text) const {
    Result<VolumeOutcome> outcome = volume_outcome(text);
    if (outcome) return outcome;
    const bool is_refusal =
        node == operation_.to && operation_.step != model::Operation::Step::settling;
    return fail(outcome.error().within((is_refusal ? "can't move to " : "node ") + hostname(node)));
  }

  asio::awaitable<Result<VolumeOutcome>> ask(model::NodeId node, std::string what,
                                             VolumeOrder order,
                                             std::chrono::minutes silence = kSilenceMax) {
    NodeCall call;
    follow_progress(call, silence);
    SKEP_CO_TRY(co_await open_order(call, context_, node, std::move(what), std::move(order)));
    const Result<std::string> text = co_await call.finish();
    co_return outcome_at(node, text);
  }

  static VolumeOrder order_of(const data::Action& action) {
    return {.volume = action.volume, .order = action.order};
  }

  asio::awaitable<Status> tell(const data::Action& action, std::string what,
                               std::chrono::minutes silence) {
    SKEP_CO_TRY(co_await ask(action.node, std::move(what), order_of(action), silence));
    co_return Status();
  }

  // The order for the node that is to get a copy.
  asio::awaitable<Result<VolumeOrder>> order_for_target(const data::Action& action) {
    VolumeOrder order = order_of(action);
    const std::string& name = action.volume;
    SKEP_CO_TRY_ASSIGN(const VolumeOutcome source, co_await ask(action.node, "describe", order));
    if (!source.exists)
      co_return fail(ErrorKind::not_found, hostname(action.node) + " has no volume " + name +
                                               "; restore it there, or create it there empty");
    if (!source.is_local)
      co_return fail(ErrorKind::invalid,
                     "volume " + name + " isn't a local volume, and only those are moved");
    SKEP_CO_TRY_ASSIGN(const VolumeOutcome target, co_await ask(action.to, "describe", order));
    const std::optional<VolumeSettings> settings =
        confirmed(source.settings, action.driver, target);
    if (!settings)
      co_return fail(ErrorKind::conflict, "the managers don't know how volume " + name +
                                              " was made; first create it on " +
                                              hostname(action.to) +
                                              " with the same driver and options");
    order.settings = *settings;
    order.replaces_upload = action.replaces_upload;
    co_return order;
  }

  asio::awaitable<Status> check_copy(const data::Action& action) {
    SKEP_CO_TRY_ASSIGN(VolumeOrder order, co_await order_for_target(action));
    SKEP_CO_TRY_ASSIGN(const VolumeOutcome size,
                       co_await ask(action.node, "measure", order_of(action)));
    const agent::VolumeSize all{needs_.bytes + size.bytes, needs_.files + size.files};
    // A volume with a quota gets its own space. The others share the node's disk.
    const bool has_quota = order.settings.options.contains("size");
    order.bytes = has_quota ? size.bytes : all.bytes;
    order.files = has_quota ? size.files : all.files;
    SKEP_CO_TRY(co_await ask(action.to, "check-receive", order));
    needs_ = all;
    co_return Status();
  }

  asio::awaitable<Status> copy(const data::Action& action) {
    SKEP_CO_TRY_ASSIGN(const VolumeOrder order, co_await order_for_target(action));
    NodeCall sender, receiver;
    follow_progress(sender, kSilenceMax);
    SKEP_CO_TRY(co_await open_order(receiver, context_, action.to, "receive", order));
    SKEP_CO_TRY(co_await open_order(sender, context_, action.node, "send", order_of(action)));
    Result<VolumeOutcome> outcome;
    bool is_sent = false;
    const auto has_sent = [&](const Result<std::string>& text) {
      allow(kFlushSilenceMax);
      outcome = outcome_at(action.node, text);
      is_sent = outcome.has_value();
      return is_sent;
    };
    const NodeCall::Relay relay{.has_sent = has_sent, .on_piece = [this] { allow(kSilenceMax); }};
    const std::optional<Result<std::string>> received = co_await sender.relay_to(receiver, relay);
    if (received) outcome = outcome_at(action.to, *received);
    SKEP_CO_TRY(outcome);
    if (is_sent) co_return Status();
    co_return fail(ErrorKind::conflict,
                   hostname(action.to) + " reports a copy before all was sent; see its log");
  }

  asio::awaitable<Status> find_copy(const data::Action& action) {
    SKEP_CO_TRY_ASSIGN(const VolumeOutcome found,
                       co_await ask(action.to, "describe", order_of(action)));
    if (found.is_spare) co_return Status();
    co_return fail(ErrorKind::conflict, "the copy of " + action.volume +
                                            " was removed or used meanwhile; run the move again");
  }

  Context& context_;
  model::Operation operation_;
  base::MonoTime deadline_ = base::mono_time() + kSilenceMax;
  agent::VolumeSize needs_;     // of the volumes that were checked
  uint64_t earlier_bytes_ = 0;  // that the finished actions have read
  uint64_t action_bytes_ = 0;   // that the present one has
};

asio::awaitable<void> run_step(Context& context, model::Operation operation,
                               std::shared_ptr<std::set<StepKey>> running) {
  StepRun step(context, operation);
  const Status done = co_await async::catching(step.run());
  if (!done)  // the next scan begins the step again, if this node still leads
    base::log_info("api",
                   "a step of " + operation.purpose + " has ended early: " + done.error().message);
  running->erase({operation.id, operation.step});
}

}  // namespace

asio::awaitable<void> run_operations(Context& context, async::CoroutineGroup& group) {
  group.start(ask_heirs(context));
  const auto running = std::make_shared<std::set<StepKey>>();
  while (true) {
    bool has_work = false;
    if (const store::View* view = store_if_leading(context)) {
      view->each<model::Operation>([&](const store::Row<model::Operation>& row) {
        if (row->kind == model::Operation::Kind::hold || row->has_ended()) return;
        has_work = true;
        if (running->contains({row->id, row->step}) || !data::actions_of(*view, *row)) return;
        running->emplace(row->id, row->step);
        group.start(run_step(context, *row, running));
      });
    }
    async::Signal& changes = context.control.cluster_changes();
    asio::awaitable<void> wait =
        has_work ? changes.changed_within(kRescanPeriod) : changes.changed();
    co_await std::move(wait);
  }
}

}  // namespace skep::api
