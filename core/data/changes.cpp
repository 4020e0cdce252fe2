// Rows are written only through save(), which also erases one that has become needless.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/changes.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/adopt.hpp"
#include "core/data/owners.hpp"
#include "core/rules/features.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/ties.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {
namespace {

using model::Data;
using model::DataId;
using model::Task;
using model::VolumeClaim;
using State = Data::State;

bool is_claimed(const store::View& view, DataId id) {
  return !view.tagged_ids(store::Kind::volume_claim, store::claim_tag(id)).empty();
}

// Of a removed node's data, only that stays which a replica waits for, or about which a person must decide.
bool is_needless(const store::View& view, const Data& row) {
  const auto has_holder = [&](const auto& copy) { return holder_of(view, copy) != nullptr; };
  if (std::ranges::any_of(row.copies, has_holder) || is_claimed(view, row.id)) return false;
  const auto is_read = [&] {
    const std::string tag = store::tie_tag({model::Tie::Kind::reading, row.name});
    return !view.tagged_ids(store::Kind::service, tag).empty();
  };
  return row.is_removed() ||
         (!view.node(row.node) && (row.unwritten ? !is_read() : !is_guarded(view, row)));
}

// A node that is only down still has data that was given up. Once no replica will come for it, it is a spare.
bool has_left_a_spare(const store::View& view, const Data& row) {
  return row.given_up && is_in_cluster(view.node(row.node)) && store::is_silent(view, row.node) &&
         !row.shared && !row.unwritten && !model::names_a_bind(row.name) &&
         copy_on(row, row.node) == nullptr && !is_claimed(view, row.id);
}

// A machine that has left may join again with its disk, so its copy stays listed as a spare until the data is deleted.
void follow_copies(const store::View& view, Data& row) {
  for (model::DataCopy copy : std::vector(row.copies)) {
    if (is_in_cluster(view.node(copy.node))) continue;
    std::erase(row.copies, copy);
    copy.state = model::DataCopy::State::spare;
    const store::Row<model::Node> holder = holder_of(view, copy);
    if (holder && (holder->id == row.node || copy_on(row, holder->id) != nullptr)) continue;
    if (row.is_deleted()) {
      if (!holder || with_copy_at(view, holder->id, row.name)) continue;
      copy.node = holder->id;
    }
    row.copies.push_back(copy);
  }
}

void save(store::Draft& draft, Data row) {
  follow_copies(draft, row);
  if (has_left_a_spare(draft, row)) row.copies.push_back({row.node, row.hostname});
  if (is_needless(draft, row)) {
    draft.erase_data(row.id);
  } else {
    draft.put_data(std::move(row));
  }
}

void edit(store::Draft& draft, DataId id, const std::function<void(Data&)>& change) {
  const DataRow stored = draft.get(id);
  if (!stored) return;
  Data row = *stored;
  change(row);
  save(draft, std::move(row));
}

void tidy(store::Draft& draft, DataId id) {
  edit(draft, id, [](Data&) {});
}

void save(store::Draft& draft, VolumeClaim claim) {
  const ClaimRow before = draft.get(claim.id);
  claim.place = {};
  draft.put_data(std::move(claim));
  if (before) tidy(draft, before->data);
}

void pass_claims(store::Draft& draft, DataId from, DataId to) {
  for (const ClaimRow& stored : claims_on(draft, from)) {
    VolumeClaim claim = *stored;
    claim.data = to;
    save(draft, std::move(claim));
  }
}

// Tells the replicas of the data that it has come along from `hostname`.
void note_move(store::Draft& draft, DataId id, const std::string& hostname) {
  for (const ClaimRow& stored : claims_on(draft, id)) {
    VolumeClaim claim = *stored;
    claim.former_hostname = hostname;
    claim.moved_task = {};
    save(draft, std::move(claim));
  }
}

// Stores data that has just come to its place. Replicas whose data was removed there will mount this.
void arrive(store::Draft& draft, Data row, model::WallTime now) {
  const Data place{.id = row.id, .name = row.name, .node = row.node};
  row.since = now;
  row.heir = {};
  row.given_up = false;
  std::erase_if(row.copies, [&](const model::DataCopy& one) { return one.node == place.node; });
  draft.put_data(std::move(row));
  for (const DataRow& other : draft.tagged<Data>(store::place_tag(place.node, place.name))) {
    if (other->id != place.id) pass_claims(draft, other->id, place.id);
  }
}

// Adds what `other` knows and `row` doesn't.
void inherit(Data& row, const Data& other) {
  for (const model::ServiceMount& mount : other.mounts) {
    if (std::ranges::count(row.mounts, mount.service, &model::ServiceMount::service) == 0)
      row.mounts.push_back(mount);
  }
  row.labels.insert(other.labels.begin(), other.labels.end());
  if (row.owner.empty()) row.owner = other.owner;
  if (!row.driver) row.driver = other.driver;
}

// Says that the node has no copy of other data under the name of `row`.
void drop_other_copies(store::Draft& draft, const Data& row, model::NodeId node) {
  for (const DataRow& other : draft.tagged<Data>(store::copies_tag(row.name))) {
    if (other->id != row.id) drop_copy(draft, other->id, node);
  }
}

// Puts the main copy on `node`, in place of whatever has its name there.
void settle_on(store::Draft& draft, Data row, const model::Node& node, model::WallTime now) {
  if (const DataRow other = at(draft, node.id, row.name)) {
    pass_claims(draft, other->id, row.id);
    give_up(draft, other->id);
  }
  drop_other_copies(draft, row, node.id);
  row.node = node.id;
  row.hostname = node.description.hostname;
  if (row.state != State::lost) row.state = State::live;  // only a person ends a loss
  arrive(draft, std::move(row), now);
}

// Takes what the heir has under the name for the data.
void settle_on_heir(store::Draft& draft, Data row, model::WallTime now) {
  const store::Row<model::Node> heir = draft.node(row.heir);
  if (const DataRow there = at(draft, heir->id, row.name)) {
    inherit(row, *there);
    if (there->filled || there->mounts.empty()) row.state = State::live;  // a person has made it
    row.filled |= there->filled;
    row.unwritten &= !there->filled;
  }
  settle_on(draft, std::move(row), *heir, now);
}

uint64_t next_epoch(const Data& row, model::WallTime now) {
  return std::max(row.epoch + 1,
                  static_cast<uint64_t>(std::max<int64_t>(0, now.unix_ns / 1'000'000)));
}

// --- tasks

// A task's id is random, so this is too.
DataId first_id(const Task& task, const std::string& name) {
  return {{task.id.bits.high ^ model::fnv1a(name), task.id.bits.low}};
}

// The data for which the task waits under `name` on the heir of its node, or null.
DataRow awaited_as(const store::View& view, const Task& task, const std::string& name) {
  if (!task.awaits_expected_volumes) return nullptr;
  const auto volume = std::ranges::find(task.expected_volumes, name, &model::data_name);
  if (volume == task.expected_volumes.end()) return nullptr;
  const ClaimRow own = view.get(model::claim_id(task, *volume));
  if (DataRow claimed = own ? of(view, *own) : nullptr; claimed && claimed->node == task.node)
    return nullptr;
  const std::vector<DataRow> rows = inherited_by(view, task.node, name);
  const auto claimed = std::ranges::find(rows, own ? own->data : DataId(), &Data::id);
  if (claimed != rows.end()) return *claimed;
  return rows.empty() ? nullptr : rows.front();
}

// A node names a task's anonymous volumes, and could name new ones for every task.
bool has_too_many_anonymous(const store::View& view, const Task& task) {
  const std::string tag = store::mounted_by_tag(task.service_name, task.slot.number, task.node);
  return view.tagged_ids(store::Kind::data, tag).size() >=
         view.spec_of(task)->task.container.mounts.size() + 2 * model::kImageVolumesMax;
}

// Whether a task gives a volume that has no row a new one. `given` is what it was placed for, or null.
bool may_add_row(const store::View& view, const Task& task, Start start, const Data& assigned,
                 const DataRow& given) {
  if (given && given->node != task.node) return false;  // it runs on a copy that the data has left
  // A node mounts no copy. So if it has just started the task, it never got that copy, or has lost it.
  if (copies_in_the_way(view, assigned.name).contains(task.node) &&
      !(has_used_volumes(task) && start == Start::just_now))
    return false;
  if (assigned.mounts.front().source.empty() && has_too_many_anonymous(view, task)) return false;
  // While a task is stopping, a person may give its data up, or a restore may replace it.
  return task.wanted() || (start == Start::just_now && !store::is_silent(view, task.node));
}

// The task has ended without a container.
void withdraw(store::Draft& draft, const Task& task, const Data& row) {
  // An orphaned task's node has never said how far it came.
  if (row.state != State::expected || task.status.state == model::TaskState::orphaned ||
      !tasks_using(draft, row).empty())
    return;
  edit(draft, row.id, [](Data& one) {
    one.state = State::removed;
    one.mounts.clear();
  });
}

void follow_use(store::Draft& draft, const Task& task, Start start, const Data& assigned,
                model::WallTime now) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(task);
  const auto found = std::ranges::find(task.data, assigned.name, &model::DataUse::name);
  const model::DataUse use = found == task.data.end() ? model::DataUse() : *found;
  const DataRow given = draft.get(use.id);
  DataRow stored = at(draft, task.node, assigned.name);
  if (given && given->heir == task.node) {
    if (!has_used_volumes(task)) return;
    settle_on_heir(draft, *given, now);
    stored = draft.get(use.id);
  }
  if (task.ended() && model::is_named_by_task(assigned.mounts.front().source, task, *spec)) {
    if (stored) remove(draft, stored->id);
    return;
  }
  if (task.ended() && !has_used_volumes(task)) {
    if (stored) withdraw(draft, task, *stored);
    return;
  }
  if (!stored && !may_add_row(draft, task, start, assigned, given)) return;
  Data row = stored ? *stored : assigned;
  // The labels that a removed service had last are more recent than its tasks'.
  if (task.wanted())
    row.owner = owner_under(row, *spec, !assigned.owner.empty(), has_used_volumes(task));
  if (stored && draft.service(task.service)) row = merged(draft, row, assigned);
  if (has_used_volumes(task)) row = started(draft, std::move(row), assigned, task, start);
  if (stored) {
    save(draft, std::move(row));
  } else {
    row.id = use.id ? use.id : first_id(task, row.name);  // the node has marked it so
    row.epoch = use.epoch;
    if (given) row.copies = given->copies;
    if (has_used_volumes(task)) drop_other_copies(draft, row, task.node);
    arrive(draft, std::move(row), now);
  }
  if (has_used_volumes(task)) drop_copy(draft, use.replaces, task.node);
}

