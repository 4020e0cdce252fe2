// Creates, removes and mounts this node's volumes. Each operation holds its volume's lock.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/volumes/node_volumes.hpp"

#include <algorithm>
#include <utility>

#include "core/base/text.hpp"
#include "core/model/limits.hpp"
#include "core/rules/mounts.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/volumes/archive_process.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/plugin.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {
namespace {

constexpr size_t kRemovedVolumesMax = 64;

std::string joined(const std::set<std::string>& ids) {
  return model::join(std::vector<std::string>(ids.begin(), ids.end()), ", ");
}

bool outcome_unknown(ErrorKind kind) {
  return kind == ErrorKind::deadline || kind == ErrorKind::plugin_lost ||
         kind == ErrorKind::unknown_outcome || kind == ErrorKind::cancelled;
}

drivers::PublishVolume publish_request_of(const StoredVolume& row, const std::string& container) {
  drivers::PublishVolume holding;
  holding.volume = row.name;
  holding.handle = row.handle;
  holding.holder = container;
  for (const std::string& other : row.holders) {
    if (other != container) holding.holders.push_back(other);
  }
  return holding;
}

// Stands for the node's id in a volume that a standalone container has created, until a task mounts that.
constexpr char kCreatedWithoutTask[] = "any";

Error no_such_volume(std::string_view name) {
  return Error{ErrorKind::not_found, "get " + std::string(name) + ": no such volume"};
}

bool is_plain_folder(std::string_view driver, const std::map<std::string, std::string>& options) {
  return model::volume_driver_name(driver) == model::kLocalVolumeDriver && options.empty();
}

// Refuses to mount a standby copy, and unseals a volume that is mounted for writing.
Status heed_mark(StoredVolume& row, const model::Mount& mount, const data::Mounter& mounter) {
  using Role = model::VolumeMark::Role;
  if (row.mark.role == Role::copy || (row.mark.role == Role::leaving && !mounter.is_task))
    return fail(ErrorKind::conflict,
                "volume " + row.name +
                    " is a standby copy on this node; if `skep standby ls` lists it, take it over "
                    "with `skep standby promote`, or else remove it with `skep volume rm`");
  if (!mount.read_only || row.mark.role == Role::leaving) row.mark.role = Role::live;
  return {};
}

VolumeSpec wish_of(const std::string& name, const model::Mount& mount) {
  VolumeSpec wish;
  wish.name = name;
  if (mount.volume) {
    wish.labels = mount.volume->labels;
    if (mount.volume->driver) {
      wish.driver = mount.volume->driver->name;
      wish.options = mount.volume->driver->options;
    }
  }
  if (mount.source.empty()) {
    wish.labels[kAnonymousVolumeLabel] = "";
    wish.driver = model::volume_driver_name(wish.driver);
  }
  return wish;
}

// The driver of an existing volume. Its absence isn't `not_found`, which callers take to mean that the data is gone.
Result<VolumeDrivers::Driver*> owner_in(VolumeDrivers& drivers, const std::string& name) {
  const Result<VolumeDrivers::Driver*> owner = drivers.find(name);
  return owner ? owner : fail(ErrorKind::unavailable, owner.error().message);
}

}  // namespace

NodeVolumes::NodeVolumes(asio::any_io_executor loop, std::vector<NamedVolumeDriver> drivers,
                         AgentDb& db, async::BlockingWork& disk, NodeEvents& events,
                         const AgentOptions& options, async::CoroutineGroup& background)
    : loop_(loop),
      db_(db),
      events_(events),
      options_(options),
      table_(loop, db, disk),
      drivers_(loop, table_, db, options, background,
               [this, &background] { background.start(settle()); }),
      cluster_(loop, table_, drivers_, options, background) {
  for (NamedVolumeDriver& driver : drivers) drivers_.add(std::move(driver));
}

Status NodeVolumes::load() {
  SKEP_TRY(table_.load());
  removed_ = db_.removed_volumes();
  return drivers_.load();
}

// --- lookups

std::vector<Volume> NodeVolumes::list() const {
  std::vector<Volume> all;
  for (const auto& [name, row] : table_.all()) {
    if (row.stage != VolumeStage::intended && !row.cluster) all.push_back(shown(row));
  }
  return all;
}

Result<Volume> NodeVolumes::find(std::string_view name) const {
  const StoredVolume* stored = table_.find(name);
  if (!stored || stored->stage == VolumeStage::intended) {
    return fail(no_such_volume(name));
  }
  return shown(*stored);
}

