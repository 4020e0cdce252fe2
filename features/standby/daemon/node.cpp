// A node's half of the jobs. rules/orders.hpp decides, and agent::VolumeSnapshots acts.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/text.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "daemon/agent/images/task_images.hpp"
#include "daemon/agent/volumes/volume_snapshots.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/remote/node_call.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/log.hpp"
#include "features/standby/daemon/wire.hpp"

namespace skep::standby {
namespace {

namespace asio = boost::asio;
using Done = asio::awaitable<Status>;

// A container releases its volumes a moment after its task is reported as stopped.
constexpr std::chrono::seconds kUnmountWait{10};
constexpr std::chrono::milliseconds kUnmountCheckPeriod{20};

asio::awaitable<Result<std::vector<Found>>> look(api::Context& context, const Order& order) {
  std::vector<Found> all;
  for (const Order::Volume& wanted : order.volumes) {
    Found& found = all.emplace_back();
    if (!context.volumes.find(wanted.name)) continue;
    const Result<agent::SnapshotFacts> seen =
        co_await context.copies.snapshots().facts(wanted.name);
    if (!seen && seen.error().kind != ErrorKind::not_found) co_return fail(seen.error());
    const agent::SnapshotFacts facts = seen.value_or(agent::SnapshotFacts());
    SKEP_CO_TRY_ASSIGN(const agent::Volume volume, context.volumes.find(wanted.name));
    found = {true, facts.can_send, facts.is_mounted, volume.mark, facts.snapshots,
             "",   false,          seen.has_value()};
    const bool is_replaceable = wanted.replaces_upload && volume.mark.standby.empty();
    if (is_replaceable && volume.data.state == data::Mark::State::spare) {
      found.is_upload = true;
      found.is_mounted = false;  // only stopped containers can refer to a spare
    } else if (is_replaceable && volume.labels.contains(model::kStackFolderLabel)) {
      SKEP_CO_TRY_ASSIGN(found.is_upload,
                         co_await context.copies.snapshots().is_unwritten(wanted.name));
    }
    for (const std::string& holder : volume.holders) {
      const auto user = context.containers.find(holder);
      if (user && (*user)->standalone && (*user)->has_process())
        found.standalone_user = (*user)->name;
    }
  }
  co_return all;
}

Done create(api::Context& context, const Order& order, const Step& step) {
  const Order::Volume& wanted =
      *std::ranges::find(order.volumes, step.volume, &Order::Volume::name);
  agent::VolumeSpec spec{wanted.name, wanted.driver.name, wanted.driver.options, wanted.labels};
  spec.labels.erase(agent::kSpareVolumeLabel);
  spec.mark = step.mark;
  SKEP_CO_TRY_ASSIGN(const agent::Volume made, co_await context.volumes.create(spec));
  if (made.mark == step.mark) co_return Status();
  co_return fail(ErrorKind::conflict, "volume " + made.name + " exists there with other data");
}

// `moment` has the volumes and snapshots of all steps `take` that end with this one.
Done take_step(api::Context& context, const Order& order, const Step& step,
               std::map<std::string, std::string> moment) {
  agent::VolumeSnapshots& snapshots = context.copies.snapshots();
  const std::string& volume = step.volume;
  switch (step.kind) {
    case Step::Kind::create:
      return create(context, order, step);
    case Step::Kind::mark:
      return snapshots.mark(volume, step.mark);
    case Step::Kind::take:
      return snapshots.take(std::move(moment));
    case Step::Kind::remove_snapshot:
      return snapshots.remove_snapshot(volume, step.snapshot);
    case Step::Kind::revert:
      return snapshots.revert(volume, step.snapshot);
    case Step::Kind::clone:
      return snapshots.clone(volume, step.snapshot, step.clone);
    case Step::Kind::discard:
      break;
  }
  return snapshots.discard(volume);
}

Done obey_alone(api::Context& context, const Order& order, Outcome& outcome) {
  SKEP_CO_TRY_ASSIGN(std::vector<Found> found, co_await look(context, order));
  const base::MonoTime deadline = base::mono_time() + kUnmountWait;
  while (needs_unmounted(order.kind) && std::ranges::any_of(found, &Found::is_mounted) &&
         base::mono_time() < deadline) {
    co_await async::sleep_for(kUnmountCheckPeriod);
    SKEP_CO_TRY_ASSIGN(found, co_await look(context, order));
  }
  const auto steps = steps_for(order, found, context.options.now());
  if (!steps) {
    outcome.kind = steps.error().kind;
    co_return fail(ErrorKind::conflict, steps.error().text);
  }
  std::map<std::string, std::string> moment;
  for (size_t at = 0; at < steps->size(); ++at) {
    const Step& step = (*steps)[at];
    if (step.kind == Step::Kind::take) moment[step.volume] = step.snapshot;
    if (!moment.empty() && at + 1 < steps->size() && (*steps)[at + 1].kind == Step::Kind::take)
      continue;
    SKEP_CO_TRY(co_await take_step(context, order, step, moment));
    moment.clear();
    if (step.kind == Step::Kind::clone)
      base::log_warning("standby",
                        "volume " + step.volume +
                            " may have had data that no other node has; that is now in volume " +
                            step.clone);
  }
  for (const Order::Volume& wanted : order.volumes) {
    const Result<agent::Volume> volume = context.volumes.find(wanted.name);
    if (volume && order.kind == Order::Kind::take) outcome.labels[wanted.name] = volume->labels;
    if (volume && order.kind == Order::Kind::check &&
        volume->driver != model::kSnapshotVolumeDriver)
      outcome.drivers[wanted.standby] = volume->driver;
  }
  co_return Status();
}

Done obey(api::Context& context, const std::string& body, Outcome& outcome) {
  SKEP_CO_TRY_ASSIGN(const Order order, decode<Order>(body));
  if (order.volumes.empty() || order.kind > Order::Kind::drop)
    co_return fail(ErrorKind::unimplemented, "this skepd doesn't know the order; upgrade it");
  if (only_reads(order.kind)) co_return co_await obey_alone(context, order, outcome);
  std::vector<std::string> names;
  for (const Order::Volume& one : order.volumes) names.push_back(one.name);
  const std::function<Done()> work = [&] { return obey_alone(context, order, outcome); };
  co_return co_await context.copies.snapshots().exclusively(names, work);
}

asio::awaitable<Result<std::optional<std::string>>> next_piece(api::Exchange& exchange) {
  co_return co_await exchange.read_raw();
}

Done transfer(api::Context& context, const std::string& body, End end, api::Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const Transfer wanted, decode<Transfer>(body));
  const agent::SnapshotTransfer named{
      wanted.name, snapshot_name(wanted.standby, wanted.epoch),
      wanted.base == 0 ? "" : snapshot_name(wanted.standby, wanted.base)};
  const drivers::Sink sink = [&](std::string piece) {
    return exchange.write_raw(api::framed(/*is_stderr=*/false, piece));
  };
  const drivers::Source source = [&] { return next_piece(exchange); };
  SKEP_CO_TRY_ASSIGN(const agent::Volume volume, context.volumes.find(wanted.name));
  if (!may_transfer(wanted, volume.mark, end))
    co_return fail(ErrorKind::conflict, "volume " + wanted.name + " has had a newer order");
  agent::VolumeSnapshots& snapshots = context.copies.snapshots();
  Done work = end == End::sender ? snapshots.send(named, sink) : snapshots.receive(named, source);
  co_return co_await std::move(work);
}

Done pull(api::Context& context, const std::string& body) {
  SKEP_CO_TRY_ASSIGN(const ImageWish wish, decode<ImageWish>(body));
  const Result<agent::Image> present = co_await context.images.find(wish.image);
  if (present || present.error().kind != ErrorKind::not_found) co_return Status();
  const std::function<void(const agent::PullProgress&)> no_progress;
  const auto auth = agent::registry_auth(wish.registry_auth);
  SKEP_CO_TRY(co_await context.images.pull(wish.image, auth, no_progress));
  co_return Status();
}

}  // namespace

api::Answer serve_node(api::Context& context, const api::Request& request,
                       api::Exchange& exchange) {
  if (!request.is_routine())
    co_return fail(ErrorKind::denied, "only the managers give such orders; use `skep standby`");
  const std::string& action = request.parameter("action");
  if (!model::is_among(action, "order send receive pull"))
    co_return fail(ErrorKind::not_found, "page not found");
  if (!co_await exchange.hijack(api::kMultiplexed)) co_return api::Response::sent();
  Outcome outcome;
  Done work = action == "order" ? obey(context, request.body, outcome)
              : action == "pull"
                  ? pull(context, request.body)
                  : transfer(context, request.body, action == "send" ? End::sender : End::receiver,
                             exchange);
  const Status done = co_await async::catching(std::move(work));
  if (done) outcome.kind = model::StandbyFailure::Kind::none;
  if (!done) outcome.text = done.error().message;
  const nlohmann::json json = outcome;
  co_await api::send_outcome(exchange, api::json_text(json));
  co_return api::Response::sent();
}

}  // namespace skep::standby
