// Whenever a service, a claim, a record or a node's state changes, this looks at all volumes that have a
// standby or a labelled service. Without those it does nothing.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/rows.hpp"

#include <algorithm>

#include "core/orchestrator/restart.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/volume_records.hpp"
#include "core/store/volumes.hpp"
#include "features/standby/rules/sets.hpp"

namespace skep::standby {
namespace {

using model::Standby, model::StandbyCopy, model::VolumeRecord;

// The volumes of one node that belong together: they share a replica or a placement group.
struct Members {
  Members(const store::View& view, model::NodeId node, const std::string& volume) {
    std::vector<std::string> queue = {volume};
    for (std::set<std::string> seen; !queue.empty();) {
      const std::string name = std::move(queue.back());
      queue.pop_back();
      const store::Row<VolumeRecord> record = view.get(model::record_id(node, name));
      if (!seen.insert(name).second || model::names_a_bind(name) || !record || record->shared ||
          record->unwritten || record->state == VolumeRecord::State::expected ||
          is_stranded_folder(view, *record))
        continue;
      for (const auto& claim : view.tagged<model::VolumeClaim>(store::claim_tag(name))) {
        ++reads;
        if (claim->node == node && claim->volume == name) add_user(view, *claim, queue);
      }
    }
  }

  void add_user(const store::View& view, const model::VolumeClaim& claim,
                std::vector<std::string>& queue) {
    const store::Row<model::Service> service = view.service_by_name(claim.service);
    if (!service) return;
    const auto mounted =
        store::slot_volumes(view, orchestrator::make_task(*service, claim.slot, {}, {}));
    if (std::ranges::count(mounted, claim.volume) == 0) return;
    volumes.insert(claim.volume);
    queue.insert(queue.end(), mounted.begin(), mounted.end());
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    add_service(*spec, claim.slot);
    if (!std::exchange(has_group, true)) add_group(view, *spec, claim.node, queue);
  }

  void add_group(const store::View& view, const model::ServiceSpec& spec, model::NodeId node,
                 std::vector<std::string>& queue) {
    const scheduler::PlacementGroup group = scheduler::group_of(view, spec);
    has_group = !group.members.empty();
    for (const auto& [name, member] : group.members) {
      add_service(*member.spec, 1);
      for (const auto& record : view.tagged<VolumeRecord>(store::mounted_by_tag(name))) {
        if (record->node == node) queue.push_back(record->name);
      }
    }
  }

  void add_service(const model::ServiceSpec& spec, uint64_t slot) {
    services.insert(spec.name);
    const Result<model::Nanoseconds> wanted = period_of(spec.labels);
    if (!wanted) return;
    labelled.emplace(spec.name, slot);
    period = std::min(period, *wanted);
  }