// Once no data has the name, an unfinished restore has nothing to guard there, and new data may have it.
void release_from_lasting_holds(store::Draft& draft, const std::string& name) {
  const auto exists = [&](const std::string& one) {
    return !named(draft, one).empty() || store::volume_named(draft, one);
  };
  const auto has_it = [&](const model::Operation& one) {
    return one.lasting && std::ranges::count(one.volumes, name) > 0;
  };
  while (const store::Row<model::Operation> stored = draft.first<model::Operation>(has_it)) {
    if (exists(name)) return;
    model::Operation hold = *stored;
    std::erase(hold.volumes, name);
    // It may also name volumes that the restore never got to create.
    if (std::ranges::any_of(hold.volumes, exists)) {
      draft.put(std::move(hold));
    } else {
      draft.erase(hold.id);
    }
  }
}

void end_main_copy(store::Draft& draft, DataId id, bool is_given_up) {
  const DataRow before = draft.get(id);
  edit(draft, id, [&](Data& row) {
    row.state = State::removed;
    row.given_up = is_given_up;
    row.mounts.clear();
  });
  if (before) release_from_lasting_holds(draft, before->name);
  // A removed service's claim would make its next deploy wait for data that is no more. That of a replica
  // that was scaled away would keep it from the others' data.
  for (const ClaimRow& claim : claims_on(draft, id)) {
    const store::Row<model::Service> service = draft.service_by_name(claim->service);
    const store::Row<model::ServiceSpec> spec = service ? draft.spec_of(*service) : nullptr;
    const uint64_t slots = spec && !service->job ? model::concurrent_tasks(*spec) : 0;
    if (!spec || (slots > 0 && claim->slot > slots && model::shares_volumes(*spec)))
      release(draft, claim->id);
  }
}

