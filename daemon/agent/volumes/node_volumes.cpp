// Creates, removes and publishes volumes, each under its own lock. Restoring is in a separate file.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/volumes/node_volumes.hpp"

#include <algorithm>
#include <utility>

#include "core/model/mounts.hpp"
#include "core/model/words.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

// How long a caller waits for a driver that is restoring its volumes after startup.
constexpr std::chrono::seconds kReadyWait{10};

std::string of_driver(const NamedVolumeDriver& driver) {
  return "driver " + driver.name;
}

std::string joined(const std::set<std::string>& ids) {
  std::string text;
  for (const std::string& id : ids) model::append_item(text, ", ", id);
  return text;
}

bool outcome_unknown(ErrorKind kind) {
  return kind == ErrorKind::deadline || kind == ErrorKind::plugin_lost ||
         kind == ErrorKind::unknown_outcome || kind == ErrorKind::cancelled;
}

drivers::VolumeHolding holding_of(const StoredVolume& row, const std::string& container) {
  drivers::VolumeHolding holding;
  holding.volume = row.name;
  holding.handle = row.handle;
  holding.holder = container;
  for (const std::string& other : row.holders) {
    if (other != container) holding.holders.push_back(other);
  }
  return holding;
}

Error no_such_volume(std::string_view name) {
  return Error{ErrorKind::not_found, "get " + std::string(name) + ": no such volume"};
}

bool is_plain_folder(std::string_view driver, const std::map<std::string, std::string>& options) {
  return model::volume_driver_name(driver) == model::kLocalVolumeDriver && options.empty();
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

}  // namespace

NodeVolumes::NodeVolumes(asio::any_io_executor loop, std::vector<NamedVolumeDriver> drivers,
                         AgentDb& db, async::BlockingWork& disk, NodeEvents& events,
                         const AgentOptions& options, async::CoroutineGroup& background)
    : loop_(loop),
      db_(db),
      disk_(disk),
      events_(events),
      options_(options),
      background_(background),
      locks_(loop) {
  for (NamedVolumeDriver& driver : drivers) {
    drivers_.push_back(std::make_unique<Driver>(std::move(driver), loop));
  }
}

NodeVolumes::~NodeVolumes() {
  for (const auto& driver : drivers_) driver->named.driver->forget_source();
}

Status NodeVolumes::load() {
  SKEP_TRY_ASSIGN(std::vector<StoredVolume> volumes, db_.volumes());
  for (StoredVolume& volume : volumes) {
    std::string name = volume.name;
    rows_.emplace(std::move(name), std::move(volume));
  }
  SKEP_TRY_ASSIGN(const std::set<std::string> told, db_.volume_drivers());
  for (const auto& driver : drivers_) driver->told = told.contains(driver->named.name);
  return {};
}

// --- lookups

std::vector<Volume> NodeVolumes::list() const {
  std::vector<Volume> all;
  for (const auto& [name, row] : rows_) {
    if (row.stage != VolumeStage::intended && !row.cluster) all.push_back(shown(row));
  }
  return all;
}

Result<Volume> NodeVolumes::find(std::string_view name) const {
  const auto at = rows_.find(name);
  if (at == rows_.end() || at->second.stage == VolumeStage::intended) {
    return fail(no_such_volume(name));
  }
  return shown(at->second);
}

std::set<std::string> NodeVolumes::users(const StoredVolume& row) {
  std::set<std::string> all = row.holders;
  all.insert(row.stopped.begin(), row.stopped.end());
  return all;
}

Volume NodeVolumes::shown(const StoredVolume& row) const {
  Volume volume{row.name, row.driver, row.options, row.labels, row.created_at,
                row.path, "local",    users(row),  row.cluster};
  for (const auto& driver : drivers_) {
    if (driver->named.name == row.driver) volume.scope = driver->scope;
  }
  return volume;
}

std::vector<std::string> NodeVolumes::drivers() const {
  std::vector<std::string> names;
  for (const auto& driver : drivers_) names.push_back(driver->named.name);
  return names;
}

Result<NodeVolumes::Driver*> NodeVolumes::driver(std::string_view name) {
  const std::string wanted = model::volume_driver_name(name);
  for (const auto& driver : drivers_) {
    if (driver->named.name == wanted || driver->named.other_name == wanted) return driver.get();
  }
  const std::vector<std::string> names = drivers();
  const std::string present = names.empty() ? "none" : joined({names.begin(), names.end()});
  return fail(ErrorKind::not_found, "error looking up volume plugin " + wanted + ": plugin \"" +
                                        wanted + "\" not found; this node has: " + present);
}

