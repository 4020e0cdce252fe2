// What all operations have in common, and the holds. Operations are few and short, so every query walks all
// of them.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/holds.hpp"

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/data/moves.hpp"
#include "core/data/operations.hpp"
#include "core/data/where.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {
namespace {

using model::Operation;

constexpr size_t kPurposeBytesMax = 600;  // enough for the names of a volume and a node

// Chooses the node that will mount a cluster volume for `hold`. Prefers a node where the volume is already
// attached. The second choice is a manager, because the copied data then needs one network hop less.
Status place_hold(const store::View& view, Operation& hold) {
  const auto volume =
      hold.volumes.size() == 1 ? store::volume_named(view, hold.volumes[0]) : nullptr;
  if (!volume || volume->state == model::StorageState::removing)
    return fail(ErrorKind::not_found,
                "no such cluster volume: " + hold.volumes[0] + "; see `skep volume ls --cluster`");
  hold.cluster_volume = volume->id;
  int best = 0;
  view.each_node([&](const store::Row<model::Node>& node) {
    const model::VolumeAttachment* one = attachment_of(*volume, node->id);
    int rank = node->manager ? 2 : 1;
    if (one != nullptr) rank = one->is_revoked() ? 0 : 3 + static_cast<int>(one->has_access());
    if (rank <= best || !node->is_ready() || !model::can_use_driver(*node, volume->spec.driver) ||
        !model::is_in_topology(*node, *volume))
      return;
    best = rank;
    hold.node = node->id;
  });
  if (hold.node) return {};
  return fail(ErrorKind::unavailable, "no node with the driver " + volume->spec.driver +
                                          " is ready; see `skep node ls` and `skep plugin ls`");
}

Status check_unused(const store::View& view, const Operation& hold) {
  for (const store::Row<model::Task>& task : tasks_under(view, hold)) {
    if (task->wanted())
      return fail(ErrorKind::conflict,
                  "volume " + hold.volumes[0] + " is in use by service " + task->service_name);
  }
  return {};
}

// Files that are written to a mere copy reach no service. Only if the main copy is out of reach may a copy
// make way for them.
Status check_not_a_copy(const store::View& view, const Operation& hold) {
  for (const std::string& name : hold.volumes) {
    const DataRow row = with_copy_at(view, hold.node, name);
    if (!row || at(view, hold.node, name) || row->is_removed() || is_lost(view, *row) ||
        store::is_silent(view, row->node))
      continue;
    const model::DataCopy& copy = *copy_on(*row, hold.node);
    return fail(ErrorKind::conflict, "volume " + name + " is on " + row->hostname + ", and " +
                                         copy.hostname +
                                         " has only a copy of it; fill it where it is" +
                                         (copy.state == model::DataCopy::State::spare
                                              ? ", or first delete that spare with `skep --node " +
                                                    copy.hostname + " volume rm " + name + "`"
                                              : ""));
  }
  return {};
}

model::OperationId add_lasting_hold(store::Draft& draft, Operation hold, model::IdSource& ids) {
  const store::Row<Operation> same = draft.first<Operation>([&](const Operation& other) {
    return other.lasting && other.purpose == hold.purpose && other.volumes == hold.volumes;
  });
  if (same) return same->id;
  hold.id = {ids.next()};
  draft.put(hold);
  return hold.id;
}

tl::unexpected<Error> hold_has_expired() {
  return fail(ErrorKind::not_found, "the lease on the volume has expired; run the command again");
}

}  // namespace

std::vector<store::Row<model::Task>> tasks_under(const store::View& view,
                                                 const Operation& operation) {
  std::vector<store::Row<model::Task>> tasks;
  const auto add = [&](const store::Row<model::Task>& task) {
    if (task && !task->ended() && mounts_any_volume(view, *task, operation.volumes))
      tasks.push_back(task);
  };
  if (!operation.cluster_volume) view.each_task_of_node(operation.node, add);
  if (const store::Row<model::ClusterVolume> volume = view.get(operation.cluster_volume)) {
    for (const model::VolumeAttachment& one : volume->attachments) {
      for (const model::VolumeUser& user : one.users) add(view.task(user.id));
    }
  }
  return tasks;
}

