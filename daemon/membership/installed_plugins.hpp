// Carries out this node's orders for the cluster's plugins (core/model/plugins.hpp).
//
// For a new release, the node downloads its file, loads it, and watches it for a while. That is a *trial*. Only a
// release that has passed is written to the list of held plugins, so a node that dies during a trial starts with
// the old one. After a failed trial the node goes back by itself, whether or not a manager is there.
//
// Runs on the loop, one plugin at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/agent.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/drivers/driver_set.hpp"
#include "daemon/image_store/image_download.hpp"
#include "daemon/image_store/image_folders.hpp"
#include "daemon/membership/held_plugins.hpp"

namespace skep::membership {

namespace asio = boost::asio;

// Begins to read a stored image from the managers. Errors: precondition outside a cluster.
using OpenDownload = std::function<Result<image_store::ImageDownload>(model::StoredImage)>;

class InstalledPlugins {
 public:
  // Reads the held plugins. `config` must outlive this object. `changed` is called when outcomes() has.
  InstalledPlugins(const asio::any_io_executor& loop, const base::Config& config,
                   OpenDownload open_download, std::function<void()> changed);

  // What the node runs, including a release that is on trial.
  const HeldPlugins& held() const { return held_; }
  // What the node will start with.
  const HeldPlugins& saved() const { return saved_; }
  // Replaces the orders. Until the first call, the held plugins stay as they are.
  void take(std::vector<model::PluginOrder> orders);
  // Reads skepd.toml again, repeats the trials that have failed, and replaces damaged files.
  void retry();
  std::vector<model::PluginOutcome> outcomes() const;

  // For each plugin that was refused at skepd's start, loads its previous release instead.
  asio::awaitable<void> fall_back(drivers::DriverSet& drivers);
  // Follows the orders until it is cancelled. The references must outlive it.
  asio::awaitable<void> run(drivers::DriverSet& drivers, agent::Agent& agent);

 private:
  struct Answer {
    model::PluginOutcome outcome;
    bool may_repeat = false;  // following the order again would disturb nothing
  };

  asio::awaitable<void> follow(model::PluginOrder order);
  std::string why_not(const model::PluginOrder& order) const;
  bool runs(const std::string& name) const;
  asio::awaitable<Result<HeldRelease>> download(model::PluginOrder order);
  asio::awaitable<Status> try_release(model::PluginOrder order, HeldRelease release);
  asio::awaitable<Status> swap_balancer();
  asio::awaitable<Status> load(std::string name, HeldRelease release, bool is_fallback);
  Status check_health(const std::string& name, uint64_t restarts) const;
  Status check_successor(const std::optional<drivers::DriverState>& old, const std::string& name,
                         bool is_new) const;
  asio::awaitable<Status> watch(std::string name, model::Nanoseconds monitor);
  asio::awaitable<Status> unload(std::string name);
  asio::awaitable<void> remove_unordered();
  asio::awaitable<Status> save();
  void answer(model::PluginOutcome outcome, bool may_repeat = false);

  base::Config config_;  // as last read
  OpenDownload open_download_;
  std::function<void()> changed_;
  HeldPlugins held_;
  HeldPlugins saved_;  // as on the disk
  std::optional<image_store::ImageFolders> folders_;
  std::optional<std::vector<model::PluginOrder>> orders_;
  std::map<std::string, Answer> answers_;  // by name
  drivers::DriverSet* drivers_ = nullptr;  // these two are set by run()
  agent::Agent* agent_ = nullptr;
  bool outdated_ = false;  // woken since the last round began
  async::Signal woken_;
};

}  // namespace skep::membership