// --- news

Status note_removal(store::Draft& draft, const Data& told) {
  const DataRow row = at(draft, told.node, told.name);
  if (!row) {
    const DataRow other = with_copy_at(draft, told.node, told.name);
    if (other && copy_on(*other, told.node)->state == model::DataCopy::State::spare)
      drop_copy(draft, other->id, told.node);
    return {};
  }
  if (told.id && told.id != row->id) return {};
  for (const store::Row<Task>& task : tasks_using(draft, *row)) {
    if (!task->wanted() || store::is_silent(draft, row->node)) continue;
    if (row->state != State::lost)
      return fail(ErrorKind::conflict, "service " + task->service_name + " uses " + row->name +
                                           " on " + row->hostname + "; remove that mount first");
    edit(draft, row->id, [](Data& one) { one.state = State::live; });  // only the loss is accepted
    return {};
  }
  const bool is_out_of_reach = is_lost(draft, *row) || store::is_silent(draft, row->node);
  is_out_of_reach ? give_up(draft, row->id) : remove(draft, row->id);
  return {};
}

Status note_files(store::Draft& draft, const model::VolumeNews& news, model::IdSource& ids,
                  model::WallTime now) {
  using Kind = model::VolumeNews::Kind;
  const Data& told = news.record;
  const store::Row<model::Node> node = draft.node(told.node);
  if (!node) return fail(ErrorKind::not_found, "node " + told.node.str() + " not found");
  if (store::volume_named(draft, told.name)) return {};
  const DataRow stored = at(draft, told.node, told.name);
  const DataRow copied = with_copy_at(draft, told.node, told.name);
  if (copied && !stored && news.kind == Kind::made) return {};  // the node still has that copy
  Data row = stored ? *stored : Data{.id = {ids.next()}, .name = told.name, .node = told.node};
  // As on the node, an existing volume keeps its driver.
  if (told.driver && (row.state != State::live || (!row.driver && news.kind == Kind::restored)))
    row.driver = told.driver;
  const model::Labels of_features = model::data_labels_in(told.labels);
  for (const auto& [name, value] : told.labels) {
    if (name == model::kSharedLabel || of_features.contains(name)) row.labels[name] = value;
  }
  const model::Storage storage =
      storage_of(draft, row.driver.value_or(model::VolumeDriverConfig()), row.labels);
  if (storage == model::Storage::memory) return {};
  row.shared = storage == model::Storage::shared;
  row.reported_shared |= told.reported_shared;
  row.hostname = node->description.hostname;
  row.state = State::live;
  row.filled |= news.kind != Kind::made;
  row.unwritten &= news.kind == Kind::made;
  if (model::names_a_bind(row.name))
    row.unwritten = news.kind == Kind::made && told.unwritten && (!stored || stored->unwritten);
  if (row.owner.empty() && model::is_mounted_only_by(row, told.owner)) row.owner = told.owner;
  if (row.mounts.empty()) row.mounts = told.mounts;
  if (copied && news.kind != Kind::made) drop_copy(draft, copied->id, told.node);
  if (stored) {
    save(draft, std::move(row));
  } else {
    arrive(draft, std::move(row), now);
  }
  // The person who fills an heir's volume means the lost data, if replicas wait for that. If the files had an id
  // of their own, another service's task could mark them first, and so shut those replicas out.
  if (const std::vector<DataRow> lost = inherited_by(draft, told.node, told.name);
      news.kind == Kind::filled && lost.size() == 1 && is_claimed(draft, lost.front()->id))
    settle_on_heir(draft, *lost.front(), now);
  return {};
}

}  // namespace