  std::set<std::string> volumes, services;
  std::set<std::pair<std::string, uint64_t>> labelled;  // the replicas that have the label
  model::Nanoseconds period = model::Nanoseconds::max();
  bool has_group = false;
  size_t reads = 0;
};

// Makes the running job fail at its end, and frees the tasks that a switch has stopped.
void interrupt(store::Draft& draft, Standby& row) {
  ++row.epoch;
  row.ended_at = std::max(row.ended_at, row.begun_at);
  draft.erase(std::exchange(row.lease, {}));
}

void keep_rows(store::Draft& draft, const VolumeRecord& at, const Members& members,
               model::IdSource& ids) {
  const auto& [service, slot] = *members.labelled.begin();
  const std::string set = service + "." + std::to_string(slot);
  std::vector<std::string> services = {service};
  std::ranges::remove_copy(members.services, std::back_inserter(services), service);
  for (const std::string& name : members.volumes) {
    const store::Row<Standby> stored = store::standby_of(draft, at.node, name);
    Standby row = stored ? *stored
                         : Standby{.id = {ids.next()},
                                   .name = name,
                                   .node = at.node,
                                   .hostname = at.hostname,
                                   .set = set};
    if (std::exchange(row.set, set) != set) interrupt(draft, row);
    row.services = services;
    row.period = members.period;
    draft.put(std::move(row));
  }
}

// Whether a row that no label asks for must stay all the same.
bool stays(const store::View& view, const Standby& row, const Members& members) {
  if (!view.get(model::record_id(row.node, row.name))) return false;
  // While its node is down, a rollback of the label must not end the chance to promote.
  if (members.volumes.contains(row.name)) return store::is_silent(view, row.node);
  const auto claims = view.tagged<model::VolumeClaim>(store::claim_tag(row.name));
  return std::ranges::any_of(claims, [&](const auto& claim) {
    return claim->node == row.node && claim->service == row.services.front() &&
           !view.service_by_name(claim->service);
  });
}

void retire(store::Draft& draft, Standby row) {
  interrupt(draft, row);
  // Removing a service and then its volume deletes the copies too. Otherwise the copies become spares,
  // unless the job `release` finds that the live volume is still there.
  if (!draft.get(model::record_id(row.node, row.name)) &&
      !draft.service_by_name(row.services.front()) && !store::is_silent(draft, row.node) &&
      row.failure.kind != model::StandbyFailure::Kind::replaced)
    row.driver.reset();
  for (StandbyCopy& copy : row.copies) {
    copy.obsolete = true;
    copy.failed_at = {};
  }
  row.retired = true;
  row.failures = 0;
  draft.put(std::move(row));
}

// Follows the nodes: their names, and that they are down or gone.
void tidy(store::Draft& draft, Standby row) {
  const auto follow = [&](model::NodeId id, std::string& hostname) {
    const store::Row<model::Node> node = draft.node(id);
    if (node) hostname = node->description.hostname;
    return node && !node->has_left();
  };
  const bool has_node = follow(row.node, row.hostname);
  for (StandbyCopy& copy : std::exchange(row.copies, {})) {
    // A restore can fill a copy that is sealed. From then on that is other data.
    const store::Row<VolumeRecord> other = draft.get(model::record_id(copy.node, row.name));
    if (other && other->filled) {
      interrupt(draft, row);
    } else if (follow(copy.node, copy.hostname)) {
      row.copies.push_back(copy);
    }
  }
  if (store::is_silent(draft, row.move_to) || store::is_silent(draft, row.node)) row.move_to = {};
  if (row.retired && row.copies.empty() && (!row.driver || !has_node)) return draft.erase(row.id);
  draft.put(std::move(row));
}

class Rows final : public planner::Module {
 public:
  explicit Rows(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "standbys"; }
  void start(const store::View&) override {}
  void on_service(const store::View&, const planner::Change<model::Service>& change) override {
    all_due_ |= !change.before || !change.after ||
                change.before->spec_version != change.after->spec_version;
  }
  void on_claim(const store::View&, const planner::Change<model::VolumeClaim>&) override {
    all_due_ = true;
  }
  void on_record(const store::View&, const planner::Change<VolumeRecord>&) override {
    all_due_ = true;
  }
  void on_node(const store::View&, const planner::Change<model::Node>& change) override {
    const auto facts = [](const model::Node& node) {
      return std::tuple(node.status.state, node.has_left(), node.description.hostname);
    };
    all_due_ |= !change.before || !change.after || facts(*change.before) != facts(*change.after);
  }
  void on_standby(const store::View&, const planner::Change<Standby>& change) override {
    if (change.after && change.after->retired)
      due_.insert({change.after->node, change.after->name});
  }

  void decide(store::Draft& draft, model::WallTime, planner::Batch& batch) override {
    if (std::exchange(all_due_, false)) {
      draft.each<Standby>([&](const store::Row<Standby>& row) {
        due_.insert({row->node, row->name});
      });
      for (const auto& service : draft.tagged<model::Service>(store::label_tag(kStandbyLabel)))
        add_volumes_of(draft, *service);
    }
    due_.work_off(draft, batch, [&](const auto& volume, store::Budget& budget) {
      budget.charge(check(draft, volume.first, volume.second));
      return true;
    });
  }

 private:
  void add_volumes_of(const store::View& view, const model::Service& service) {
    std::set<std::string> names = {service.name};
    const store::Row<model::ServiceSpec> spec = view.spec_of(service);
    for (const auto& member : scheduler::group_of(view, *spec).members) names.insert(member.first);
    for (const std::string& name : names) {
      for (const auto& record : view.tagged<VolumeRecord>(store::mounted_by_tag(name)))
        due_.insert({record->node, record->name});
    }
  }

  // Returns how many rows it has read.
  size_t check(store::Draft& draft, model::NodeId node, const std::string& name) {
    const Members members(draft, node, name);
    if (members.volumes.contains(name) && !members.labelled.empty()) {
      keep_rows(draft, *draft.get(model::record_id(node, name)), members, ids_);
    } else if (const auto row = store::standby_of(draft, node, name);
               row && !stays(draft, *row, members)) {
      retire(draft, *row);
    }
    for (const store::Row<Standby>& row : draft.tagged<Standby>(store::name_tag(name))) {
      if (row->node == node) tidy(draft, *row);
    }
    return members.reads;
  }

  model::IdSource& ids_;
  bool all_due_ = true;
  planner::DueSet<std::pair<model::NodeId, std::string>> due_;
};

}  // namespace

std::unique_ptr<planner::Module> make_rows(model::IdSource& ids) {
  return std::make_unique<Rows>(ids);
}

}  // namespace skep::standby