void replace_users(store::Draft& draft, const Operation& operation,
                   orchestrator::RestartCause cause, model::IdSource& ids, model::WallTime now) {
  for (const store::Row<model::Task>& seen : tasks_under(draft, operation)) {
    if (const store::Row<model::Task> task = store::live_task(draft, {seen->id}))
      orchestrator::restart(draft, *task, cause, now, ids);
  }
}

Status check_free(const store::View& view, const Operation& operation) {
  Status free;
  view.each<Operation>([&](const store::Row<Operation>& other) {
    const auto both = std::ranges::find_first_of(operation.volumes, other->volumes);
    if (both == operation.volumes.end() || other->id == operation.id || other->has_ended()) return;
    const auto is_others = [&](model::NodeId id) {
      return id && (id == other->node || id == other->to);
    };
    if (other->lasting) {
      if (operation.kind != Operation::Kind::hold && operation.kind != Operation::Kind::remove)
        free = fail(ErrorKind::conflict, "a restore of volume " + *both +
                                             " is unfinished; `skep status` says how to finish it");
    } else if (operation.cluster_volume || is_others(operation.node) || is_others(operation.to)) {
      free = fail(ErrorKind::conflict, "volume " + *both + " is leased for " + other->purpose);
    }
  });
  return free;
}

Result<model::OperationId> take_hold(store::Draft& draft, Operation hold, model::IdSource& ids,
                                     model::WallTime now) {
  if (hold.id) {
    const store::Row<Operation> known = draft.get(hold.id);
    if (!known || known->kind != Operation::Kind::hold) return hold_has_expired();
    hold = *known;
  } else {
    if (hold.volumes.empty() || (!hold.lasting && hold.volumes.size() > model::kMountsMax))
      return fail(ErrorKind::invalid, "a lease names 1 to 256 volumes");
    for (const std::string& name : hold.volumes) SKEP_TRY(model::validate_data_name(name));
    hold.purpose = model::printable(hold.purpose.substr(0, kPurposeBytesMax));
    if (hold.lasting) return add_lasting_hold(draft, std::move(hold), ids);
    if (!hold.node) SKEP_TRY(place_hold(draft, hold));
    if (hold.writes && !hold.stops_users) SKEP_TRY(check_unused(draft, hold));
    SKEP_TRY(check_free(draft, hold));
    // A restore does without the work of a job: it overwrites that, or gives up its lost node.
    if (!store::is_silent(draft, hold.node)) {
      if (hold.stops_users && !hold.writes) SKEP_TRY(check_no_one_off(draft, hold));
      if (hold.writes && !hold.cluster_volume) SKEP_TRY(check_not_a_copy(draft, hold));
    }
    hold.id = {ids.next()};
    if (const auto row = draft.get(hold.cluster_volume)) {
      model::ClusterVolume volume = *row;
      const auto use = hold.excludes_tasks() ? model::VolumeUse::owns : model::VolumeUse::observes;
      model::add_user(volume, *draft.node(hold.node), {{hold.id.bits}, use});
      draft.put(std::move(volume));
    }
  }
  hold.expires_at = now + kHoldDuration;
  draft.put(hold);
  return hold.id;
}

Status end_hold(store::Draft& draft, model::OperationId id) {
  const store::Row<Operation> known = draft.get(id);
  if (!known || known->kind != Operation::Kind::hold) return hold_has_expired();
  draft.erase(id);
  return {};
}

std::string wait_reason(const store::View& view, const Operation& operation) {
  if (!operation.cluster_volume) {
    const std::vector<store::Row<model::Task>> tasks = tasks_under(view, operation);
    if (!operation.excludes_tasks() || tasks.empty()) return {};
    return "waiting for " + model::task_name(*tasks.front()) + " to stop";
  }
  const store::Row<model::ClusterVolume> volume = view.get(operation.cluster_volume);
  if (!volume) return "the volume was removed";
  const Status granted = model::check_grant(*volume, operation.node, {operation.id.bits});
  if (granted) return {};
  return granted.error().message.empty() ? "attaching the volume" : granted.error().message;
}

void stop_users(store::Draft& draft, const Operation& operation, model::IdSource& ids,
                model::WallTime now) {
  replace_users(draft, operation, orchestrator::RestartCause::displaced, ids, now);
}

}  // namespace skep::data