// --- tasks and services

std::vector<model::DataUse> place(store::Draft& draft, const Task& task, model::WallTime now) {
  std::vector<model::DataUse> uses;
  const store::Row<model::ServiceSpec> spec = draft.spec_of(task);
  if ((spec->task.container.mounts.empty() && task.expected_volumes.empty()) || !is_migrated(draft))
    return uses;
  const auto add = [&](const std::string& name, const Data* assigned) {
    if (std::ranges::count(uses, name, &model::DataUse::name) > 0) return;
    if (const DataRow awaited = awaited_as(draft, task, name)) {
      uses.push_back({name, awaited->id, awaited->epoch, /*has_files=*/true});
      return;
    }
    if (assigned != nullptr && !at(draft, task.node, name) &&
        !copies_in_the_way(draft, name).contains(task.node)) {
      Data row = *assigned;
      row.id = first_id(task, name);
      arrive(draft, std::move(row), now);
    }
    const DataRow row = at(draft, task.node, name);
    const DataRow leftover = with_copy_at(draft, task.node, name);
    if (!row || row->shared) return;
    // Such a row ends with its task. With its id, a prune would take the volume for a last copy.
    if (assigned != nullptr &&
        model::is_named_by_task(assigned->mounts.front().source, task, *spec))
      return;
    uses.push_back({name, row->id, row->epoch, row->state != State::expected,
                    leftover && leftover->is_deleted() ? leftover->id : DataId()});
  };
  for (const Data& assigned : declared_by(draft, task, *spec)) add(assigned.name, &assigned);
  for (const std::string& name : task.expected_volumes) add(model::data_name(name), nullptr);
  return uses;
}

