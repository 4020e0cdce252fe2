// The steps of the operations that the leader carries out. Whatever a step relies on is checked again before
// the next, because services and nodes go on changing meanwhile.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/operations.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/data/changes.hpp"
#include "core/data/holds.hpp"
#include "core/data/moves.hpp"
#include "core/data/owners.hpp"
#include "core/rules/mounts.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {
namespace {

using model::DataCopy;
using model::Operation;

constexpr std::chrono::minutes kStoppingMax{15};
constexpr std::chrono::minutes kEndedKept{10};  // for a client that has lost its manager meanwhile
constexpr size_t kOperationFailureBytesMax = 1000;

Status check_up(const store::View& view, model::NodeId id) {
  const store::Row<model::Node> node = view.node(id);
  if (!node) return fail(ErrorKind::not_found, "node " + id.str() + " not found");
  if (node->is_down()) return fail(ErrorKind::conflict, "node " + node->shown_name() + " is down");
  return {};
}

// Checks that nothing that the managers know of keeps the volume `name` from the operation's target.
Status check_room(const store::View& view, const Operation& operation, const std::string& name) {
  const std::string target = view.node(operation.to)->shown_name();
  const std::map<model::NodeId, DataCopy> copies = copies_in_the_way(view, name);
  if (const auto copy = copies.find(operation.to);
      copy != copies.end() && copy->second.state == DataCopy::State::standby)
    return fail(ErrorKind::conflict, target + " has a standby copy of volume " + name +
                                         "; see `skep standby ls`, or choose another node");
  if (const DataRow other = with_copy_at(view, operation.to, name); other && !other->is_deleted()) {
    const bool is_needed = other->given_up || is_lost(view, *other);
    if ((is_needed || operation.kind == Operation::Kind::redirect) &&
        std::ranges::count(sought_on(view, operation.node), other->id, &model::Data::id) == 0)
      return fail(ErrorKind::conflict,
                  fmt::format("{0} has a spare copy of another volume {1}, which may be its last; "
                              "choose another node, or save that with `skep volume backup --node "
                              "{0} {1} FILE` and remove it",
                              target, name));
  }
  const DataRow there = at(view, operation.to, name);
  if (operation.kind != Operation::Kind::move || !there) return {};
  for (const store::Row<model::Task>& task : tasks_using(view, *there)) {
    if (task->wanted())
      return fail(ErrorKind::conflict,
                  fmt::format("{} has its own volume {} on {}; choose another node",
                              model::task_name(*task), name, target));
  }
  for (const ClaimRow& claim : claims_on(view, there->id)) {
    if (is_current(view, *claim) &&
        !model::insists_on_sharing(*view.spec_of(*view.service_by_name(claim->service))))
      return fail(
          ErrorKind::conflict,
          fmt::format("{}.{} has its own volume {} on {}; remove that, or choose another node",
                      claim->service, claim->slot, name, target));
  }
  return {};
}

// Checks that the volumes on the operation's node aren't mere copies.
Status check_main(const store::View& view, const Operation& operation) {
  for (const std::string& name : operation.volumes) {
    const DataRow row = with_copy_at(view, operation.node, name);
    if (!row || at(view, operation.node, name)) continue;
    return fail(ErrorKind::conflict,
                fmt::format("{} has only a copy of volume {}; see `skep volume ls --all-nodes`",
                            copy_on(*row, operation.node)->hostname, name));
  }
  return {};
}

// One operation in one draft.
class Steps {
 public:
  Steps(store::Draft& draft, Operation operation, model::IdSource& ids, model::WallTime now)
      : draft_(draft), operation_(std::move(operation)), ids_(ids), now_(now) {}

  Result<model::OperationId> begin() {
    const DataRow first = operation_.data.empty() ? nullptr : draft_.get(operation_.data[0]);
    const bool has_only_spares = first && first->is_removed();
    if (!has_only_spares) SKEP_TRY(check());
    operation_.id = {ids_.next()};
    const std::string target = operation_.to ? draft_.node(operation_.to)->shown_name() : "";
    operation_.purpose = "a move to " + target;
    if (is(Operation::Kind::redirect)) {
      redirect_all();
      enter(Operation::Step::ended);
    } else if (is(Operation::Kind::remove)) {
      operation_.purpose = "its removal";
      if (has_only_spares) remove(draft_, first->id);
      has_only_spares ? settle() : enter(Operation::Step::stopping);
    } else {
      if (is(Operation::Kind::convert)) operation_.purpose = "a conversion";
      enter(Operation::Step::checking);
    }
    return operation_.id;
  }