std::set<std::string> NodeVolumes::users(const StoredVolume& row) {
  std::set<std::string> all = row.holders;
  all.insert(row.stopped.begin(), row.stopped.end());
  return all;
}

Volume NodeVolumes::shown(const StoredVolume& row) const {
  Volume volume{row.name, row.driver, row.options, row.labels, row.created_at, row.path,
                "local",  users(row), row.cluster, row.mark,   mark_of(row)};
  if (row.mark.role == model::VolumeMark::Role::copy) volume.labels[kStandbyCopyLabel] = "";
  for (const auto& driver : drivers_.all()) {
    if (driver->named.name == row.driver) volume.scope = driver->scope;
  }
  return volume;
}

std::vector<std::string> NodeVolumes::drivers() const {
  std::vector<std::string> names;
  for (const auto& driver : drivers_.all()) names.push_back(driver->named.name);
  return names;
}

// --- creating and removing

asio::awaitable<Result<Volume>> NodeVolumes::create(VolumeSpec wish) {
  SKEP_CO_TRY_ASSIGN(const Volume volume, co_await find_or_create(wish));
  SKEP_CO_TRY(co_await accept(volume.name, wish.releases_hold));
  co_return volume;
}

bool NodeVolumes::is_new_on(std::string_view name, model::NodeId node) const {
  const StoredVolume* stored = table_.find(name);
  return stored && (stored->created_for_task_on == node.str() ||
                    stored->created_for_task_on == kCreatedWithoutTask);
}

asio::awaitable<Status> NodeVolumes::accept(std::string name, bool releases_hold) {
  using State = data::Mark::State;
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  const StoredVolume* stored = table_.find(name);
  if (!stored) co_return Status();
  StoredVolume row = *stored;
  row.created_for_task_on.clear();
  const data::Mark mark = mark_of(row);
  if (mark.state == State::live || (mark.state == State::held && releases_hold))
    set_mark(row, data::accepted(mark));
  if (row == *stored) co_return Status();
  co_return co_await table_.commit(std::move(row));
}

asio::awaitable<Result<Volume>> NodeVolumes::find_or_create(VolumeSpec wish) {
  if (wish.name.empty()) {
    SKEP_CO_TRY_ASSIGN(wish.name, random_hex_id());
    wish.labels[kAnonymousVolumeLabel] = "";
    wish.driver = model::volume_driver_name(wish.driver);  // no driver can have it yet
  }
  const std::string name = wish.name;
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  const Result<StoredVolume> made = co_await ensure(std::move(wish), std::string(), {});
  if (!made) co_return fail(made.error().within("create " + name));
  const Volume volume = shown(*made);
  co_await table_.to_disk();
  co_return volume;
}

asio::awaitable<Result<NodeVolumes::Driver*>> NodeVolumes::choose(std::string name,
                                                                  std::string wanted) {
  while (true) {
    if (wanted.empty() && !table_.find(name)) SKEP_CO_TRY(co_await drivers_.await_inventories());
    const StoredVolume* stored = table_.find(name);
    const bool use_stored_driver = wanted.empty() && stored;
    SKEP_CO_TRY_ASSIGN(Driver * chosen, drivers_.find(use_stored_driver ? stored->driver : wanted));
    SKEP_CO_TRY(co_await drivers_.ready(*chosen, name));
    stored = table_.find(name);
    // While we waited, the volume may have been recorded under another driver. If so, choose again.
    const bool settled = !wanted.empty() || !stored || stored->driver == chosen->named.name;
    if (settled) co_return chosen;
  }
}

asio::awaitable<Result<StoredVolume>> NodeVolumes::ensure(VolumeSpec wish, std::string owner,
                                                          model::NodeId task_node) {
  SKEP_CO_TRY(model::validate_volume_name(wish.name));
  const bool wants_plain = is_plain_folder(wish.driver, wish.options);
  // The other driver of plain volumes may be about to list one of this name.
  if (const Result<Driver*> other = drivers_.find(model::kSnapshotVolumeDriver);
      other && wants_plain && owner.empty() && !table_.find(wish.name)) {
    const Status listed = co_await drivers_.ready(**other, wish.name);
    if (!listed && !(*other)->told) co_return fail(listed.error());
  }
  if (wants_plain && !wish.preferred_driver.empty() && !table_.find(wish.name)) {
    if (wish.driver.empty()) SKEP_CO_TRY(co_await drivers_.await_inventories());
    VolumeSpec preferred = wish;
    if (!table_.find(wish.name)) preferred.driver = wish.preferred_driver;
    const Result<StoredVolume> made = co_await ensure_with_driver(preferred, owner, task_node);
    if (made || table_.find(wish.name)) co_return made;
    base::log_warning("agent",
                      "volume " + wish.name + " gets the driver local: " + made.error().message);
  }
  if (const StoredVolume* stored = table_.find(wish.name);
      stored && wants_plain && model::is_plain_volume({stored->driver, stored->options}))
    wish.driver = stored->driver;
  co_return co_await ensure_with_driver(std::move(wish), std::move(owner), task_node);
}