asio::awaitable<Status> NodeVolumes::ready(Driver& driver, std::string name) {
  const auto limit = base::mono_time() + kReadyWait;
  const std::string not_ready = of_driver(driver.named) + " is not ready: ";
  while (!driver.ready) {
    const auto left = limit - base::mono_time();
    if (!driver.trouble.empty() || left <= left.zero()) {
      co_return fail(
          ErrorKind::unavailable,
          not_ready + (driver.trouble.empty() ? "it is still starting" : driver.trouble));
    }
    co_await driver.changed.changed_within(left);
  }
  const auto absent = driver.withheld.find(name);
  if (absent == driver.withheld.end()) co_return Status();
  co_return fail(ErrorKind::unavailable, not_ready + absent->second);
}

asio::awaitable<Status> NodeVolumes::await_inventories() {
  const auto limit = base::mono_time() + kReadyWait;
  for (size_t i = 0; i < drivers_.size(); ++i) {  // drivers may be added during a wait
    Driver* const driver = drivers_[i].get();
    while (!driver->told) {
      const auto left = limit - base::mono_time();
      if (!driver->trouble.empty() || left <= left.zero()) {
        const std::string why = driver->trouble.empty() ? "it is still starting" : driver->trouble;
        co_return fail(
            ErrorKind::unavailable,
            "it may be a volume of " + of_driver(driver->named) +
                ", which has not listed its volumes yet (name a driver to continue): " + why);
      }
      co_await driver->changed.changed_within(left);
    }
  }
  co_return Status();
}

// --- creating and removing

asio::awaitable<Result<Volume>> NodeVolumes::create(VolumeSpec wish) {
  if (wish.name.empty()) {
    SKEP_CO_TRY_ASSIGN(wish.name, random_hex_id());
    wish.labels[kAnonymousVolumeLabel] = "";
    wish.driver = model::volume_driver_name(wish.driver);  // no driver can have it yet
  }
  const std::string name = wish.name;
  const async::NameLocks::Held lock = co_await locks_.hold(name);
  const Result<StoredVolume> made = co_await ensure(std::move(wish), std::string());
  if (!made) co_return fail(made.error().within("create " + name));
  const Volume volume = shown(*made);
  co_await to_disk();
  co_return volume;
}

asio::awaitable<Result<NodeVolumes::Driver*>> NodeVolumes::choose(std::string name,
                                                                  std::string wanted) {
  while (true) {
    if (wanted.empty() && !rows_.contains(name)) SKEP_CO_TRY(co_await await_inventories());
    auto at = rows_.find(name);
    const bool use_stored_driver = wanted.empty() && at != rows_.end();
    SKEP_CO_TRY_ASSIGN(Driver * chosen, driver(use_stored_driver ? at->second.driver : wanted));
    SKEP_CO_TRY(co_await ready(*chosen, name));
    at = rows_.find(name);
    // Another driver may have claimed the volume meanwhile.
    const bool settled =
        !wanted.empty() || at == rows_.end() || at->second.driver == chosen->named.name;
    if (settled) co_return chosen;
  }
}

asio::awaitable<Result<StoredVolume>> NodeVolumes::ensure(VolumeSpec wish, std::string owner) {
  SKEP_CO_TRY(model::validate_volume_name(wish.name));
  const std::string name = wish.name;
  SKEP_CO_TRY_ASSIGN(Driver * chosen, co_await choose(name, wish.driver));
  auto at = rows_.find(name);
  if (at != rows_.end() && at->second.cluster)
    co_return fail(ErrorKind::conflict, "it is a cluster volume, which only services can mount");
  if (chosen->cluster && chosen->cluster->single_node) {
    co_return fail(
        ErrorKind::conflict,
        "the volumes of " + of_driver(chosen->named) +
            " are cluster volumes: create one on a manager, or name it and its driver in "
            "a service's mount");
  }
  if (at != rows_.end() && at->second.stage == VolumeStage::leaving) {
    SKEP_CO_TRY(co_await settle_one(name));
    at = rows_.find(name);
  }
  if (at != rows_.end()) {
    const StoredVolume& row = at->second;
    if (row.driver != chosen->named.name) {
      co_return fail(ErrorKind::conflict, "driver '" + row.driver + "' already has volume '" +
                                              row.name + "': volume name must be unique");
    }
    if (row.stage == VolumeStage::made) co_return row;
    const Status made = co_await make(name, *chosen, Attempt::repeated);
    if (made) co_return rows_.at(name);
    if (rows_.contains(name)) co_return fail(made.error());
    // The earlier request can't be fulfilled. Treat this one as new.
  }
  StoredVolume row;
  row.name = name;
  row.driver = chosen->named.name;
  row.options = std::move(wish.options);
  row.labels = std::move(wish.labels);
  row.created_at = options_.clock();
  row.owner = std::move(owner);
  SKEP_CO_TRY(keep(std::move(row)));
  SKEP_CO_TRY(co_await make(name, *chosen, Attempt::first));
  co_return rows_.at(name);
}