  // The actions of the present step have ended.
  void finish(const Operation& report) {
    const std::string failure =
        model::printable(report.failure.substr(0, kOperationFailureBytesMax));
    if (operation_.step == Operation::Step::settling) return end(failure);
    if (!failure.empty()) return give_up(failure);
    if (operation_.step == Operation::Step::working && !is(Operation::Kind::move)) return commit();
    const std::vector<std::string> copied = operation_.volumes;
    if (const Status checked = check(); !checked) return give_up(checked.error().message);
    if (operation_.step == Operation::Step::checking) {
      operation_.bytes = report.bytes;
    } else if (operation_.volumes == copied) {
      return commit();
    }
    enter(Operation::Step::stopping);
  }

  void follow() {
    if (operation_.step == Operation::Step::settling) return;
    const bool needs_node = !is(Operation::Kind::remove) || !has_left();
    Status status = needs_node ? check_up(draft_, operation_.node) : Status();
    if (status && operation_.to) status = check_up(draft_, operation_.to);
    if (!status) return give_up(status.error().message);
    if (operation_.stops_users)
      replace_users(draft_, operation_, orchestrator::RestartCause::suspended, ids_, now_);
    if (operation_.step != Operation::Step::stopping) return;
    // A task may first write to a project's folder as it stops, which makes that a volume to take along.
    const std::vector<std::string> stopped = operation_.volumes;
    if (const Status checked = check(); !checked) return give_up(checked.error().message);
    if (operation_.volumes != stopped) return enter(Operation::Step::stopping);
    if (!needs_node) return commit();
    const std::string reason = wait_reason(draft_, operation_);
    if (reason.empty()) return work();
    if (now_ >= operation_.expires_at) give_up("it has given up " + reason);
  }

  void give_up(const std::string& failure) {
    operation_.failure = failure;
    if (!is(Operation::Kind::convert)) {
      for (const model::DataId id : operation_.data) advance_epoch(draft_, id, now_);
    }
    settle();
  }

 private:
  bool is(Operation::Kind kind) const { return operation_.kind == kind; }
  bool has_left() const { return !is_in_cluster(draft_.node(operation_.node)); }

  void enter(Operation::Step step) {
    operation_.step = step;
    const bool excludes = step == Operation::Step::stopping || step == Operation::Step::working;
    operation_.stops_users = excludes && !is(Operation::Kind::remove);
    operation_.writes = excludes && !is(Operation::Kind::move);
    operation_.expires_at = {};
    if (step == Operation::Step::stopping) operation_.expires_at = now_ + kStoppingMax;
    if (step == Operation::Step::ended) operation_.expires_at = now_ + kEndedKept;
    draft_.put(operation_);
  }

  // Whether the operation may go on. Adds the volumes that must come along by now.
  Status check() {
    if (is(Operation::Kind::remove)) SKEP_TRY(check_unclaimed());
    if (!is(Operation::Kind::redirect) && !(is(Operation::Kind::remove) && has_left()))
      SKEP_TRY(check_up(draft_, operation_.node));
    if (!is(Operation::Kind::redirect)) SKEP_TRY(check_main(draft_, operation_));
    if (is(Operation::Kind::convert)) SKEP_TRY(check_no_one_off(draft_, operation_));
    if (!operation_.to) return check_free(draft_, operation_);
    SKEP_TRY(check_up(draft_, operation_.to));
    SKEP_TRY_ASSIGN(const std::vector<std::string> names,
                    volumes_to_move(draft_, operation_.volumes[0], operation_.node, operation_.to));
    for (const std::string& name : names) {
      // A volume that a person has removed has nothing to copy.
      if (std::ranges::count(operation_.volumes, name) == 0 &&
          (is(Operation::Kind::redirect) || has_files(name)))
        operation_.volumes.push_back(name);
    }
    SKEP_TRY(check_free(draft_, operation_));
    for (const std::string& name : operation_.volumes)
      SKEP_TRY(check_room(draft_, operation_, name));
    return {};
  }