asio::awaitable<Result<StoredVolume>> NodeVolumes::ensure_with_driver(VolumeSpec wish,
                                                                      std::string owner,
                                                                      model::NodeId task_node) {
  const std::string name = wish.name;
  SKEP_CO_TRY_ASSIGN(Driver * chosen, co_await choose(name, wish.driver));
  const StoredVolume* stored = table_.find(name);
  if (stored && stored->cluster)
    co_return fail(ErrorKind::conflict, "it is a cluster volume, which only services can mount");
  if (chosen->cluster && chosen->cluster->single_node) {
    co_return fail(
        ErrorKind::conflict,
        "the volumes of " + chosen->title() +
            " are cluster volumes: create one on a manager, or name it and its driver in "
            "a service's mount");
  }
  if (stored && stored->stage == VolumeStage::leaving) {
    SKEP_CO_TRY(co_await settle_one(name));
    stored = table_.find(name);
  }
  if (stored) {
    const StoredVolume& row = *stored;
    if (row.driver != chosen->named.name) {
      co_return fail(ErrorKind::conflict, "driver '" + row.driver + "' already has volume '" +
                                              row.name + "': volume name must be unique");
    }
    if (row.stage == VolumeStage::made) co_return row;
    const Status made = co_await make(name, *chosen, Attempt::repeated);
    if (made) co_return table_.at(name);
    if (table_.find(name)) co_return fail(made.error());
    // An earlier request left this volume half created. Our attempt to finish it has failed
    // permanently, so make() has deleted the volume's record. Create the volume anew, with this
    // request's options.
  }
  StoredVolume row{name, chosen->named.name, wish.options, wish.labels, options_.clock()};
  row.owner = std::move(owner);
  row.mark = wish.mark;
  if (task_node) row.created_for_task_on = task_node.str();
  SKEP_CO_TRY(co_await table_.commit(std::move(row)));
  update_removed(name, std::nullopt);
  SKEP_CO_TRY(co_await make(name, *chosen, Attempt::first));
  co_return table_.at(name);
}

asio::awaitable<Status> NodeVolumes::make(std::string name, Driver& driver, Attempt attempt) {
  drivers::CreateVolume request;
  request.volume = name;
  request.options = table_.at(name).options;
  const Result<std::string> handle = co_await driver.named.driver->create(std::move(request));
  if (!handle) {
    const ErrorKind kind = handle.error().kind;
    // Delete the volume's record only if the driver surely hasn't created the volume. On the first
    // attempt, any error proves that, except one that leaves the outcome unknown, such as a
    // timeout. On a retry, an earlier attempt may have created the volume, so keep the record
    // unless the error is permanent.
    const bool nothing_left =
        attempt == Attempt::first ? !outcome_unknown(kind) : !is_temporary(kind);
    if (nothing_left) SKEP_CO_TRY(table_.forget(name));
    co_return fail(handle.error().within(driver.title()));
  }
  const Result<drivers::Volume> known = co_await driver.named.driver->get(name);
  StoredVolume row = table_.at(name);
  row.handle = *handle;
  row.stage = VolumeStage::made;
  if (known) row.path = known->path;
  SKEP_CO_TRY(table_.keep(row));
  publish_event(row, "create", {});
  co_return Status();
}

asio::awaitable<Status> NodeVolumes::remove(std::string name, bool force) {
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  std::optional<model::RemovedVolume> removal;
  if (const StoredVolume* stored = table_.find(name);
      stored && (stored->data.id || !stored->labels.contains(kAnonymousVolumeLabel)))
    removal = model::RemovedVolume{name, stored->data.id};
  SKEP_CO_TRY(co_await remove_locked(name, force));
  if (removal) update_removed(name, removal);
  co_return Status();
}

asio::awaitable<Status> NodeVolumes::erase(std::string name) {
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  co_return co_await remove_locked(name, /*force=*/false);
}

