// Tells each volume driver its volumes and their holders, after skepd or the driver has restarted.
//
// This takes no volume locks, because a coroutine that holds one may be waiting for that driver.
// That is safe, since all other code waits for ready() before it touches the driver's volumes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/volumes/volume_drivers.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/base/text.hpp"
#include "core/rules/mounts.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {
namespace {

// How long a caller waits for a driver that is restoring its volumes after startup.
constexpr std::chrono::seconds kReadyWait{10};
// How often a driver is asked whether it still waits for something, such as its plugin's socket.
constexpr std::chrono::milliseconds kWaitingDriverPause{500};
constexpr int64_t kPageVolumes = 256;
constexpr size_t kPagesMax = 4096;  // a million volumes; guards against an endless listing

// Waits until `flag`, a member of `driver`, is set. Errors: unavailable, at once if the driver has
// failed.
asio::awaitable<Status> await_flag(VolumeDrivers::Driver& driver, const bool& flag,
                                   base::MonoTime limit) {
  while (!flag) {
    if (!driver.error.empty()) co_return fail(ErrorKind::unavailable, driver.error);
    if (base::mono_time() >= limit) co_return fail(ErrorKind::unavailable, "it is still starting");
    co_await driver.changed.changed_within(limit - base::mono_time());
  }
  co_return Status();
}

}  // namespace

Status VolumeDrivers::load() {
  SKEP_TRY_ASSIGN(const std::set<std::string> told, db_.volume_drivers());
  for (const auto& driver : drivers_) driver->told = told.contains(driver->named.name);
  return {};
}

Result<VolumeDrivers::Driver*> VolumeDrivers::find(std::string_view name) {
  const std::string wanted = model::volume_driver_name(name);
  std::set<std::string> names;
  for (const auto& driver : drivers_) {
    if (driver->named.name == wanted || driver->named.other_name == wanted) return driver.get();
    names.insert(driver->named.name);
  }
  std::string present = names.empty() ? "none" : "";
  for (const std::string& other : names) model::append_item(present, ", ", other);
  return fail(ErrorKind::not_found, "error looking up volume plugin " + wanted + ": plugin \"" +
                                        wanted + "\" not found; this node has: " + present);
}

asio::awaitable<Status> VolumeDrivers::ready(Driver& driver, std::string name) {
  Status usable = co_await await_flag(driver, driver.ready, base::mono_time() + kReadyWait);
  if (usable && driver.withheld.contains(name))
    usable = fail(ErrorKind::unavailable, driver.withheld.at(name));
  if (!usable) co_return fail(usable.error().within(driver.title() + " is not ready"));
  co_return usable;
}

asio::awaitable<Status> VolumeDrivers::await_inventories() {
  const auto limit = base::mono_time() + kReadyWait;
  for (size_t i = 0; i < drivers_.size(); ++i) {  // drivers may come and go during a wait
    Driver& driver = *drivers_[i];
    const Status listed = co_await await_flag(driver, driver.told, limit);
    if (driver.removed) co_return co_await await_inventories();
    if (listed) continue;
    co_return fail(listed.error().within(
        "it may be a volume of " + driver.title() +
        ", which has not listed its volumes yet (name a driver to continue)"));
  }
  co_return Status();
}

void VolumeDrivers::note_released(const std::string& container) {
  if (!restore_begun_) released_early_.insert(container);
  for (auto& [name, holders] : found_) holders.erase(container);
}

void VolumeDrivers::begin_restore(VolumeHolders found) {
  restore_begun_ = true;
  found_ = std::move(found);
  for (auto& [name, holders] : found_) {
    for (const std::string& container : released_early_) holders.erase(container);
    const StoredVolume* stored = table_.find(name);
    if (!stored || stored->cluster) continue;  // stopped containers use no cluster volume
    // A standby's volume may have replaced the one of that name which a stopped container has had.
    if (!stored->mark.standby.empty()) continue;
    StoredVolume row = *stored;
    std::ranges::set_difference(holders, row.stopped,
                                std::inserter(row.holders, row.holders.end()));
    if (row != *stored) table_.correct(std::move(row));
  }
  for (const auto& driver : drivers_) {
    driver->error.clear();
    background_.start(restore(*driver));
  }
}

void VolumeDrivers::add(NamedVolumeDriver driver) {
  drivers_.push_back(std::make_unique<Driver>(std::move(driver), loop_));
  if (restore_begun_) background_.start(restore(*drivers_.back()));
}

void VolumeDrivers::remove(const drivers::Plugin& plugin) {
  const auto at = std::ranges::find(drivers_, &plugin,
                                    [](const auto& one) { return one->named.driver->plugin(); });
  if (at == drivers_.end()) return;
  Driver& driver = *removed_.emplace_back(std::move(*at));
  drivers_.erase(at);
  driver.removed = true;
  driver.error = "it was removed";
  driver.named.driver->forget_source();
  driver.changed.notify();
  driver.more_withheld.notify();
}