void follow_task(store::Draft& draft, const Task& task, Start start, model::WallTime now) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(task);
  if (!spec || !draft.node(task.node)) return;
  for (const Data& assigned : declared_by(draft, task, *spec))
    follow_use(draft, task, start, assigned, now);
}

// A stack that has taken the service over from `docker stack deploy` gets its volumes too.
void follow_service(store::Draft& draft, const model::ServiceSpec& before,
                    const model::ServiceSpec& after) {
  // A volume that the stack calls external is no longer its own, whichever of its services has mounted it.
  for (const model::Mount& mount : after.task.container.mounts) {
    if (after.owner.empty() || mount.type != model::MountType::volume || mount.source.empty() ||
        (mount.volume && model::stack_name(mount.volume->labels) == after.owner))
      continue;
    for (const DataRow& stored : draft.tagged<Data>(store::name_tag(mount.source))) {
      if (stored->name == mount.source && stored->owner == after.owner)
        edit(draft, stored->id, [](Data& row) { row.owner.clear(); });
    }
  }
  for (const DataRow& stored : mounted_by(draft, after.name)) {
    edit(draft, stored->id, [&](Data& row) {
      const auto mount = std::ranges::find(row.mounts, after.name, &model::ServiceMount::service);
      if (mount->stack != model::stack_name(before.labels)) return;
      mount->stack = model::stack_name(after.labels);
      mount->labels = labels_of(after, *mount);
      const model::Mount* own = mount_in(after, *mount);
      const bool is_declared =
          own != nullptr && own->volume && model::stack_name(own->volume->labels) == after.owner;
      if (own != nullptr || mount->source.empty())
        row.owner =
            owner_under(row, after, is_declared || mount->source.empty(), /*is_admitted=*/false);
    });
  }
}

void follow_stand_in(store::Draft& draft, const Task& task, const Task& replica) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(replica);
  const auto has = [](const DataRow& row, const std::string& service) {
    return row && std::ranges::count(row->mounts, service, &model::ServiceMount::service) > 0;
  };
  for (const Data& assigned : declared_by(draft, replica, *spec)) {
    const DataRow row = at(draft, task.node, assigned.name);
    if (has(row, task.service_name) && !has(row, replica.service_name))
      edit(draft, row->id, [&](Data& one) { one.mounts.push_back(assigned.mounts.front()); });
  }
  for (const std::string& volume : slot_volumes(draft, replica)) {
    const DataRow row = mounted_as(draft, replica, volume);
    if (!has(row, task.service_name)) continue;
    const ClaimRow own = draft.get(model::claim_id(replica, volume));
    const bool ties = !row->shared && !model::is_unwritten(task.status, volume) &&
                      std::ranges::count(task.status.nonlocal_volumes, volume) == 0;
    if (ties && !own) claim(draft, replica, volume, *row);
    if (!ties && own && own->data == row->id) release(draft, own->id);
  }
}

void part_replicas(store::Draft& draft, const std::string& service) {
  const std::vector<DataRow> rows = mounted_by(draft, service);
  for (const DataRow& row : rows) {
    const auto is_namesake = [&](const DataRow& other) {
      return other != row && other->name == row->name;
    };
    std::vector<ClaimRow> claims = claims_on(draft, row->id);
    std::erase_if(claims, [&](const ClaimRow& claim) { return claim->service != service; });
    if (claims.empty() || std::ranges::any_of(rows, is_namesake)) continue;
    std::ranges::sort(claims, {}, &VolumeClaim::slot);
    for (size_t next = 1; next < claims.size(); ++next) release(draft, claims[next]->id);
  }
}

