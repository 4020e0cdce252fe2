// Restores each driver's volumes after startup and completes unfinished operations.
//
// No volume lock is taken while a driver is being restored, because the lock's holder may be
// waiting for that driver. This is safe: all other users of its rows wait for ready().
// SPDX-License-Identifier: Apache-2.0

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/model/mounts.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

constexpr int64_t kPageVolumes = 256;
constexpr size_t kPagesMax = 4096;  // a million volumes; guards against an endless listing

}  // namespace

void NodeVolumes::begin_restore(VolumeHolders found) {
  restore_begun_ = true;
  found_ = std::move(found);
  for (auto& [name, holders] : found_) {
    for (const std::string& container : released_early_) holders.erase(container);
    const auto at = rows_.find(name);
    if (at == rows_.end() || at->second.cluster) continue;  // stopped containers don't hold those
    StoredVolume row = at->second;
    std::ranges::set_difference(holders, row.stopped,
                                std::inserter(row.holders, row.holders.end()));
    if (row != at->second) correct(std::move(row));
  }
  for (const auto& driver : drivers_) {
    driver->trouble.clear();
    background_.start(restore(*driver));
  }
}

void NodeVolumes::add_driver(NamedVolumeDriver driver) {
  drivers_.push_back(std::make_unique<Driver>(std::move(driver), loop_));
  if (restore_begun_) background_.start(restore(*drivers_.back()));
}

bool NodeVolumes::inventory_incomplete() const {
  return std::any_of(drivers_.begin(), drivers_.end(),
                     [](const auto& driver) { return !driver->told; });
}

void NodeVolumes::set_wait_reason(const std::string& why) {
  for (const auto& driver : drivers_) {
    driver->trouble = why;
    driver->changed.notify();
  }
}

// Runs for the agent's lifetime. Retries any volumes that the driver failed to restore, at startup
// or after a restart.
asio::awaitable<void> NodeVolumes::restore(Driver& driver) {
  Backoff backoff(options_.retry_first, options_.retry_max);
  while (true) {
    const bool first = !driver.ready;
    Status done;
    if (first) {
      done = co_await restore_first(driver);
    } else {
      done = co_await restore_again(driver);
    }
    if (first) {
      const std::string trouble = done ? "" : done.error().message;
      if (!done && trouble != driver.trouble) {
        base::log_warning("agent", "volume driver " + driver.named.name + ": " + trouble);
      }
      driver.trouble = trouble;
      driver.ready = done.has_value();
      driver.changed.notify();
      if (done) background_.start(settle());  // which may take minutes
    }
    if (done && driver.withheld.empty() && !driver.outdated) {
      backoff.reset();
      while (driver.withheld.empty()) co_await driver.more_withheld.changed();
    }
    async::Signal never(loop_);
    co_await never.changed_within(backoff.next());
  }
}

asio::awaitable<Status> NodeVolumes::restore_first(Driver& driver) {
  SKEP_CO_TRY_ASSIGN(driver.scope, co_await driver.named.driver->scope());
  SKEP_CO_TRY(co_await read_cluster_support(driver));
  SKEP_CO_TRY(co_await adopt(driver));
  drivers::RestoreSource source = [this, &driver] { return plan(driver); };
  co_return co_await driver.named.driver->restore_from(std::move(source));
}

// Runs while the driver is serving. Doesn't list its volumes again: one that is being removed could
// still appear and would be adopted as unknown.
asio::awaitable<Status> NodeVolumes::restore_again(Driver& driver) {
  std::erase_if(driver.withheld, [this](const auto& one) {
    const auto at = rows_.find(one.first);
    return at == rows_.end() || at->second.stage != VolumeStage::made;
  });
  if (driver.withheld.empty() && !driver.outdated) co_return Status();
  const VolumeHolders before = holders_at(driver);
  drivers::RestoreSource source = [this, &driver] { return plan(driver); };
  SKEP_CO_TRY(co_await driver.named.driver->restore_from(std::move(source)));
  // A container that was releasing a volume during the restore was sent to the driver as a holder again.
  driver.outdated = before != holders_at(driver);
  co_return Status();
}

VolumeHolders NodeVolumes::holders_at(const Driver& driver) const {
  VolumeHolders holders;
  for (const auto& [name, row] : rows_) {
    if (row.driver == driver.named.name) holders[name] = row.holders;
  }
  return holders;
}