  bool has_files(const std::string& name) const {
    return std::ranges::any_of(sought_on(draft_, operation_.node), [&](const DataRow& row) {
      return row->name == name && (!row->is_removed() || row->node != operation_.node);
    });
  }

  Status check_unclaimed() const {
    const DataRow row = at(draft_, operation_.node, operation_.volumes[0]);
    if (!row || operation_.data != std::vector{row->id})
      return fail(ErrorKind::conflict, "it has been moved or removed meanwhile");
    const std::vector<store::Row<model::Service>> users = services_using(draft_, *row);
    if (!users.empty())
      return fail(ErrorKind::conflict, "service " + users[0]->name + " mounts it");
    for (const store::Row<model::Task>& task : tasks_under(draft_, operation_)) {
      if (task->wanted())
        return fail(ErrorKind::conflict, "service " + task->service_name + " mounts it");
    }
    return {};
  }

  void work() {
    operation_.data.clear();
    operation_.done_bytes = 0;
    for (const std::string& name : operation_.volumes) {
      const model::DataId id = adopt(draft_, *draft_.node(operation_.node), name, ids_, now_);
      operation_.data.push_back(id);
      if (!is(Operation::Kind::convert)) advance_epoch(draft_, id, now_);
      if (is(Operation::Kind::move) && !at(draft_, operation_.to, name) &&
          !copies_in_the_way(draft_, name).contains(operation_.to))
        set_copy(draft_, id,
                 {operation_.to, draft_.node(operation_.to)->description.hostname,
                  DataCopy::State::incoming});
    }
    enter(Operation::Step::working);
  }

  void commit() {
    if (is(Operation::Kind::remove)) remove(draft_, operation_.data[0]);
    if (is(Operation::Kind::move)) {
      for (size_t index = 0; index < operation_.data.size(); ++index) {
        const DataRow row = at(draft_, operation_.node, operation_.volumes[index]);
        if (!row || row->id != operation_.data[index])
          return give_up("volume " + operation_.volumes[index] + " was removed meanwhile");
      }
      move_all();
    }
    settle();
  }

  void move_all() {
    const std::vector<std::string> all =
        volumes_to_move(draft_, operation_.volumes[0], operation_.node, operation_.to).value();
    for (const DataRow& row : sought_on(draft_, operation_.node)) {
      if (std::ranges::count(all, row->name) == 0 ||
          std::ranges::count(operation_.data, row->id) > 0)
        continue;
      // The person who has named an heir takes its files for the lost data, if replicas wait for that.
      if (row->heir == operation_.node && claims_on(draft_, row->id).empty()) continue;
      if (const DataRow moving = at(draft_, operation_.node, row->name)) {
        redirect(draft_, row->id, moving->id);
        data::give_up(draft_, row->id);
      }
      for (const ClaimRow& claim : claims_on(draft_, row->id)) release(draft_, claim->id);
    }
    for (const model::DataId id : operation_.data)
      hand_over(draft_, id, *draft_.node(operation_.to), Left::spare, now_);
  }

  void redirect_all() {
    stop_users(draft_, operation_, ids_, now_);
    const store::Row<model::Node> target = draft_.node(operation_.to);
    for (const DataRow& row : sought_on(draft_, operation_.node)) {
      if (std::ranges::count(operation_.volumes, row->name) == 0 || !draft_.get(row->id)) continue;
      const bool is_given_up = store::is_silent(draft_, row->node);
      if (!at(draft_, target->id, row->name) &&
          (is_given_up || copy_on(*row, target->id) != nullptr)) {
        // Its files may be the newer ones. Its node's mark stays live, so no move overwrites them.
        const bool keeps_files =
            is_in_cluster(draft_.node(row->node)) && row->state == model::Data::State::live;
        hand_over(draft_, row->id, *target, keeps_files ? Left::spare : Left::unlisted, now_);
        continue;
      }
      redirect(draft_, row->id, adopt(draft_, *target, row->name, ids_, now_));
      if (is_given_up) data::give_up(draft_, row->id);
    }
  }

  void settle() {
    enter(Operation::Step::settling);
    if (actions_of(draft_, operation_)->empty()) enter(Operation::Step::ended);
  }