void forget_service(store::Draft& draft, const std::string& service) {
  for (const DataRow& stored : mounted_by(draft, service)) {
    if (stored->mounts.size() == 1) continue;
    edit(draft, stored->id, [&](Data& row) {
      std::erase_if(row.mounts, [&](const auto& mount) { return mount.service == service; });
    });
  }
}

// --- claims

void claim(store::Draft& draft, const Task& task, const std::string& volume, const Data& data) {
  const ClaimRow before = draft.get(model::claim_id(task, volume));
  VolumeClaim row = before ? *before
                           : VolumeClaim{.id = model::claim_id(task, volume),
                                         .service = task.service_name,
                                         .slot = task.slot.number,
                                         .volume = volume};
  if (const VolumeClaim::Place former = place_of(draft, row); before && former.node != data.node) {
    row.former_hostname = former.hostname;
    row.moved_task = task.id;
  }
  row.data = data.id;
  save(draft, std::move(row));
}

Status claim_at(store::Draft& draft, VolumeClaim wanted, model::IdSource& ids,
                model::WallTime now) {
  VolumeClaim::Place& place = wanted.place;
  for (const std::string* name : {&wanted.service, &wanted.volume, &place.hostname}) {
    if (name->empty() || name->size() > 255)
      return fail(ErrorKind::invalid, "Service, Volume and Hostname need 1 to 255 characters each");
  }
  wanted.id = model::claim_id({.service_name = wanted.service, .slot = wanted.slot}, wanted.volume);
  if (!place.node) {
    if (const ClaimRow known = draft.get(wanted.id)) {
      const DataRow row = of(draft, *known);
      if (is_on_host(*row, place.hostname)) return {};
      return fail(ErrorKind::conflict, "volume " + wanted.volume + " is on " + row->hostname);
    }
    if (const auto node = node_called(draft, place.hostname)) place.node = node->id;
  }
  wanted.data = row_for(draft, place, model::data_name(wanted.volume), ids, now);
  save(draft, std::move(wanted));
  return {};
}

void release(store::Draft& draft, model::VolumeClaimId id) {
  const ClaimRow before = draft.get(id);
  if (!before) return;
  draft.erase_data(id);
  tidy(draft, before->data);
}

// --- what people and nodes say

Status note(store::Draft& draft, const model::VolumeNews& news, model::IdSource& ids,
            model::WallTime now) {
  const Data& told = news.record;
  SKEP_TRY(model::validate_data_name(told.name));
  if (news.kind == model::VolumeNews::Kind::removed) return note_removal(draft, told);
  if (news.kind == model::VolumeNews::Kind::made && told.id) {
    if (const DataRow row = draft.get(told.id);
        row && may_be_on_heir(*row) && row->heir == told.node)
      settle_on_heir(draft, *row, now);
    return {};
  }
  if (news.kind != model::VolumeNews::Kind::gone) return note_files(draft, news, ids, now);
  const DataRow row = at(draft, told.node, told.name);
  if (row && row->state == State::live && (!told.id || told.id == row->id))
    edit(draft, row->id, [](Data& one) { one.state = State::lost; });
  return {};
}

void set_driver(store::Draft& draft, DataId id, const model::VolumeDriverConfig& driver) {
  edit(draft, id, [&](Data& row) { row.driver = driver; });
}

void follow_node(store::Draft& draft, model::NodeId node, const std::string& hostname) {
  std::vector<DataRow> rows = left_under(draft, hostname);
  if (!is_in_cluster(draft.node(node)))
    std::ranges::copy(draft.tagged<Data>(store::data_node_tag(node)), std::back_inserter(rows));
  for (const DataRow& stored : rows) {
    edit(draft, stored->id, [&](Data& row) {
      for (model::DataCopy& copy : row.copies) {
        if (copy.node == node) copy.hostname = hostname;
      }
      row.heir = heir_of(draft, row);
    });
  }
}

// --- copies and operations

