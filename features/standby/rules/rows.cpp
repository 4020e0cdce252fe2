// Whenever a service, a claim, a record or a node's state changes, this looks at all volumes that have a
// standby or a labelled service. Without those it does nothing.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/rows.hpp"

#include <algorithm>

#include "core/data/changes.hpp"
#include "core/data/owners.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/volumes.hpp"
#include "features/standby/rules/automatic.hpp"
#include "features/standby/rules/sets.hpp"

namespace skep::standby {
namespace {

using model::Standby, model::StandbyCopy, model::Data;

constexpr std::chrono::seconds kSilentLookPeriod{2};

// It has ended before its service's data can move, so it has no say about where that may go.
bool is_one_off(const model::ServiceSpec& spec) {
  return spec.labels.contains(std::string(model::kAttendedLabel));
}

// The volumes of one node that belong together: they share a replica or a placement group.
struct Members {
  Members(const store::View& view, model::NodeId node, const std::string& volume) {
    std::vector<std::string> queue = {volume};
    for (std::set<std::string> seen; !queue.empty();) {
      const std::string name = std::move(queue.back());
      queue.pop_back();
      const store::Row<Data> record = data::at(view, node, name);
      if (!seen.insert(name).second || model::names_a_bind(name) || !record || record->shared ||
          record->unwritten || record->state == Data::State::expected ||
          is_stranded_folder(view, *record))
        continue;
      for (const data::ClaimRow& claim : data::claims_on(view, record->id)) {
        ++reads;
        add_user(view, *claim, node, queue);
      }
    }
  }

  void add_user(const store::View& view, const model::VolumeClaim& claim, model::NodeId node,
                std::vector<std::string>& queue) {
    const store::Row<model::Service> service = view.service_by_name(claim.service);
    if (!service || is_one_off(*view.spec_of(*service))) return;
    const auto mounted =
        data::slot_volumes(view, orchestrator::make_task(*service, claim.slot, {}, {}));
    if (std::ranges::count(mounted, claim.volume) == 0) return;
    volumes.insert(claim.volume);
    queue.insert(queue.end(), mounted.begin(), mounted.end());
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    add_service(*spec, claim.slot);
    if (!std::exchange(has_group, true)) add_group(view, *spec, node, queue);
  }

