// Implements manager::Control, the API's view of the cluster. It has no state of its own.
//
// Requests about membership go to Lifecycle, SwarmLock or Recovery. Requests about the cluster's
// objects become writes for the local Manager, which forwards them to the leader.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "daemon/manager/control.hpp"
#include "daemon/membership/lifecycle.hpp"
#include "daemon/membership/recovery.hpp"
#include "daemon/membership/stored_images.hpp"
#include "daemon/membership/swarm_lock.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class NodeControl final : public manager::Control {
 public:
  NodeControl(const State& state, const AddressBook& addresses, TaskHost& host,
              ManagerHost& manager, NodeSession& session, Lifecycle& lifecycle, SwarmLock& lock,
              Recovery& recovery, StoredImages& images);

  manager::Membership membership() const override;
  const store::Store* store() const override { return manager_.store(); }
  model::NodeId leader() const override;
  manager::TrustInfo trust() const override;
  manager::NodeMetrics metrics() const override;
  asio::awaitable<Status> fresh() override { return manager_.fresh(); }
  asio::awaitable<Result<model::NodeId>> init(manager::InitRequest request) override;
  asio::awaitable<Status> join(manager::JoinRequest request) override;
  asio::awaitable<Status> leave(bool force) override;
  asio::awaitable<Result<storage::NamelessFile>> save_snapshot(
      std::optional<std::string> passphrase) override;
  asio::awaitable<Result<model::NodeId>> restore_snapshot(manager::RestoreRequest request) override;
  asio::awaitable<Status> unlock(std::string key) override { return lock_.unlock(std::move(key)); }
  asio::awaitable<Status> update_cluster(uint64_t version, model::ClusterSpec spec,
                                         manager::TokenRotation rotate) override;
  asio::awaitable<Result<std::string>> write(manager::Write write) override;
  asio::awaitable<Result<transport::OwnedTunnel>> open_tunnel(model::NodeId node,
                                                              model::Principal principal) override;
  asio::awaitable<Result<model::StoredImage>> push_image(
      model::StoredImage image, std::optional<manager::Digests> usable) override {
    return images_.push(std::move(image), std::move(usable));
  }
  asio::awaitable<manager::ImageCopies> image_copies() override { return images_.copies(); }
  asio::awaitable<std::set<std::string>> lost_images() override { return images_.lost(); }
  asio::awaitable<Result<manager::Digests>> stored_blobs(manager::Digests images) override {
    return images_.blobs(std::move(images));
  }
  asio::awaitable<Result<std::string>> read_stored_blob(std::string image, std::string blob,
                                                        uint64_t offset) override {
    return images_.read_blob(std::move(image), std::move(blob), offset);
  }
  asio::awaitable<Result<data::Needs>> needed_volumes(data::Marks volumes) override;
  asio::awaitable<Result<data::Elsewhere>> find_volume(std::string name) override;
  void serve_tunnels(transport::TunnelHandler handler) override;
  asio::awaitable<netcheck::NodeReport> audit_networks(netcheck::NodeChoice peers) override;
  asio::awaitable<netcheck::Traffic> traffic() override { return host_.agent().traffic(); }
  void renew_session() override;
  async::Signal& cluster_changes() override { return manager_.cluster_changes(); }
  uint64_t subscribe(std::function<void(const ClusterEvent&)> sink) override;
  void unsubscribe(uint64_t subscription) override { manager_.unsubscribe(subscription); }

 private:
  const State& state_;
  const AddressBook& addresses_;
  TaskHost& host_;
  ManagerHost& manager_;
  NodeSession& session_;
  Lifecycle& lifecycle_;
  SwarmLock& lock_;
  Recovery& recovery_;
  StoredImages& images_;
};

}  // namespace skep::membership