asio::awaitable<Status> NodeVolumes::discard(std::string name, HasStopped has_stopped) {
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  co_return co_await discard_locked(name, has_stopped);
}

asio::awaitable<Status> NodeVolumes::erase_on_order(std::string name, data::Order order,
                                                    HasStopped has_stopped) {
  // Without all drivers' lists, a volume that isn't in the table may still exist.
  if (!table_.find(name)) SKEP_CO_TRY(co_await drivers_.await_inventories());
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  const StoredVolume* stored = table_.find(name);
  if (!stored) co_return Status();
  data::Mark mark = mark_of(*stored);
  // The managers list a standby copy as a spare once its machine has left the cluster.
  if (order.is_removed && stored->mark.role == model::VolumeMark::Role::copy)
    mark.state = data::Mark::State::spare;
  SKEP_CO_TRY(data::check_removal(name, mark, order));
  if (order.state == data::Mark::State::live)
    co_return co_await remove_locked(name, /*force=*/false);
  co_return co_await discard_locked(name, has_stopped);
}

std::vector<model::RemovedVolume> NodeVolumes::removed() const {
  std::vector<model::RemovedVolume> gone = removed_;
  std::erase_if(gone, [this](const auto& one) { return table_.find(one.name) != nullptr; });
  return gone;
}

void NodeVolumes::update_removed(const std::string& name,
                                 std::optional<model::RemovedVolume> removal) {
  if (std::erase_if(removed_, [&](const auto& one) { return one.name == name; }) == 0 && !removal)
    return;
  if (removal) removed_.push_back(std::move(*removal));
  if (removed_.size() > kRemovedVolumesMax) removed_.erase(removed_.begin());
  db_.put_removed_volumes(removed_);
  options_.description_changed();
}

asio::awaitable<Status> NodeVolumes::discard_locked(std::string name, HasStopped has_stopped) {
  const StoredVolume* stored = table_.find(name);
  if (stored && std::ranges::all_of(stored->holders, [&](const std::string& holder) {
        return has_stopped && has_stopped(holder);
      })) {
    for (const std::string& container : users(*stored))
      SKEP_CO_TRY(co_await leave(name, container, Leaving::removed));
  }
  co_return co_await remove_locked(name, /*force=*/false);
}

asio::awaitable<Status> NodeVolumes::remove_locked(std::string name, bool force) {
  const auto in_use = [this, &name]() -> Status {
    const StoredVolume* stored = table_.find(name);
    if (!stored || users(*stored).empty()) return {};
    return fail(ErrorKind::conflict,
                "remove " + name + ": volume is in use - [" + joined(users(*stored)) + "]",
                ErrorReason::volume_in_use);
  };
  const StoredVolume* stored = table_.find(name);
  if (!stored && force) co_return Status();
  if (!stored) co_return fail(no_such_volume(name));
  if (stored->cluster)
    co_return fail(ErrorKind::conflict, "remove " + name + ": it is a cluster volume, and in use");
  SKEP_CO_TRY(in_use());
  const Result<Driver*> owner = owner_in(drivers_, stored->driver);
  // Nobody can remove its data then. Forgetting it is the way out if it blocks the driver's upgrade.
  const drivers::Plugin* plugin = owner ? (*owner)->named.driver->plugin() : nullptr;
  const bool is_dead = plugin && plugin->config().installed &&
                       plugin->report().state == drivers::RunState::unhealthy;
  if ((!owner || is_dead) && force) {
    const StoredVolume row = *stored;
    SKEP_CO_TRY(table_.forget(name));
    publish_event(row, "destroy", {});
    co_return Status();
  }
  if (!owner) {
    co_return fail(owner.error().kind,
                   "remove " + name + ": " + owner.error().message +
                       "; install it again, or add --force to forget the volume and keep its data");
  }
  const Status back = co_await drivers_.ready(**owner, name);
  if (!back) co_return fail(back.error().within("remove " + name));
  SKEP_CO_TRY(in_use());
  const Status gone = co_await destroy(name, **owner, force);
  if (!gone) co_return fail(gone.error().within("remove " + name));
  co_await table_.to_disk();
  co_return Status();
}

