// No container escapes a new fence: the duty is stored before the containers are listed, and a container is listed before
// it looks for duties.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/daemon/node.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "features/fence/daemon/duties.hpp"

namespace skep::fence {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::seconds kCompanionCheckPeriod{1};
constexpr const char* kLock = "fence";

NodeFolders folders_of(const api::Context& context) {
  return {context.options.data_dir, context.options.run_dir, context.options.programs_dir};
}

asio::awaitable<Result<Reply>> tell_with_containers(api::Context& context, const Duty& duty) {
  Telling telling{duty};
  if (duty.step >= Step::guard) {
    for (const api::ContainerRow& container : context.containers.list())
      add_if_covered(*container, telling);
  }
  return tell(folders_of(context), std::move(telling));
}

// Requires: the caller has kLock.
asio::awaitable<Result<Reply>> obey(api::Context& context, Duty order) {
  const NodeFolders folders = folders_of(context);
  SKEP_CO_TRY_ASSIGN(const std::vector<Duty> all, load_duties(folders));
  const auto found = std::ranges::find(all, order.id, &Duty::id);
  std::optional<Duty> stored = found == all.end() ? std::nullopt : std::optional(*found);
  std::optional<Report> seen;
  for (Reply reply;; seen = reply.report) {
    const Duty next = advance(stored, order, seen);
    if (seen && next == stored) co_return reply;
    if (next != stored) SKEP_CO_TRY(co_await store_duty(folders, next));
    stored = next;
    SKEP_CO_TRY_ASSIGN(reply, co_await tell_with_containers(context, next));
  }
}

// Returns how many of this node's own fences pass `test`, and so are lifted. Requires: the caller has kLock.
asio::awaitable<Result<size_t>> lift(api::Context& context, std::function<bool(const Duty&)> test) {
  SKEP_CO_TRY_ASSIGN(std::vector<Duty> all, load_duties(folders_of(context)));
  std::erase_if(all, [&](const Duty& one) {
    return one.step < Step::ask || one.step == Step::done || !test(one);
  });
  for (Duty& duty : all) {
    duty.step = Step::lift;
    SKEP_CO_TRY_ASSIGN(const Reply reply, co_await obey(context, duty));
    if (!reply.report.problem.empty()) co_return fail(ErrorKind::internal, reply.report.problem);
  }
  co_return all.size();
}

// Nothing else shows that these containers are stopped, least of all without a leader.
void report_stops(api::Context& context, const std::vector<Duty>& duties, const Reply& reply) {
  std::set<std::string> names;
  for (const Duty& duty : duties) {
    if (std::ranges::count(reply.stopping, duty.id) == 0) continue;
    Telling telling{duty};
    for (const api::ContainerRow& container : context.containers.list()) {
      if (container->has_process() && add_if_covered(*container, telling))
        names.insert(container->name.substr(0, container->name.rfind('.')));
    }
  }
  const std::string text =
      names.empty()
          ? ""
          : model::join({names.begin(), names.end()}, ", ") +
                " can't work, because its node hears neither of its two witnesses; bring one back "
                "or, if you know that both are off, run `skep standby resume` on that node";
  if (std::exchange(context.shared.stopped_work, text) != text)
    base::log_warning("fence", text.empty() ? "no container is stopped any more" : text);
}

// Tells a new companion everything. `known` is the start of the one that was told last.
asio::awaitable<Status> look(api::Context& context, int64_t& known) {
  const auto lock = co_await context.shared.feature_locks.hold(kLock);
  SKEP_CO_TRY_ASSIGN(std::vector<Duty> live, load_duties(folders_of(context)));
  std::erase_if(live, [](const Duty& one) { return one.step == Step::done; });
  const manager::LocalState state = context.control.membership().state;
  const bool has_left = state == manager::LocalState::inactive;
  Reply reply;
  for (Duty& duty : live) {
    if (has_left)
      duty.step = duty.step == Step::guard || duty.step == Step::lift ? Step::lift : Step::done;
    SKEP_CO_TRY_ASSIGN(reply,
                       co_await (duty.step >= Step::lift ? obey(context, duty)
                                                         : tell_with_containers(context, duty)));
    if (reply.started_at == known && !has_left) break;
  }
  known = reply.started_at;
  report_stops(context, live, reply);
  if (state == manager::LocalState::active) replace_if_outdated(folders_of(context), reply);
  co_return Status();
}

}  // namespace

api::Answer obey_order(api::Context& context, const api::Request& request, api::Exchange&) {
  if (!request.is_routine())
    co_return fail(ErrorKind::denied, "only the managers give such orders");
  SKEP_CO_TRY_ASSIGN(const Duty order, decode<Duty>(request.body));
  if (order.is_trial) {
    SKEP_CO_TRY_ASSIGN(const Reply reply, co_await tell_with_containers(context, order));
    co_return api::Response::json(encode(reply.report));
  }
  const auto lock = co_await context.shared.feature_locks.hold(kLock);
  SKEP_CO_TRY_ASSIGN(const Reply reply, co_await obey(context, order));
  // Managers that have gone back to an older state don't know the last fence of these volumes.
  const auto is_superseded = [&](const Duty& other) {
    return other.id != order.id &&
           std::ranges::find_first_of(other.volumes, order.volumes) != other.volumes.end();
  };
  if (order.step == Step::guard && reply.report.step == Step::guard)
    SKEP_CO_TRY(co_await lift(context, is_superseded));
  co_return api::Response::json(encode(reply.report));
}

api::Answer lift_all(api::Context& context, const api::Request&, api::Exchange&) {
  const auto lock = co_await context.shared.feature_locks.hold(kLock);
  const auto is_guard = [](const Duty& duty) { return duty.step != Step::ask; };
  SKEP_CO_TRY_ASSIGN(const size_t count, co_await lift(context, is_guard));
  const nlohmann::json json = {{"Lifted", count}};
  co_return api::Response::json(encode(json));
}

asio::awaitable<void> keep_companion(api::Context& context) {
  std::string last_problem;
  for (int64_t known = 0;; co_await async::sleep_for(base::until_next(kCompanionCheckPeriod))) {
    const Status looked = co_await look(context, known);
    const std::string problem = looked ? "" : looked.error().message;
    if (std::exchange(last_problem, problem) != problem && !looked)
      base::log_warning("fence", problem);
  }
}

asio::awaitable<Status> gate_container(NodeFolders folders,
                                       std::shared_ptr<const agent::Container> container) {
  if (container->mounts.empty()) co_return Status();
  SKEP_CO_TRY_ASSIGN(const std::vector<Duty> all, load_duties(folders));
  for (const Duty& duty : all) {
    Telling telling{duty};
    if (duty.step != Step::guard || !add_if_covered(*container, telling)) continue;
    SKEP_CO_TRY_ASSIGN(const Reply reply, co_await tell(folders, telling));
    if (!reply.report.problem.empty()) co_return fail(ErrorKind::unavailable, reply.report.problem);
    if (duty.task && !reply.report.has_lease)
      co_return fail(ErrorKind::unavailable, "waiting for an answer from its witnesses");
  }
  co_return Status();
}

}  // namespace skep::fence