// Adds a row for each of the driver's volumes that has none.
asio::awaitable<Status> NodeVolumes::adopt(Driver& driver) {
  std::string token;
  for (size_t pages = 0; pages < kPagesMax; ++pages) {
    drivers::VolumePage page;
    if (!driver.cluster || !driver.cluster->single_node) {  // or all are the managers'
      SKEP_CO_TRY_ASSIGN(page, co_await driver.named.driver->list(kPageVolumes, token));
    }
    for (drivers::KnownVolume& known : page.volumes) {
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

Status NodeVolumes::adopt_one(Driver& driver, drivers::KnownVolume known) {
  const auto at = rows_.find(known.volume);
  if (at != rows_.end() && at->second.driver == driver.named.name) return {};
  if (at != rows_.end() || !model::validate_volume_name(known.volume)) {
    base::log_warning(
        "agent",
        "volume " + known.volume + " of driver " + driver.named.name + " is hidden: " +
            (at == rows_.end() ? "its name is not a valid volume name"
                               : "driver " + at->second.driver + " has a volume with this name"));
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
  return keep(std::move(row));
}

drivers::RestorePlan NodeVolumes::plan(Driver& driver) const {
  drivers::RestorePlan plan;
  std::vector<std::string> ids(driver.untracked.begin(), driver.untracked.end());
  std::set<std::string> staged;
  for (const auto& [name, row] : rows_) {
    if (row.driver != driver.named.name) continue;
    ids.push_back(name);
    if (row.cluster) staged.insert(name);
    if (row.stage != VolumeStage::made) continue;
    std::vector<std::string> holders(row.holders.begin(), row.holders.end());
    plan.objects.push_back(drivers::restored_volume(name, row.handle, holders));
  }
  plan.ids = std::move(ids);
  // A driver's restore may report after this object is destroyed.
  const auto told = [&driver, staged](const std::string& name, const Status& back) {
    const auto at = driver.withheld.find(name);
    const std::string before = at == driver.withheld.end() ? "" : at->second;
    if (!back && is_temporary(back.error().kind)) {
      driver.withheld[name] = back.error().message;
      driver.more_withheld.notify();
    } else {
      driver.withheld.erase(name);
    }
    // Keep the row. It is up to the operator to decide what to do about the lost data.
    if (back || back.error().message == before) return;
    if (back.error().kind == ErrorKind::not_found && staged.contains(name)) return;  // a reboot
    base::log_warning("agent", "volume " + name + " of driver " + driver.named.name +
                                   " could not be restored: " + back.error().message);
  };
  plan.told = background_.guard(told);
  return plan;
}

asio::awaitable<void> NodeVolumes::settle() {
  const std::set<std::string> unwritten = unwritten_;
  for (const std::string& name : unwritten) {
    if (const auto at = rows_.find(name); at != rows_.end()) correct(at->second);
  }
  std::vector<std::string> names;
  for (const auto& [name, row] : rows_) {
    if (row.stage != VolumeStage::made) names.push_back(name);
  }
  for (const std::string& name : names) {
    // The lock's holder is already working on it, which may take minutes.
    if (locks_.is_held(name)) continue;
    const async::NameLocks::Held lock = co_await locks_.hold(name);
    warn_on_error(co_await settle_one(name), "volume " + name);
  }
}

asio::awaitable<Status> NodeVolumes::settle_one(std::string name) {
  const auto at = rows_.find(name);
  if (at == rows_.end() || at->second.stage == VolumeStage::made) co_return Status();
  const VolumeStage stage = at->second.stage;
  SKEP_CO_TRY_ASSIGN(Driver * owner, driver(at->second.driver));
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
  for (const auto& [name, row] : rows_) {
    if (!gone_from(row, kept).empty()) names.push_back(name);
  }
  bool complete = true;
  for (const std::string& name : names) {
    // As in settle(). The row still lists the stale holder, so the next sweep checks it again.
    if (locks_.is_held(name)) {
      complete = false;
      continue;
    }
    const async::NameLocks::Held lock = co_await locks_.hold(name);
    const auto at = rows_.find(name);
    if (at == rows_.end()) continue;
    // Check again: a task may have returned during the other releases. It can't become a holder
    // while we have the volume's lock.
    for (const std::string& container : gone_from(at->second, existing())) {
      base::log_info("agent",
                     "container " + container + " is gone; releasing its hold on volume " + name);
      warn_on_error(co_await release_hold(name, container, Hold::release));
    }
  }
  co_return complete;
}

}  // namespace skep::agent