asio::awaitable<Status> NodeVolumes::destroy(std::string name, Driver& driver, bool force) {
  if (!table_.find(name)) co_return Status();  // creation failed during the restore
  StoredVolume row = table_.at(name);
  const VolumeStage before = row.stage;
  row.stage = VolumeStage::leaving;
  SKEP_CO_TRY(co_await table_.commit(row));
  Status gone = co_await driver.named.driver->remove(name, row.handle, force);
  if (!gone && outcome_unknown(gone.error().kind)) {
    const Result<drivers::Volume> known = co_await driver.named.driver->get(name);
    if (!known && known.error().kind == ErrorKind::not_found) gone = Status();
  }
  if (gone || gone.error().kind == ErrorKind::not_found) {
    SKEP_CO_TRY(table_.forget(name));
    publish_event(row, "destroy", {});
    co_return Status();
  }
  const Error error = gone.error().within(driver.title());
  // If the removal may have begun, some data may be gone, so the volume can't be used again.
  // settle() finishes the removal later.
  const bool begun = outcome_unknown(error.kind) ||
                     (before == VolumeStage::leaving && error.kind == ErrorKind::unavailable);
  if (begun) {
    co_return fail(error.kind, error.message + "; its removal is repeated until it is gone");
  }
  row.stage = before == VolumeStage::leaving ? VolumeStage::made : before;
  table_.correct(std::move(row));
  co_return fail(error);
}

asio::awaitable<Result<int64_t>> NodeVolumes::usage(std::string name) {
  const StoredVolume* stored = table_.find(name);
  if (!stored) co_return fail(no_such_volume(name));
  SKEP_CO_TRY_ASSIGN(Driver * owner, owner_in(drivers_, stored->driver));
  SKEP_CO_TRY(co_await drivers_.ready(*owner, name));
  co_return co_await owner->named.driver->usage(name);
}

asio::awaitable<Result<VolumeDetails>> NodeVolumes::details(std::string name) {
  SKEP_CO_TRY_ASSIGN(const Volume volume, find(name));
  if (is_plain_folder(volume.driver, volume.options)) co_return VolumeDetails();
  SKEP_CO_TRY_ASSIGN(Driver * owner, owner_in(drivers_, volume.driver));
  SKEP_CO_TRY_ASSIGN(const drivers::Volume known, co_await owner->named.driver->get(name));
  co_return VolumeDetails{known.status, known.capacity_bytes};
}

// --- mounting and releasing volumes

std::string NodeVolumes::name_of(const std::string& container, const model::Mount& mount) {
  if (!mount.source.empty()) return mount.source;
  return os::sha256_hex("volume of " + container + " at " + mount.target);
}

asio::awaitable<Result<StoredVolume>> NodeVolumes::admit(std::string container, model::Mount mount,
                                                         const VolumeUser& user) {
  const std::string name = name_of(container, mount);
  const bool is_for_container = !mount.target.empty();
  const auto decide = [&](const StoredVolume& row) {
    const data::Mark mark = mark_of(row);
    return data::admit(name, options_.hostname, &mark, user.mounter);
  };
  // A leftover goes first, because it may have another driver. A standby copy is its feature's to remove.
  if (const StoredVolume* found = table_.find(name);
      found && is_for_container && found->mark.role != model::VolumeMark::Role::copy) {
    SKEP_CO_TRY_ASSIGN(const data::Admission admission, decide(*found));
    if (admission.discards) {
      base::log_info("agent", "removing the spare copy of the former volume " + name);
      SKEP_CO_TRY(co_await discard_locked(name, user.has_stopped));
    }
  }
  VolumeSpec wish = wish_of(name, mount);
  if (!mount.source.empty()) wish.preferred_driver = user.preferred_driver;
  const bool is_new = table_.find(name) == nullptr;
  Result<StoredVolume> row = co_await ensure(
      std::move(wish), mount.source.empty() ? container : std::string(), user.task_node);
  if (!row) co_return fail(row.error().within("create " + name));
  SKEP_CO_TRY(heed_mark(*row, mount, user.mounter));
  if (!is_for_container) co_return row;
  SKEP_CO_TRY_ASSIGN(const data::Admission admission, decide(*row));
  set_mark(*row, admission.mark);
  row->labels.erase(kMovedHereLabel);
  if (is_new || row->created_for_task_on == kCreatedWithoutTask)
    row->created_for_task_on = user.task_node ? user.task_node.str() : kCreatedWithoutTask;
  co_return row;
}