asio::awaitable<Status> NodeVolumes::make(std::string name, Driver& driver, Attempt attempt) {
  drivers::VolumeRequest request;
  request.volume = name;
  request.options = rows_.at(name).options;
  const Result<std::string> handle = co_await driver.named.driver->create(std::move(request));
  if (!handle) {
    const ErrorKind kind = handle.error().kind;
    // An earlier attempt may have left something behind, unless this one fails permanently.
    const bool nothing_left =
        attempt == Attempt::first ? !outcome_unknown(kind) : !is_temporary(kind);
    if (nothing_left) SKEP_CO_TRY(forget(name));
    co_return fail(handle.error().within(of_driver(driver.named)));
  }
  const Result<drivers::KnownVolume> known = co_await driver.named.driver->get(name);
  StoredVolume row = rows_.at(name);
  row.handle = *handle;
  row.stage = VolumeStage::made;
  if (known) row.path = known->path;
  SKEP_CO_TRY(keep(row));
  publish_event(row, "create", {});
  co_return Status();
}

asio::awaitable<Status> NodeVolumes::remove(std::string name, bool force) {
  const async::NameLocks::Held lock = co_await locks_.hold(name);
  const auto in_use = [this, &name]() -> Status {
    const auto at = rows_.find(name);
    if (at == rows_.end() || users(at->second).empty()) return {};
    return fail(ErrorKind::conflict,
                "remove " + name + ": volume is in use - [" + joined(users(at->second)) + "]");
  };
  const auto at = rows_.find(name);
  if (at == rows_.end() && force) co_return Status();
  if (at == rows_.end()) co_return fail(no_such_volume(name));
  if (at->second.cluster)
    co_return fail(ErrorKind::conflict, "remove " + name + ": it is a cluster volume, and in use");
  SKEP_CO_TRY(in_use());
  const Result<Driver*> owner = driver(at->second.driver);
  if (!owner && force) {
    const StoredVolume row = at->second;
    SKEP_CO_TRY(forget(name));
    publish_event(row, "destroy", {});
    co_return Status();
  }
  if (!owner) co_return fail(owner.error().within("remove " + name));
  const Status back = co_await ready(**owner, name);
  if (!back) co_return fail(back.error().within("remove " + name));
  SKEP_CO_TRY(in_use());
  const Status gone = co_await destroy(name, **owner, force);
  if (!gone) co_return fail(gone.error().within("remove " + name));
  co_await to_disk();
  co_return Status();
}

asio::awaitable<Status> NodeVolumes::destroy(std::string name, Driver& driver, bool force) {
  if (!rows_.contains(name)) co_return Status();  // creation failed during the restore
  StoredVolume row = rows_.at(name);
  const VolumeStage before = row.stage;
  row.stage = VolumeStage::leaving;
  SKEP_CO_TRY(keep(row));
  Status gone = co_await driver.named.driver->remove(name, row.handle, force);
  if (!gone && outcome_unknown(gone.error().kind)) {
    const Result<drivers::KnownVolume> known = co_await driver.named.driver->get(name);
    if (!known && known.error().kind == ErrorKind::not_found) gone = Status();
  }
  if (gone || gone.error().kind == ErrorKind::not_found) {
    SKEP_CO_TRY(forget(name));
    publish_event(row, "destroy", {});
    co_return Status();
  }
  const Error error = gone.error().within(of_driver(driver.named));
  // Some data may already be deleted, so the volume can't be used again. settle() finishes the
  // removal.
  const bool begun = outcome_unknown(error.kind) ||
                     (before == VolumeStage::leaving && error.kind == ErrorKind::unavailable);
  if (begun) {
    co_return fail(error.kind, error.message + "; its removal is repeated until it is gone");
  }
  row.stage = before == VolumeStage::leaving ? VolumeStage::made : before;
  correct(std::move(row));
  co_return fail(error);
}

