// A node that is down gets no new action, but one that was delayed may still reach it.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/operations.hpp"

#include <fmt/core.h>

#include "core/data/adopt.hpp"
#include "core/data/moves.hpp"
#include "core/store/volumes.hpp"

namespace skep::sim {
namespace {

using model::Operation;
using ChangeKind = model::OperationChange::Kind;
using MarkState = data::Mark::State;

constexpr const char* kKindNames[] = {"hold", "move", "redirect", "convert", "remove"};
constexpr const char* kStepNames[] = {"working", "checking", "stopping", "settling", "ended"};

tl::unexpected<Error> refusal(const std::string& text) {
  return fail(ErrorKind::conflict, text);
}

}  // namespace

Result<model::OperationId> Operations::write(const model::OperationChange& change) {
  return machines_.write(data::change_operation, change, machines_.world().ids(),
                         machines_.world().now());
}

Result<model::OperationId> Operations::begin(const Operation& wish) {
  if (wish.kind == Operation::Kind::redirect) {
    SKEP_TRY_ASSIGN(const auto names,
                    data::volumes_to_move(machines_.view(), wish.volumes[0], wish.node, wish.to));
    for (const std::string& name : names) {
      if (!machines_.disks.contains({wish.to, name})) return refusal("it has no volume " + name);
    }
  }
  return write({ChangeKind::begin, wish});
}

Status Operations::call_off(model::OperationId id) {
  return write({ChangeKind::call_off, {.id = id}}).map([](auto) {});
}

Status Operations::run(const Operation& wish) {
  SKEP_TRY_ASSIGN(const model::OperationId id, begin(wish));
  while (!machines_.view().get(id)->has_ended()) {
    step();
    machines_.obey();
  }
  const store::Row<Operation> row = machines_.view().get(id);
  return row->failure.empty() ? Status() : refusal(row->failure);
}

bool Operations::is_current(const Run& run) const {
  const store::Row<Operation> row = machines_.view().get(run.operation.id);
  return row && row->step == run.operation.step && row->volumes == run.operation.volumes;
}

bool Operations::step() {
  bool has_work = false;
  for (const data::DataRow& row : data::left_to_heirs(machines_.view())) {  // as volume_heirs.cpp
    const Place place{row->heir, row->name};
    if (store::is_silent(machines_.view(), row->heir) || !machines_.disks.contains(place) ||
        machines_.extras[place].data.id != row->id || machines_.is_spare(place) ||
        machines_.is_copy(place))
      continue;
    must(machines_.note({.record = {.id = row->id, .name = row->name, .node = row->heir}}));
    on_found({row->node, row->name}, row->heir);
  }
  running_.remove_if([this](const Run& run) { return !is_current(run); });
  machines_.view().each<Operation>([&](const store::Row<Operation>& row) {
    has_work |= row->kind != Operation::Kind::hold && !row->has_ended();
    if (std::ranges::any_of(running_, [&](const Run& run) { return run.operation.id == row->id; }))
      return;
    if (auto actions = data::actions_of(machines_.view(), *row))
      running_.push_back({*row, std::move(*actions)});
  });
  if (has_work) machines_.world().pass(std::chrono::milliseconds(100));
  running_.remove_if([this](Run& run) { return !is_current(run) || advance(run); });
  return has_work;
}

void Operations::abandon() {
  for (const Run& run : std::exchange(running_, {})) {
    if (run.done == run.actions.size()) continue;
    if (const Result<Request> request = request_for(run.actions[run.done]))
      late_.push_back(*request);
  }
}

void Operations::resume() {
  for (const Request& request : std::exchange(late_, {}))
    machines_.trace("a late action on " + request.action.volume + ": " +
                    test::outcome(obey(request, Fault::none)));
}

bool Operations::advance(Run& run) {
  if (run.done == run.actions.size()) return finish(run), true;
  const Status done = attempt(run.actions[run.done++]);
  if (run.status) run.status = done;
  if (done || run.operation.step == Operation::Step::settling) return false;
  return finish(run), true;
}

void Operations::finish(Run& run) {
  const Operation& was = run.operation;
  for (size_t at = 0; run.status && at + 1 < run.actions.size(); ++at) {
    const Place copy{run.actions[at].to, run.actions[at].volume};
    if (run.actions[at].kind == data::Action::Kind::copy && !machines_.is_spare(copy))
      run.status = refusal("the copy of " + copy.name + " was removed or used meanwhile");
  }
  const std::string failure = test::message_of(run.status);
  const bool is_written =
      write({ChangeKind::finish, {.id = was.id, .step = was.step, .failure = failure}}).has_value();
  const store::Row<Operation> row = machines_.view().get(was.id);
  SKEP_ASSERT(is_written && row, "the present step of an operation can be finished");
  machines_.trace(fmt::format("{} {}, {}: {}", kKindNames[static_cast<size_t>(was.kind)],
                              was.volumes[0], kStepNames[static_cast<size_t>(was.step)],
                              row->failure.empty() ? "done " + failure : row->failure));
  if (was.step == Operation::Step::working && row->step >= Operation::Step::settling &&
      row->failure.empty())
    on_commit(*row);
}

Result<Operations::Request> Operations::request_for(const data::Action& action) {
  const Place source{action.node, action.volume};
  if (action.kind == data::Action::Kind::remove) return Request{action};
  if (!machines_.disks.contains(source)) return refusal("it has no volume " + action.volume);
  if (action.kind == data::Action::Kind::copy && machines_.is_mounted(source))
    return refusal("volume " + action.volume + " is in use");
  if (action.kind != data::Action::Kind::mark && machines_.is_copy(source))
    return refusal("volume " + action.volume + " is a standby copy");
  return Request{action, machines_.disks[source], machines_.extras[source].can_send,
                 machines_.extras[source].labels};
}

Status Operations::attempt(const data::Action& action) {
  if (store::is_silent(machines_.view(), action.node) ||
      (action.to && store::is_silent(machines_.view(), action.to)))
    return refusal("its node is down");
  SKEP_TRY_ASSIGN(const Request request, request_for(action));
  const Fault fault = machines_.next_fault();
  if (action.kind == data::Action::Kind::remove && action.order.state == MarkState::live &&
      fault != Fault::lost && machines_.disks.contains({action.node, action.volume})) {
    Request mark = request;
    mark.action.kind = data::Action::Kind::mark;
    SKEP_TRY(obey(mark, Fault::none));
  }
  if (fault == Fault::late) late_.push_back(request);
  if (fault != Fault::lost && fault != Fault::late) SKEP_TRY(obey(request, fault));
  return fault == Fault::none ? Status() : refusal("the connection was lost");
}

Status Operations::obey(const Request& request, Fault fault) {
  const data::Action& action = request.action;
  const Place place{action.node, action.volume};
  if (action.to) return receive(request, fault);
  if (!machines_.disks.contains(place))
    return action.kind == data::Action::Kind::remove ? Status() : refusal("no such volume");
  Machines::Extras& extras = machines_.extras[place];
  const bool only_checks = action.kind == data::Action::Kind::check_convert;
  const bool is_in_use =
      machines_.is_mounted(place) && !only_checks &&
      (action.kind != data::Action::Kind::mark || action.order.state != MarkState::live);
  if (is_in_use) return refusal("volume " + action.volume + " is in use");
  if (action.kind == data::Action::Kind::mark) {
    SKEP_TRY_ASSIGN(extras.data, data::obey(action.volume, extras.data, action.order));
  } else if (action.kind == data::Action::Kind::remove) {
    data::Mark mark = extras.data;
    if (action.order.is_removed && machines_.is_copy(place)) mark.state = MarkState::spare;
    SKEP_TRY(data::check_removal(action.volume, mark, action.order));
    machines_.erase(place);
  } else if (!extras.can_send) {
    SKEP_TRY(machines_.check_room(action.node));
    extras.can_send = !only_checks && fault != Fault::crash;
  }
  return {};
}

// A copy is staged, so a crash leaves the old files. It may leave the new mark.
Status Operations::receive(const Request& request, Fault fault) {
  const data::Action& action = request.action;
  const Place place{action.to, action.volume};
  if (!machines_.view().node(action.to)) return refusal("its node is gone");
  if (const auto found = machines_.disks.find(place); found != machines_.disks.end()) {
    SKEP_TRY_ASSIGN(const bool is_spare,
                    data::may_overwrite(action.volume, machines_.extras[place].data, action.order));
    if (machines_.is_copy(place)) return refusal("it has a standby copy there");
    if (machines_.is_mounted(place)) return refusal("it is in use there");
    if (!is_spare && !found->second.empty()) return refusal("it has data there");
  }
  SKEP_TRY(machines_.check_room(action.to));
  if (action.kind == data::Action::Kind::check_copy) return {};
  if (machines_.disks.try_emplace(place).second) {
    machines_.extras[place] = {.can_send = request.can_send};
    machines_.on_create(place);
  }
  Machines::Extras& extras = machines_.extras[place];
  extras.data = {action.order.id, action.order.epoch, MarkState::spare};
  extras.labels = request.labels;
  if (fault == Fault::crash) return {};
  machines_.on_overwrite(place);
  machines_.disks[place] = request.files;
  extras.is_new = false;
  return {};
}

}  // namespace skep::sim