DataId adopt(store::Draft& draft, const model::Node& node, const std::string& name,
             model::IdSource& ids, model::WallTime now) {
  if (const DataRow known = at(draft, node.id, name)) return known->id;
  const DataId id{ids.next()};
  arrive(draft, {.id = id, .name = name, .node = node.id, .hostname = node.description.hostname},
         now);
  return id;
}

void advance_epoch(store::Draft& draft, DataId id, model::WallTime now) {
  edit(draft, id, [&](Data& row) { row.epoch = next_epoch(row, now); });
}

void set_copy(store::Draft& draft, DataId id, const model::DataCopy& copy) {
  edit(draft, id, [&](Data& row) {
    const auto own = std::ranges::find(row.copies, copy.node, &model::DataCopy::node);
    (own == row.copies.end() ? row.copies.emplace_back() : *own) = copy;
  });
}

void drop_copy(store::Draft& draft, DataId id, model::NodeId node) {
  edit(draft, id, [&](Data& row) {
    std::erase_if(row.copies, [&](const model::DataCopy& one) { return one.node == node; });
  });
}

void hand_over(store::Draft& draft, DataId id, const model::Node& to, Left left,
               model::WallTime now) {
  Data row = *draft.get(id);
  // Replicas whose own data was removed there have no right to this.
  for (const DataRow& other : draft.tagged<Data>(store::place_tag(to.id, row.name))) {
    if (other->id == id || !other->is_removed()) continue;
    for (const ClaimRow& claim : claims_on(draft, other->id)) release(draft, claim->id);
  }
  note_move(draft, id, row.hostname);
  if (left == Left::spare) {
    drop_other_copies(draft, row, row.node);  // a standby may have been meant to replace an upload
    row.copies.push_back({row.node, row.hostname});
  } else {
    row.state = State::live;  // its files don't come from there
  }
  row.epoch = next_epoch(row, now);
  settle_on(draft, std::move(row), to, now);
  for (const DataRow& other : inherited_by(draft, to.id, draft.get(id)->name))
    edit(draft, other->id, [&](Data& one) { one.heir = heir_of(draft, one); });
}

void redirect(store::Draft& draft, DataId from, DataId to) {
  const DataRow former = draft.get(from);
  edit(draft, to, [&](Data& row) { inherit(row, *former); });
  if (former->heir != draft.get(to)->node) note_move(draft, from, former->hostname);
  pass_claims(draft, from, to);
}

void remove(store::Draft& draft, DataId id) {
  end_main_copy(draft, id, /*is_given_up=*/false);
}

void give_up(store::Draft& draft, DataId id) {
  end_main_copy(draft, id, /*is_given_up=*/true);
}

// --- the rows of skep 1.0

DataId row_for(store::Draft& draft, const VolumeClaim::Place& place, const std::string& name,
               model::IdSource& ids, model::WallTime since) {
  if (const DataRow known = at(draft, place.node, name)) return known->id;
  for (const DataRow& known : draft.tagged<Data>(store::place_tag(place.node, name))) {
    if (place.node || is_on_host(*known, place.hostname)) return known->id;
  }
  Data row{.id = {ids.next()},
           .name = name,
           .node = place.node,
           .hostname = place.hostname,
           .state = State::removed,
           .since = since};
  row.heir = heir_of(draft, row);
  const DataId id = row.id;
  draft.put_data(std::move(row));
  return id;
}

void add_early_row(store::Draft& draft, Data row) {
  draft.put_data(std::move(row));
}

void migrate(store::Draft& draft, model::IdSource& ids) {
  for (const ClaimRow& stored : claims_on(draft, DataId())) {
    VolumeClaim claim = *stored;
    std::string name = model::data_name(claim.volume);
    if (model::names_a_bind(name) && claim.volume.size() >= model::kVolumeNameLengthMax) {
      for (const DataRow& row : on(draft, claim.place.node)) {
        if (row->name.starts_with(name)) name = row->name;
      }
    }
    const DataId id = claim.data = row_for(draft, claim.place, name, ids, claim.meta.updated_at);
    save(draft, std::move(claim));
    edit(draft, id, [&](Data& row) {
      row.since = std::max(row.since, stored->meta.updated_at);
      row.heir = heir_of(draft, row);
    });
  }
}

}  // namespace skep::data