  // A leftover that a node may still have stays listed, so that it makes way later.
  void end(const std::string& warning) {
    operation_.warning = warning;
    for (const model::DataId id : operation_.data) {
      const DataRow row = draft_.get(id);
      for (const DataCopy& copy : row ? row->copies : std::vector<DataCopy>()) {
        if (!is_leftover(*row, copy)) continue;
        if (warning.empty()) {
          drop_copy(draft_, id, copy.node);
        } else {
          set_copy(draft_, id, {copy.node, copy.hostname, DataCopy::State::spare});
        }
      }
    }
    enter(Operation::Step::ended);
  }

  store::Draft& draft_;
  Operation operation_;
  model::IdSource& ids_;
  model::WallTime now_;
};

Result<model::OperationId> begin_operation(store::Draft& draft, const Operation& wish,
                                           model::IdSource& ids, model::WallTime now) {
  const bool has_target =
      wish.kind == Operation::Kind::move || wish.kind == Operation::Kind::redirect;
  const size_t names_max = wish.kind == Operation::Kind::convert ? model::kMountsMax : 1;
  if (wish.kind == Operation::Kind::hold || wish.volumes.empty() ||
      wish.volumes.size() > names_max || has_target != static_cast<bool>(wish.to))
    return fail(ErrorKind::invalid, "an operation needs a kind, its volumes and its nodes");
  for (const std::string& name : wish.volumes) SKEP_TRY(model::validate_volume_name(name));
  if (has_target && wish.to == wish.node)
    return fail(ErrorKind::invalid, "volume " + wish.volumes[0] + " is on that node already");
  const store::Row<Operation> running = draft.first<Operation>([&](const Operation& other) {
    const auto is_its = [&](const std::string& name) {
      return std::ranges::count(other.volumes, name) > 0;
    };
    return other.kind == wish.kind && other.node == wish.node && other.to == wish.to &&
           !other.has_ended() && other.failure.empty() && std::ranges::all_of(wish.volumes, is_its);
  });
  if (running) return running->id;
  Operation operation{.volumes = wish.volumes, .node = wish.node, .kind = wish.kind, .to = wish.to};
  if (wish.kind == Operation::Kind::remove) operation.data = wish.data;
  return Steps(draft, std::move(operation), ids, now).begin();
}

}  // namespace

Result<model::OperationId> change_operation(store::Draft& draft,
                                            const model::OperationChange& change,
                                            model::IdSource& ids, model::WallTime now) {
  using ChangeKind = model::OperationChange::Kind;
  const Operation& told = change.operation;
  if (change.kind == ChangeKind::begin) return begin_operation(draft, told, ids, now);
  const store::Row<Operation> row = draft.get(told.id);
  if (!row || row->kind == Operation::Kind::hold)
    return fail(ErrorKind::not_found, "no such operation: " + told.id.str());
  if (change.kind == ChangeKind::call_off) {
    if (!row->failure.empty()) return row->id;
    if (row->step >= Operation::Step::settling ||
        (row->step == Operation::Step::working && row->kind != Operation::Kind::move))
      return fail(ErrorKind::conflict, "it is too late to call off " + row->purpose);
    Steps(draft, *row, ids, now).give_up("it was called off");
  } else if (row->step != told.step || !actions_of(draft, *row)) {
    return fail(ErrorKind::conflict, "the operation is no longer at that step");
  } else if (change.kind == ChangeKind::finish) {
    Steps(draft, *row, ids, now).finish(told);
  } else {
    Operation progressed = *row;
    progressed.done_bytes = told.done_bytes;
    draft.put(std::move(progressed));
  }
  return row->id;
}

void follow(store::Draft& draft, const Operation& operation, model::IdSource& ids,
            model::WallTime now) {
  if (operation.lasting) return;
  if (operation.kind != Operation::Kind::hold && !operation.has_ended())
    return Steps(draft, operation, ids, now).follow();
  if (operation.expires_at <= now) return draft.erase(operation.id);
  // The scheduler chooses freely among the nodes that can attach a cluster volume.
  const auto cause = operation.cluster_volume ? orchestrator::RestartCause::displaced
                                              : orchestrator::RestartCause::suspended;
  if (operation.excludes_tasks()) replace_users(draft, operation, cause, ids, now);
}

}  // namespace skep::data