asio::awaitable<Result<PublishedVolume>> NodeVolumes::publish(std::string container,
                                                              model::Mount mount, VolumeUser user) {
  const std::string name = name_of(container, mount);
  if (const auto at = reserved_.find(name); at != reserved_.end() && at->second != container)
    co_return fail(ErrorKind::busy, "volume " + name + " is being backed up, restored or moved");
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  StoredVolume row;
  if (mount.type == model::MountType::cluster) {
    SKEP_CO_TRY_ASSIGN(row, co_await cluster_.ensure_staged(name, container));
  } else {
    SKEP_CO_TRY_ASSIGN(row, co_await admit(container, mount, user));
  }
  SKEP_CO_TRY_ASSIGN(Driver * owner, drivers_.find(row.driver));
  const bool is_new_holder = row.holders.insert(container).second;
  // After a power loss, a volume with new data must not be a spare copy again.
  const bool becomes_live = mark_of(row).state != mark_of(table_.at(name)).state;
  if (row != table_.at(name)) SKEP_CO_TRY(co_await table_.commit(row));
  if (becomes_live) co_await table_.to_disk();
  if (is_new_holder) arriving_.emplace(name, container);
  drivers::PublishVolume holding = publish_request_of(row, container);
  holding.read_only = mount.read_only;
  const Result<std::string> path = co_await owner->named.driver->publish(std::move(holding));
  const std::string where = "volume " + name + ": " + owner->title();
  if (!path && path.error().kind == ErrorKind::not_found) {
    // The driver doesn't know the volume. If that is because it has restarted and failed to restore
    // the volume, ready() returns that error. Otherwise the data is really gone.
    SKEP_CO_TRY(co_await drivers_.ready(*owner, name));
    const char* const advice = row.driver == model::kLocalVolumeDriver
                                   ? " has lost its data; remove the volume to begin again: "
                                   : " doesn't find its data; undo any change of the driver or its "
                                     "settings, or else remove the volume to begin again: ";
    co_return fail(ErrorKind::not_found, where + advice + path.error().message);
  }
  if (!path) co_return fail(path.error().within(where));
  if (!path->starts_with('/')) {
    co_return fail(ErrorKind::internal,
                   where + " returned a path that is not absolute: '" + *path + "'");
  }
  if (row.cluster) {
    const Status whole = co_await recover_files(*path, container);
    // If an interrupted restore can't be completed or undone, the volume's data is inconsistent.
    // Allow only a mount for a new restore, because that repairs the data. Such a mount is
    // recognised by being writable and having no target path.
    if (!whole && (mount.read_only || !mount.target.empty()))
      co_return fail(whole.error().within("volume " + name));
    if (!whole) base::log_warning("agent", "volume " + name + ": " + whole.error().message);
  }
  if (row.path != *path) {
    row.path = *path;
    SKEP_CO_TRY(table_.keep(row));
  }
  model::Labels more;
  more["container"] = container;
  more["destination"] = mount.target;
  more["read/write"] = mount.read_only ? "false" : "true";
  more["propagation"] = "";
  const bool arrived = arriving_.erase(std::pair(name, container)) > 0;
  if (arrived) publish_event(row, "mount", std::move(more));
  co_return PublishedVolume{name, row.driver, *path};
}

bool NodeVolumes::may_be_exclusive(const model::Mount& mount) const {
  if (mount.type == model::MountType::cluster) return true;
  if (mount.type != model::MountType::volume || mount.source.empty()) return false;
  if (const StoredVolume* stored = table_.find(mount.source)) {
    return !is_plain_folder(stored->driver, stored->options);
  }
  return mount.volume && mount.volume->driver &&
         !is_plain_folder(mount.volume->driver->name, mount.volume->driver->options);
}

std::vector<std::string> NodeVolumes::plugin_volumes_of(
    const std::function<bool(const std::string&)>& test) const {
  std::vector<std::string> names;
  for (const auto& [name, row] : table_.all()) {
    if (names.size() == model::kIndexedNamesMax) break;
    if (row.driver != model::kLocalVolumeDriver && std::ranges::any_of(row.holders, test))
      names.push_back(name);
  }
  return names;
}

asio::awaitable<Status> NodeVolumes::unmount(std::string container) {
  return leave_all(std::move(container), Leaving::stopped);
}

asio::awaitable<Status> NodeVolumes::release(std::string container) {
  drivers_.note_released(container);
  return leave_all(std::move(container), Leaving::removed);
}