  void add_group(const store::View& view, const model::ServiceSpec& spec, model::NodeId node,
                 std::vector<std::string>& queue) {
    const scheduler::PlacementGroup group = scheduler::group_of(view, spec);
    has_group = !group.members.empty();
    for (const auto& [name, member] : group.members) {
      if (is_one_off(*member.spec)) continue;
      add_service(*member.spec, 1);
      for (const auto& record : view.tagged<Data>(store::mounted_by_tag(name))) {
        // A volume that the member has left leads back to no member, so its own set would differ from this one.
        const auto is_mounted = [&](const model::ServiceMount& mount) {
          return mount.service == member.spec->name && data::is_still_mounted(view, mount);
        };
        if (record->node == node && std::ranges::any_of(record->mounts, is_mounted))
          queue.push_back(record->name);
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

void retire(store::Draft& draft, Standby row);

void keep_rows(store::Draft& draft, const Data& at, const Members& members, model::IdSource& ids) {
  const auto& [service, slot] = *members.labelled.begin();
  const std::string set = service + "." + std::to_string(slot);
  std::vector<std::string> services = {service};
  std::ranges::remove_copy(members.services, std::back_inserter(services), service);
  for (const std::string& name : members.volumes) {
    const model::DataId id = data::at(draft, at.node, name)->id;
    store::Row<Standby> stored = standby_of(draft, at.node, name);
    if (stored && stored->data && stored->data != id)
      retire(draft, *std::exchange(stored, nullptr));
    Standby row = stored ? *stored
                         : Standby{.id = {ids.next()},
                                   .name = name,
                                   .node = at.node,
                                   .hostname = at.hostname,
                                   .set = set};
    if (std::exchange(row.set, set) != set) interrupt(draft, row);
    row.services = services;
    row.service_ids.clear();
    for (const std::string& one : services)
      row.service_ids.push_back(draft.service_by_name(one)->id);
    row.period = members.period;
    row.data = id;
    save(draft, std::move(row));
  }
}

// Whether a row that no label asks for must stay all the same.
bool stays(const store::View& view, const Standby& row, const Members& members) {
  const data::DataRow own = data::at(view, row.node, row.name);
  if (!own || own->id != row.data) return false;
  // While its node is down, a rollback of the label must not end the chance to promote.
  if (members.volumes.contains(row.name)) return store::is_silent(view, row.node);
  return !owner_of(view, row) &&
         std::ranges::count(data::claims_on(view, own->id), row.services.front(),
                            &model::VolumeClaim::service) > 0;
}

void retire(store::Draft& draft, Standby row) {
  interrupt(draft, row);
  // Removing a service and then its volume deletes the copies too. Otherwise the copies become spares,
  // unless the job `release` finds that the live volume is still there.
  if (!data::at(draft, row.node, row.name) && !owner_of(draft, row) &&
      !store::is_silent(draft, row.node) &&
      row.failure.kind != model::StandbyFailure::Kind::replaced)
    row.driver.reset();
  for (StandbyCopy& copy : row.copies) {
    copy.obsolete = true;
    copy.failed_at = {};
  }
  row.retired = true;
  row.failures = 0;
  save(draft, std::move(row));
}

// Follows the nodes: their names, and that they are down or gone.
void tidy(store::Draft& draft, Standby row) {
  const auto follow = [&](model::NodeId id, std::string& hostname) {
    const store::Row<model::Node> node = draft.node(id);
    if (node) hostname = node->description.hostname;
    return node && !node->has_left();
  };
  const bool has_node = follow(row.node, row.hostname);
  std::vector<model::NodeId> with_own_data;
  for (StandbyCopy& copy : std::exchange(row.copies, {})) {
    // A restore can fill a copy that is sealed. From then on that is other data.
    const store::Row<Data> other = data::at(draft, copy.node, row.name);
    if (other && other->filled && other->state != Data::State::lost) {
      interrupt(draft, row);
    } else if (follow(copy.node, copy.hostname)) {
      row.copies.push_back(copy);
    } else if (copy.keep_before != 0) {
      with_own_data.push_back(copy.node);
    }
  }
  if (store::is_silent(draft, row.move_to) || store::is_silent(draft, row.node)) row.move_to = {};
  save(draft, row);
  // What a promotion has left behind is no mere spare, which would be deleted with the volume.
  for (const model::NodeId node : with_own_data) data::drop_copy(draft, row.data, node);
  if (row.retired && row.copies.empty() && (!row.driver || !has_node)) draft.erase(row.id);
}

// A row of skep 1.0 knows its data only by name and node.
void find_data(store::Draft& draft, Standby row, model::IdSource& ids) {
  if (row.copies.empty() && !data::at(draft, row.node, row.name)) return;
  row.data = data::row_for(draft, {row.node, row.hostname}, row.name, ids, row.meta.created_at);
  save(draft, std::move(row));
}

// Has the check that failed for want of this conversion repeated at once.
void end_backoff(store::Draft& draft, const model::Operation& conversion) {
  for (const std::string& name : conversion.volumes) {
    const store::Row<Standby> stored = standby_of(draft, conversion.node, name);
    if (!stored || !conversion.failure.empty()) continue;
    for (const store::Row<Standby>& one : set_of(draft, stored).rows) {
      Standby row = *one;
      row.failure = {};
      row.failures = 0;
      save(draft, std::move(row));
    }
  }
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
  void on_data(const store::View&, const planner::Change<Data>&) override { all_due_ = true; }
  void on_node(const store::View&, const planner::Change<model::Node>& change) override {
    const auto facts = [](const model::Node& node) {
      return std::tuple(node.status.state, node.has_left(), node.description.hostname);
    };
    all_due_ |= !change.before || !change.after || facts(*change.before) != facts(*change.after);
    fences_due_ |= change.before && change.after &&
                   (data::can_witness(change.before) != data::can_witness(change.after) ||
                    change.before->spec != change.after->spec ||
                    change.before->manager.has_value() != change.after->manager.has_value());
  }
  void on_operation(const store::View&, const planner::Change<model::Operation>& change) override {
    if (change.after && change.after->kind == model::Operation::Kind::convert &&
        change.after->has_ended())
      converted_.push_back(change.after);
  }
  void on_row(const store::View&, const store::RowChange& any) override {
    const auto* change = std::get_if<planner::Change<Standby>>(&any);
    if (change && change->after && change->after->retired)
      due_.insert({change->after->node, change->after->name});
    if (change) changed_.insert(change->row().id);
    fences_due_ |= change && (!change->before || !change->after || change->after->retired ||
                              change->before->node != change->after->node);
    const auto* fence = std::get_if<planner::Change<model::Fence>>(&any);
    fences_due_ |= fence && !fence->row().task &&
                   (!fence->after || fence->after->phase == model::Fence::Phase::over ||
                    (fence->before && fence->before->heard_at != fence->after->heard_at));
  }
  std::optional<model::WallTime> next_deadline() const override { return next_look_; }

  void decide(store::Draft& draft, model::WallTime now, planner::Batch& batch) override {
    if (!data::is_migrated(draft)) return;
    for (const auto& conversion : std::exchange(converted_, {})) end_backoff(draft, *conversion);
    if (std::exchange(all_due_, false)) {
      fences_due_ = true;
      std::vector<store::Row<Standby>> rows;
      draft.each<Standby>([&](const store::Row<Standby>& row) { rows.push_back(row); });
      for (const store::Row<Standby>& row : rows) {
        if (!row->data) find_data(draft, *row, ids_);
        due_.insert({row->node, row->name});
      }
      for (const auto& service : draft.tagged<model::Service>(store::label_tag(kStandbyLabel)))
        add_volumes_of(draft, *service);
    }
    due_.work_off(draft, batch, [&](const auto& volume, store::Budget& budget) {
      budget.charge(check(draft, volume.first, volume.second));
      return true;
    });
    keep_fences(draft, now);
  }

 private:
  // Each copy writes its set's rows, so what changes with time is seen then. A set whose node is down has no copies.
  void keep_fences(store::Draft& draft, model::WallTime now) {
    std::set<model::StandbyId> due = std::exchange(changed_, {});
    if (std::exchange(fences_due_, false) || (next_look_ && now >= *next_look_)) {
      next_look_.reset();
      std::vector<data::FenceRow> fences;
      draft.each<model::Fence>([&](const data::FenceRow& fence) {
        if (!fence->task && fence->phase < model::Fence::Phase::lifting) fences.push_back(fence);
      });
      for (const data::FenceRow& fence : fences) {
        const std::optional<Set> set = follow_fence(draft, *fence);
        if (set) due.insert(set->rows.front()->id);
        if (set && store::is_silent(draft, fence->node)) next_look_ = now + kSilentLookPeriod;
      }
      for (const auto& service :
           draft.tagged<model::Service>(store::label_tag(kPromoteAfterLabel))) {
        for (const auto& row : draft.tagged<Standby>(store::mounted_by_tag(service->name)))
          due.insert(row->id);
      }
    }
    for (const model::StandbyId id : due) {
      if (const store::Row<Standby> row = draft.get(id))
        keep_fence(draft, set_of(draft, row), ids_, now);
    }
  }

  void add_volumes_of(const store::View& view, const model::Service& service) {
    std::set<std::string> names = {service.name};
    const store::Row<model::ServiceSpec> spec = view.spec_of(service);
    for (const auto& member : scheduler::group_of(view, *spec).members) names.insert(member.first);
    for (const std::string& name : names) {
      for (const auto& record : view.tagged<Data>(store::mounted_by_tag(name)))
        due_.insert({record->node, record->name});
    }
  }

  // Returns how many rows it has read.
  size_t check(store::Draft& draft, model::NodeId node, const std::string& name) {
    const Members members(draft, node, name);
    if (members.volumes.contains(name) && !members.labelled.empty()) {
      keep_rows(draft, *data::at(draft, node, name), members, ids_);
    } else if (const auto row = standby_of(draft, node, name);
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
  bool fences_due_ = false;
  std::set<model::StandbyId> changed_;
  std::optional<model::WallTime> next_look_;
  std::vector<store::Row<model::Operation>> converted_;
  planner::DueSet<std::pair<model::NodeId, std::string>> due_;
};

}  // namespace

void save(store::Draft& draft, Standby row) {
  const model::DataId id = row.data;
  draft.put(std::move(row));
  const data::DataRow own = draft.get(id);
  if (!own) return;
  std::set<model::NodeId> listed;
  for (const store::Row<Standby>& one : draft.tagged<Standby>(store::claim_tag(id))) {
    for (const StandbyCopy& copy : one->copies) {
      const data::DataRow there = data::at(draft, copy.node, own->name);
      if (there && (there->id == id || (there->state != Data::State::lost && !there->unwritten)))
        continue;  // the copy has become a volume
      if (data::copy_on(*own, copy.node) == nullptr &&
          data::copies_in_the_way(draft, own->name).contains(copy.node))
        continue;  // the node takes none until that of other data is gone
      listed.insert(copy.node);
      data::set_copy(draft, id, {copy.node, copy.hostname, model::DataCopy::State::standby});
    }
  }
  for (const model::DataCopy& copy : own->copies) {
    if (copy.state != model::DataCopy::State::standby || listed.contains(copy.node)) continue;
    if (data::is_in_cluster(draft.node(copy.node))) {
      data::drop_copy(draft, id, copy.node);
    } else {
      data::set_copy(draft, id, {copy.node, copy.hostname});  // nobody has deleted it
    }
  }
}

std::unique_ptr<planner::Module> make_rows(model::IdSource& ids) {
  return std::make_unique<Rows>(ids);
}

}  // namespace skep::standby