asio::awaitable<Result<int64_t>> NodeVolumes::usage(std::string name) {
  const auto at = rows_.find(name);
  if (at == rows_.end()) co_return fail(no_such_volume(name));
  SKEP_CO_TRY_ASSIGN(Driver * owner, driver(at->second.driver));
  SKEP_CO_TRY(co_await ready(*owner, name));
  co_return co_await owner->named.driver->usage(name);
}

// --- in use

std::string NodeVolumes::name_of(const std::string& container, const model::Mount& mount) {
  if (!mount.source.empty()) return mount.source;
  return sha256_hex("volume of " + container + " at " + mount.target);
}

asio::awaitable<Result<PublishedVolume>> NodeVolumes::publish(std::string container,
                                                              model::Mount mount) {
  SKEP_CO_TRY(co_await admit(container, mount));
  const std::string name = name_of(container, mount);
  const async::NameLocks::Held lock = co_await locks_.hold(name);
  StoredVolume row;
  if (mount.type == model::MountType::cluster) {
    SKEP_CO_TRY_ASSIGN(row, co_await ensure_staged(name, container));
  } else {
    const Result<StoredVolume> made =
        co_await ensure(wish_of(name, mount), mount.source.empty() ? container : std::string());
    if (!made) co_return fail(made.error().within("create " + name));
    row = *made;
  }
  SKEP_CO_TRY_ASSIGN(Driver * owner, driver(row.driver));
  if (row.holders.insert(container).second) {
    SKEP_CO_TRY(keep(row));
    arriving_.emplace(name, container);
  }
  drivers::VolumeHolding holding = holding_of(row, container);
  holding.read_only = mount.read_only;
  const Result<std::string> path = co_await owner->named.driver->publish(std::move(holding));
  const std::string where = "volume " + name + ": " + of_driver(owner->named);
  if (!path && path.error().kind == ErrorKind::not_found) {
    // First rule out that the driver restarted meanwhile and couldn't restore the volume.
    SKEP_CO_TRY(co_await ready(*owner, name));
    co_return fail(ErrorKind::not_found, where +
                                             " has lost its data; remove the volume to begin "
                                             "again: " +
                                             path.error().message);
  }
  if (!path) co_return fail(path.error().within(where));
  if (!path->starts_with('/')) {
    co_return fail(ErrorKind::internal,
                   where + " returned a path that is not absolute: '" + *path + "'");
  }
  if (row.cluster) {
    const Status whole = co_await recover_files(*path, container);
    // A new restore is the cure, so it goes on. Its mount has no target.
    if (!whole && (mount.read_only || !mount.target.empty()))
      co_return fail(whole.error().within("volume " + name));
    if (!whole) base::log_warning("agent", "volume " + name + ": " + whole.error().message);
  }
  if (row.path != *path) {
    row.path = *path;
    SKEP_CO_TRY(keep(row));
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
  if (const auto at = rows_.find(mount.source); at != rows_.end()) {
    return !is_plain_folder(at->second.driver, at->second.options);
  }
  return mount.volume && mount.volume->driver &&
         !is_plain_folder(mount.volume->driver->name, mount.volume->driver->options);
}

asio::awaitable<Status> NodeVolumes::unmount(std::string container) {
  return release_holds(std::move(container), Hold::keep_reference);
}

asio::awaitable<Status> NodeVolumes::release(std::string container) {
  // Otherwise the restore would make it a holder again, and nobody would release that hold.
  if (!restore_begun_) released_early_.insert(container);
  for (auto& [name, holders] : found_) holders.erase(container);
  return release_holds(std::move(container), Hold::release);
}

asio::awaitable<Status> NodeVolumes::release_holds(std::string container, Hold hold) {
  std::vector<std::string> names;
  for (const auto& [name, row] : rows_) {
    const bool holds = row.holders.contains(container);
    const bool affected =
        hold == Hold::release
            ? holds || row.stopped.contains(container) || row.owner == container
            : holds && row.owner.empty() && !is_plain_folder(row.driver, row.options);
    if (affected) names.push_back(name);
  }
  // Try every volume, so that an unavailable driver blocks only its own.
  Status released;
  for (const std::string& name : names) {
    const async::NameLocks::Held lock = co_await locks_.hold(name);
    Status left = co_await release_hold(name, container, hold);
    if (!left && released) released = std::move(left);
  }
  co_return released;
}

asio::awaitable<Status> NodeVolumes::release_hold(std::string name, std::string container,
                                                  Hold hold) {
  if (!rows_.contains(name)) co_return Status();
  if (StoredVolume row = rows_.at(name);
      hold == Hold::release && row.stopped.erase(container) != 0) {
    SKEP_CO_TRY(keep(std::move(row)));
    if (!rows_.at(name).holders.contains(container)) co_return Status();
  }
  const Result<Driver*> owner = driver(rows_.at(name).driver);
  if (!owner) {
    // The driver was removed from the configuration, so there is nothing to notify.
    base::log_warning("agent",
                      "volume " + name + " of " + container + ": " + owner.error().message);
    StoredVolume row = rows_.at(name);
    row.holders.erase(container);
    arriving_.erase(std::pair(name, container));
    if (row.owner == container) co_return forget(name);
    co_return keep(std::move(row));
  }
  SKEP_CO_TRY(co_await ready(**owner, name));
  const auto at = rows_.find(name);
  if (at == rows_.end()) co_return Status();
  StoredVolume row = at->second;
  if (row.holders.contains(container)) {
    const Status left = co_await (*owner)->named.driver->unpublish(holding_of(row, container));
    if (!left && left.error().kind != ErrorKind::not_found) {
      co_return fail(left.error().within("volume " + name + ": " + of_driver((*owner)->named)));
    }
    row.holders.erase(container);
    if (hold == Hold::keep_reference && !row.cluster) row.stopped.insert(container);
    SKEP_CO_TRY(keep(row));
    model::Labels more;
    more["container"] = container;
    const bool never_came = arriving_.erase(std::pair(name, container)) > 0;
    if (!never_came) publish_event(row, "unmount", std::move(more));
  }
  if (row.owner != container || !row.holders.empty()) co_return Status();
  SKEP_CO_TRY(co_await ready(**owner, name));  // the driver may have restarted meanwhile
  co_return co_await destroy(name, **owner, /*force=*/false);
}

std::string NodeVolumes::ignored_options(const std::vector<model::Mount>& mounts) const {
  std::string text;
  for (const model::Mount& mount : mounts) {
    const auto at = rows_.find(mount.source);
    if (at == rows_.end() || !mount.volume || !mount.volume->driver) continue;
    std::set<std::string> names;  // without their values, which may be passwords
    for (const auto& option : mount.volume->driver->options) {
      if (std::ranges::count(at->second.options, option) == 0) names.insert(option.first);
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
      if (const auto at = rows_.find(shown.name); at != rows_.end()) {
        shown.source = at->second.path;
        shown.driver = at->second.driver;
      }
    }
    all.push_back(std::move(shown));
  }
  return all;
}

// --- the rows

Status NodeVolumes::keep(StoredVolume row) {
  SKEP_TRY(db_.put(row));
  unwritten_.erase(row.name);
  const std::string name = row.name;
  if (queues_.find(name)) queues_.wake();
  rows_.insert_or_assign(name, std::move(row));
  return {};
}

void NodeVolumes::correct(StoredVolume row) {
  const std::string name = row.name;
  rows_.insert_or_assign(name, row);
  const Status kept = keep(std::move(row));
  if (kept) return;
  base::log_error("agent", "volume " + name + ": " + kept.error().message);
  unwritten_.insert(name);
}

Status NodeVolumes::forget(const std::string& name) {
  SKEP_TRY(db_.remove_volume(name));
  const std::string gone = name;  // may alias the row
  unwritten_.erase(gone);
  rows_.erase(gone);
  return {};
}

void NodeVolumes::publish_event(const StoredVolume& row, std::string action, model::Labels more) {
  NodeEvent event;
  event.type = "volume";
  event.action = std::move(action);
  event.id = row.name;
  event.attributes = std::move(more);
  event.attributes["driver"] = row.driver;
  events_.publish(std::move(event));
}

}  // namespace skep::agent