bool VolumeDrivers::inventory_incomplete() const {
  return std::any_of(drivers_.begin(), drivers_.end(),
                     [](const auto& driver) { return !driver->told; });
}

void VolumeDrivers::set_wait_reason(const std::string& why) {
  for (const auto& driver : drivers_) {
    driver->error = why;
    driver->changed.notify();
  }
}

// Tells the driver which of its volumes exist, so that it can rebuild its state. Then keeps running
// for the agent's lifetime, to retry any volume for which that has failed, at startup or after a
// restart of the driver.
asio::awaitable<void> VolumeDrivers::restore(Driver& driver) {
  Backoff backoff(options_.retry_first, options_.retry_max);
  while (!driver.removed) {
    Status done;
    if (driver.ready) {
      done = co_await restore_again(driver);
    } else {
      done = co_await restore_first(driver);
      const std::string error = done ? "" : done.error().message;
      if (!done && error != driver.error) {
        base::log_warning("agent", "volume driver " + driver.named.name + ": " + error);
      }
      driver.error = error;
      driver.ready = done.has_value();
      driver.changed.notify();
      if (done) on_ready_();
      if (done && driver.cluster && driver.cluster->is_waiting) refresh_all();
    }
    if (done && driver.withheld.empty() && !driver.outdated) {
      backoff.reset();
      while (driver.withheld.empty() && !driver.removed) co_await driver.more_withheld.changed();
    }
    co_await async::sleep_for(backoff.next());
  }
}

asio::awaitable<Status> VolumeDrivers::restore_first(Driver& driver) {
  SKEP_CO_TRY_ASSIGN(driver.scope, co_await driver.named.driver->scope());
  for (const std::string& name : options_.shared_volume_drivers) {
    if (name == driver.named.name || name == driver.named.other_name) driver.scope = "global";
  }
  if (driver.scope == "global") options_.description_changed();
  SKEP_CO_TRY_ASSIGN(driver.snapshots, co_await driver.named.driver->snapshot_support());
  SKEP_CO_TRY(co_await read_cluster_support(driver));
  SKEP_CO_TRY(co_await adopt(driver));
  drivers::RestoreSource source = [this, &driver] { return plan(driver); };
  co_return co_await driver.named.driver->restore_from(std::move(source));
}

// Sends the stored volumes to the driver again, if it failed to restore some or was given an
// outdated list of the containers that use them. Doesn't import volumes that only the driver knows:
// the driver is in use by now, so its list could include a volume that is just being removed.
asio::awaitable<Status> VolumeDrivers::restore_again(Driver& driver) {
  std::erase_if(driver.withheld, [this](const auto& one) {
    const StoredVolume* stored = table_.find(one.first);
    return !stored || stored->stage != VolumeStage::made;
  });
  if (driver.withheld.empty() && !driver.outdated) co_return Status();
  const VolumeHolders before = holders_at(driver);
  drivers::RestoreSource source = [this, &driver] { return plan(driver); };
  SKEP_CO_TRY(co_await driver.named.driver->restore_from(std::move(source)));
  // If a container released a volume while the driver's state was being restored, the driver got a
  // stale list of the volume's users, and the restore must be repeated.
  driver.outdated = before != holders_at(driver);
  co_return Status();
}

VolumeHolders VolumeDrivers::holders_at(const Driver& driver) const {
  VolumeHolders holders;
  for (const auto& [name, row] : table_.all()) {
    if (row.driver == driver.named.name) holders[name] = row.holders;
  }
  return holders;
}

// Lists the driver's volumes, and adds those that skep doesn't know to the node's volume table.
asio::awaitable<Status> VolumeDrivers::adopt(Driver& driver) {
  std::string token;
  for (size_t pages = 0; pages < kPagesMax; ++pages) {
    drivers::VolumePage page;
    if (!driver.cluster || !driver.cluster->single_node) {  // else it has only cluster volumes
      SKEP_CO_TRY_ASSIGN(page, co_await driver.named.driver->list(kPageVolumes, token));
    }
    for (drivers::Volume& known : page.volumes) {
      SKEP_CO_TRY(adopt_one(driver, std::move(known)));
    }
    token = page.next == token ? "" : page.next;
    if (!token.empty()) continue;
    if (driver.told) co_return Status();
    SKEP_CO_TRY(db_.put_volume_driver(driver.named.name));
    driver.told = true;
    driver.changed.notify();
    co_return Status();
  }
  co_return fail(ErrorKind::internal, "the list of its volumes does not end");
}

