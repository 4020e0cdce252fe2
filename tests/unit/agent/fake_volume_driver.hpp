// An in-memory volume driver whose volumes survive an agent restart.
//
// It is as strict as the contract allows: it serves nothing before restore_done, and deletes the
// volumes that restore_done omits, with their data.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/io_context.hpp>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/base/async/signal.hpp"
#include "daemon/drivers/volume_driver.hpp"

namespace skep::agent::test {

class FakeVolumeDriver final : public drivers::VolumeDriver {
 public:
  struct Made {
    std::map<std::string, std::string> options;
    std::set<std::string> holders;
    std::string data;  // written by users
  };

  explicit FakeVolumeDriver(boost::asio::io_context& loop, std::string root)
      : root_(std::move(root)), never_(loop.get_executor()) {}

  Reply<std::string> scope() override;
  Reply<std::string> create(drivers::CreateVolume request) override;
  Reply<void> remove(std::string volume, std::string handle, bool force) override;
  Reply<drivers::Volume> get(std::string volume) override;
  Reply<drivers::VolumePage> list(int64_t max, std::string token) override;
  Reply<std::string> publish(drivers::PublishVolume holding) override;
  Reply<void> unpublish(drivers::PublishVolume holding) override;
  Reply<int64_t> usage(std::string volume) override;
  Reply<std::optional<model::ClusterDriver>> cluster_support() override { co_return cluster; }
  Reply<model::VolumeReport> perform(const model::ClusterVolume& volume,
                                     const model::VolumeStep& step) override;
  Reply<void> restore_from(drivers::RestoreSource source) override;
  void forget_source() override { source_ = nullptr; }

  // Starts afresh, knowing only what is in `volumes`.
  void start_again() { restored_ = false; }
  // Simulates a driver restart while the agent keeps running.
  void die();
  // Delivers a late result for a volume's restore.
  void answer_restore(const std::string& name, const Status& outcome) {
    source_().told(name, outcome);
  }
  // Makes hanging operations recheck whether they should hang.
  void go_on() { never_.notify(); }

  std::optional<model::ClusterDriver> cluster;
  std::vector<model::VolumeAction> steps;  // for the faults below, the operation is "step NAME"
  std::map<std::string, Made> volumes;
  // By operation; fails without effect while set; "restore NAME": only that volume.
  std::map<std::string, Error> refusals;
  std::map<std::string, Error> lost;           // by operation; fails after taking effect
  std::set<std::string> hangs_before;          // hang before taking effect
  std::set<std::string> hangs_after;           // hang after taking effect
  std::vector<std::string> calls;              // "publish data by CONTAINER with A,B"
  std::vector<std::string> restored;           // "data with A,B", since the last start
  std::optional<std::set<std::string>> named;  // in the last restore_done
  std::string path_prefix;                     // prepended to publish's result
  int64_t page_size = 2;

 private:
  boost::asio::awaitable<Status> begin(std::string operation);
  boost::asio::awaitable<Status> end(std::string operation);
  void restore(const drivers::RestorePlan& plan);
  drivers::Volume describe(const std::string& volume) const;

  std::string root_;
  drivers::RestoreSource source_;
  bool restored_ = false;
  async::Signal never_;
};

}  // namespace skep::agent::test
