// What the nodes must do in each step of an operation. An order carries the data's present epoch, so a node
// refuses one that a former leader or an earlier attempt has left on its way.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/operations.hpp"
#include "core/data/where.hpp"

namespace skep::data {
namespace {

using model::Operation;

// `row` is null if the managers don't know the volume.
Action action_on(Action::Kind kind, model::NodeId node, const std::string& name, const DataRow& row,
                 Mark::State state = Mark::State::live) {
  Action action{
      .kind = kind, .node = node, .volume = name, .order = {.state = state, .adopts = true}};
  if (!row) return action;
  action.order = {row->id, row->epoch, state, row->state == model::Data::State::expected,
                  row->is_deleted()};
  action.driver = row->driver;
  return action;
}

Action towards(const store::View& view, model::NodeId to, Action action) {
  const DataRow there = at(view, to, action.volume);
  action.to = to;
  action.replaces_upload = there && there->unwritten;
  return action;
}

std::vector<Action> checks_of(const store::View& view, const Operation& operation) {
  std::vector<Action> actions;
  for (const std::string& name : operation.volumes) {
    const DataRow row = at(view, operation.node, name);
    // Other data that a move has brought to the target may still be marked as a spare, and would be overwritten.
    if (const DataRow there = operation.to ? at(view, operation.to, name) : nullptr;
        there && there->epoch != 0 && there->state == model::Data::State::live && !there->unwritten)
      actions.push_back(action_on(Action::Kind::mark, operation.to, name, there));
    actions.push_back(
        operation.kind == Operation::Kind::convert
            ? action_on(Action::Kind::check_convert, operation.node, name, row)
            : towards(view, operation.to,
                      action_on(Action::Kind::check_copy, operation.node, name, row)));
  }
  return actions;
}

// A move holds all volumes before it copies the first, so that all copies are of one moment.
std::vector<Action> work_of(const store::View& view, const Operation& operation) {
  std::vector<Action> actions;
  const auto add = [&](Action::Kind kind, Mark::State state) {
    for (size_t index = 0; index < operation.data.size(); ++index) {
      Action action = action_on(kind, operation.node, operation.volumes[index],
                                view.get(operation.data[index]), state);
      action.order.adopts &= kind != Action::Kind::remove;
      actions.push_back(kind == Action::Kind::copy ? towards(view, operation.to, std::move(action))
                                                   : std::move(action));
    }
  };
  if (operation.kind == Operation::Kind::move) {
    add(Action::Kind::mark, Mark::State::held);
    add(Action::Kind::copy, Mark::State::spare);
  } else {
    add(operation.kind == Operation::Kind::convert ? Action::Kind::convert : Action::Kind::remove,
        Mark::State::live);
  }
  return actions;
}

std::vector<Action> settling_of(const store::View& view, const Operation& operation) {
  std::vector<Action> actions;
  for (const model::DataId id : operation.data) {
    const DataRow row = view.get(id);
    if (!row) continue;
    if (operation.kind == Operation::Kind::move && !row->is_removed()) {
      actions.push_back(action_on(Action::Kind::mark, row->node, row->name, row));
      if (operation.failure.empty())
        actions.push_back(
            action_on(Action::Kind::mark, operation.node, row->name, row, Mark::State::spare));
    }
    for (const model::DataCopy& copy : row->copies) {
      if (is_leftover(*row, copy))
        actions.push_back(
            action_on(Action::Kind::remove, copy.node, row->name, row, Mark::State::spare));
    }
  }
  return actions;
}

}  // namespace

std::optional<std::vector<Action>> actions_of(const store::View& view, const Operation& operation) {
  if (operation.kind == Operation::Kind::hold) return std::nullopt;
  switch (operation.step) {
    case Operation::Step::checking:
      return checks_of(view, operation);
    case Operation::Step::working:
      return work_of(view, operation);
    case Operation::Step::settling:
      return settling_of(view, operation);
    case Operation::Step::stopping:
    case Operation::Step::ended:
      break;
  }
  return std::nullopt;
}

}  // namespace skep::data