asio::awaitable<Status> NodeVolumes::leave_all(std::string container, Leaving why) {
  std::vector<std::string> names;
  for (const auto& [name, row] : table_.all()) {
    const bool holds = row.holders.contains(container);
    const bool affected =
        why == Leaving::removed
            ? holds || row.stopped.contains(container) || row.owner == container
            : holds && row.owner.empty() && !is_plain_folder(row.driver, row.options);
    if (affected) names.push_back(name);
  }
  // Continue after an error, so that one unavailable driver doesn't hold up other drivers' volumes.
  Status released;
  for (const std::string& name : names) {
    const async::NameLocks::Guard lock = co_await table_.lock(name);
    Status left = co_await leave(name, container, why);
    if (!left && released) released = std::move(left);
  }
  co_return released;
}

asio::awaitable<Status> NodeVolumes::leave(std::string name, std::string container, Leaving why) {
  if (!table_.find(name)) co_return Status();
  if (StoredVolume row = table_.at(name);
      why == Leaving::removed && row.stopped.erase(container) != 0) {
    SKEP_CO_TRY(table_.keep(std::move(row)));
    if (!table_.at(name).holders.contains(container)) co_return Status();
  }
  const Result<Driver*> owner = drivers_.find(table_.at(name).driver);
  if (!owner) {
    // The driver was removed from the configuration, so there is nothing to notify.
    base::log_warning("agent",
                      "volume " + name + " of " + container + ": " + owner.error().message);
    StoredVolume row = table_.at(name);
    row.holders.erase(container);
    arriving_.erase(std::pair(name, container));
    if (row.owner == container) co_return table_.forget(name);
    co_return table_.keep(std::move(row));
  }
  SKEP_CO_TRY(co_await drivers_.ready(**owner, name));
  const StoredVolume* stored = table_.find(name);
  if (!stored) co_return Status();
  StoredVolume row = *stored;
  if (row.holders.contains(container)) {
    const Status left =
        co_await (*owner)->named.driver->unpublish(publish_request_of(row, container));
    if (!left && left.error().kind != ErrorKind::not_found) {
      co_return fail(left.error().within("volume " + name + ": " + (*owner)->title()));
    }
    row.holders.erase(container);
    if (why == Leaving::stopped && !row.cluster) row.stopped.insert(container);
    SKEP_CO_TRY(table_.keep(row));
    const bool never_came = arriving_.erase(std::pair(name, container)) > 0;
    if (!never_came) publish_event(row, "unmount", {{"container", container}});
  }
  if (row.owner != container || !row.holders.empty()) co_return Status();
  SKEP_CO_TRY(co_await drivers_.ready(**owner, name));  // the driver may have restarted meanwhile
  co_return co_await destroy(name, **owner, /*force=*/false);
}

std::string NodeVolumes::ignored_options(const std::vector<model::Mount>& mounts) const {
  std::string text;
  for (const model::Mount& mount : mounts) {
    const StoredVolume* stored = table_.find(mount.source);
    if (!stored || !mount.volume || !mount.volume->driver) continue;
    std::set<std::string> names;  // without their values, which may be passwords
    for (const auto& option : mount.volume->driver->options) {
      if (std::ranges::count(stored->options, option) == 0) names.insert(option.first);
    }
    if (names.empty()) continue;
    text += (text.empty() ? "volume " : "; volume ") + mount.source +
            " exists with other options and is used as it is (ignored: " + joined(names) + ")";
  }
  return text;
}

std::vector<ContainerMount> NodeVolumes::shown_mounts(
    const std::string& container, const std::vector<model::Mount>& mounts) const {
  std::vector<ContainerMount> all;
  for (const model::Mount& mount : mounts) {
    ContainerMount shown{mount.type, "", mount.source, mount.target, "", mount.read_only};
    if (mount.is_volume()) {
      shown.name = name_of(container, mount);
      shown.source.clear();
      if (const StoredVolume* stored = table_.find(shown.name)) {
        shown.source = stored->path;
        shown.driver = stored->driver;
      }
    }
    all.push_back(std::move(shown));
  }
  return all;
}

void NodeVolumes::publish_event(const StoredVolume& row, std::string action, model::Labels more) {
  // The node's description says whether an installed driver has volumes.
  if (row.driver != model::kLocalVolumeDriver && more.empty()) options_.description_changed();
  more["driver"] = row.driver;
  events_.publish({"volume", std::move(action), row.name, std::move(more)});
}

// --- backups, restores and moves

asio::awaitable<Status> NodeVolumes::edit(std::string name,
                                          std::function<Status(StoredVolume&)> change) {
  const async::NameLocks::Guard lock = co_await table_.lock(name);
  SKEP_CO_TRY(find(name));
  StoredVolume row = table_.at(name);
  SKEP_CO_TRY(change(row));
  if (row == table_.at(name)) co_return Status();
  SKEP_CO_TRY(co_await table_.commit(std::move(row)));
  co_await table_.to_disk();
  co_return Status();
}