Status VolumeDrivers::adopt_one(Driver& driver, drivers::Volume known) {
  const StoredVolume* stored = table_.find(known.volume);
  if (stored && stored->driver == driver.named.name) return {};
  if (stored || !model::validate_volume_name(known.volume)) {
    base::log_warning(
        "agent", "volume " + known.volume + " of driver " + driver.named.name + " is hidden: " +
                     (!stored ? "its name is not a valid volume name"
                              : "driver " + stored->driver + " has a volume with this name"));
    driver.untracked.insert(known.volume);
    return {};
  }
  base::log_info("agent",
                 "volume " + known.volume + " of driver " + driver.named.name + " is adopted");
  StoredVolume row;
  row.name = known.volume;
  row.driver = driver.named.name;
  row.options = std::move(known.options);
  row.created_at = options_.clock();
  row.stage = VolumeStage::made;
  row.handle = std::move(known.handle);
  row.path = std::move(known.path);
  if (const auto holders = found_.find(row.name); holders != found_.end()) {
    row.holders = holders->second;
  }
  return table_.keep(std::move(row));
}

drivers::RestorePlan VolumeDrivers::plan(Driver& driver) const {
  drivers::RestorePlan plan;
  std::vector<std::string> ids(driver.untracked.begin(), driver.untracked.end());
  std::set<std::string> staged;
  for (const auto& [name, row] : table_.all()) {
    if (row.driver != driver.named.name) continue;
    ids.push_back(name);
    if (row.cluster) staged.insert(name);
    if (row.stage != VolumeStage::made) continue;
    std::vector<std::string> holders(row.holders.begin(), row.holders.end());
    plan.objects.push_back(drivers::restored_volume(name, row.handle, holders));
    plan.objects.back().holds_data = true;
    plan.objects.back().outlives_reboot = !row.cluster;
  }
  plan.ids = std::move(ids);
  // The driver is told about each existing volume, and this callback gets the result. It records
  // temporary failures in `driver.withheld`, to be retried. It may be called after this object is
  // destroyed, so it is wrapped in background_.guard() below.
  const auto told = [&driver, staged](const std::string& name, const Status& back) {
    const auto at = driver.withheld.find(name);
    const std::string before = at == driver.withheld.end() ? "" : at->second;
    if (!back && is_temporary(back.error().kind)) {
      driver.withheld[name] = back.error().message;
      driver.more_withheld.notify();
    } else {
      driver.withheld.erase(name);
    }
    // If the driver couldn't restore the volume, only log a warning, and not the same one twice in
    // a row. The volume stays in the database: the operator decides what to do about lost data.
    if (back || back.error().message == before) return;
    if (back.error().kind == ErrorKind::not_found && staged.contains(name)) return;  // a reboot
    base::log_warning("agent", "volume " + name + " of driver " + driver.named.name +
                                   " could not be restored: " + back.error().message);
  };
  plan.told = background_.guard(told);
  return plan;
}

std::vector<model::ClusterDriver> VolumeDrivers::cluster_drivers() const {
  std::vector<model::ClusterDriver> all;
  for (const auto& driver : drivers_) {
    if (driver->cluster) all.push_back(*driver->cluster);
  }
  return all;
}

std::vector<std::string> VolumeDrivers::shared_drivers() const {
  std::set<std::string> names(options_.shared_volume_drivers.begin(),
                              options_.shared_volume_drivers.end());
  for (const auto& driver : drivers_) {
    if (driver->scope == "global") names.insert({driver->named.name, driver->named.other_name});
  }
  return {names.begin(), names.end()};
}

asio::awaitable<Status> VolumeDrivers::read_cluster_support(Driver& driver) {
  SKEP_CO_TRY_ASSIGN(std::optional<model::ClusterDriver> support,
                     co_await driver.named.driver->cluster_support());
  if (support) {
    support->name = driver.named.other_name;
    support->id = driver.named.name;
  }
  if (std::exchange(driver.cluster, support) != support) options_.description_changed();
  co_return Status();
}

void VolumeDrivers::refresh_all() {
  for (const auto& driver : drivers_) {
    if (driver->ready && !std::exchange(driver->refreshing, true))
      background_.start(refresh(*driver));
  }
}

// Rereads the driver's capabilities; the old ones stay valid meanwhile. A failure needs no warning,
// because the driver's health probe reports it.
asio::awaitable<void> VolumeDrivers::refresh(Driver& driver) {
  Status read = co_await read_cluster_support(driver);
  while (read && driver.cluster && driver.cluster->is_waiting) {
    co_await async::sleep_for(kWaitingDriverPause);
    read = co_await read_cluster_support(driver);
  }
  if (!read) base::log_debug("agent", "driver " + driver.named.name + ": " + read.error().message);
  driver.refreshing = false;
}

}  // namespace skep::agent