asio::awaitable<Result<std::pair<VolumeDrivers::Driver*, std::string>>> NodeVolumes::driver_of(
    std::string name) {
  SKEP_CO_TRY_ASSIGN(const Volume volume, find(name));
  const std::string handle = table_.at(name).handle;
  SKEP_CO_TRY_ASSIGN(Driver * owner, owner_in(drivers_, volume.driver));
  SKEP_CO_TRY(co_await drivers_.ready(*owner, name));
  co_return std::pair(owner, handle);
}

asio::awaitable<Status> NodeVolumes::relabel(std::string name, model::Labels labels) {
  labels.erase(kStandbyCopyLabel);  // shown() derives it
  return edit(std::move(name), [labels](StoredVolume& row) {
    row.labels = labels;
    return Status();
  });
}

asio::awaitable<Status> NodeVolumes::set_label(std::string name, std::string key,
                                               std::string value) {
  SKEP_CO_TRY_ASSIGN(Volume volume, find(name));
  volume.labels[key] = std::move(value);
  co_return co_await relabel(name, volume.labels);
}

// If a restore from a backup was interrupted in the cluster volume mounted at `path`, completes it
// or rolls it back. No restore can be running now, because the managers wouldn't have let `holder`
// mount the volume during one.
asio::awaitable<Status> NodeVolumes::recover_files(std::string path, std::string holder) {
  if (options_.archive_program.empty()) co_return Status();
  ArchiveProcess process(loop_);
  SKEP_CO_TRY(process.start({options_.archive_program, "recover", path, holder}));
  const Result<archiver::Head> done =
      co_await process.wait_for(archiver::Kind::done, ArchiveProcess::kStepMax);
  co_await process.end();
  co_return done ? Status() : fail(done.error().within("checking for an interrupted restore"));
}

// --- unfinished operations and leftovers

asio::awaitable<void> NodeVolumes::settle() {
  table_.retry_writes();
  std::vector<std::string> names;
  for (const auto& [name, row] : table_.all()) {
    if (row.stage != VolumeStage::made) names.push_back(name);
  }
  for (const std::string& name : names) {
    // Skip a volume that another coroutine has locked, because the wait could take minutes.
    if (table_.is_locked(name)) continue;
    const async::NameLocks::Guard lock = co_await table_.lock(name);
    warn_on_error(co_await settle_one(name), "volume " + name);
  }
}

asio::awaitable<Status> NodeVolumes::settle_one(std::string name) {
  const StoredVolume* stored = table_.find(name);
  if (!stored || stored->stage == VolumeStage::made) co_return Status();
  const VolumeStage stage = stored->stage;
  SKEP_CO_TRY_ASSIGN(Driver * owner, owner_in(drivers_, stored->driver));
  if (!owner->ready) co_return Status();  // retried after its restore
  if (stage == VolumeStage::intended) co_return co_await make(name, *owner, Attempt::repeated);
  co_return co_await destroy(name, *owner, /*force=*/false);
}

asio::awaitable<bool> NodeVolumes::sweep(std::function<std::set<std::string>()> existing) {
  const auto gone_from = [](const StoredVolume& row, const std::set<std::string>& kept) {
    std::set<std::string> gone = users(row);
    if (!row.owner.empty()) gone.insert(row.owner);
    std::erase_if(gone, [&kept](const std::string& id) { return kept.contains(id); });
    return gone;
  };
  const std::set<std::string> kept = existing();
  std::vector<std::string> names;
  for (const auto& [name, row] : table_.all()) {
    if (!gone_from(row, kept).empty()) names.push_back(name);
  }
  bool complete = true;
  for (const std::string& name : names) {
    // Skip a locked volume, which may be busy for minutes. The next sweep checks it again.
    if (table_.is_locked(name)) {
      complete = false;
      continue;
    }
    const async::NameLocks::Guard lock = co_await table_.lock(name);
    const StoredVolume* stored = table_.find(name);
    if (!stored) continue;
    // List the existing containers again: a task may have been assigned here anew while we released
    // other volumes. From here on, the volume's lock keeps any task from mounting it.
    for (const std::string& container : gone_from(*stored, existing())) {
      base::log_info("agent", "container " + container + " is gone; releasing volume " + name);
      warn_on_error(co_await leave(name, container, Leaving::removed));
    }
  }
  co_return complete;
}

}  // namespace skep::agent
