// What a feature adds to skepd: its rules (core/rules/features.hpp), and the parts that do I/O.
// A feature leaves those that it doesn't need null or empty.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <initializer_list>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "core/rules/features.hpp"

namespace boost::asio {
class io_context;
}
namespace skep::agent {
struct Container;
}
namespace skep::api {
class Exposition;
struct Context;
struct Route;
}  // namespace skep::api
namespace skep::async {
class CoroutineGroup;
}
namespace skep::netcheck {
struct NodeReport;
}
namespace skep::manager {
class LeaderClient;
class Queue;
}  // namespace skep::manager
namespace skep::store {
struct Applied;
}

namespace skep {

// What a manager lends to a feature's work. The references outlive that work.
struct ManagerParts {
  boost::asio::io_context& loop;
  manager::Queue& queue;          // the store, and whether this manager leads
  manager::LeaderClient& leader;  // writes, from any manager
  model::IdSource& ids;
  std::weak_ptr<int> alive;  // a manager::Alive: it expires when the manager stops
};

// A feature's background work on one manager. It is created, stopped and destroyed on the loop.
class ManagerWork {
 public:
  virtual ~ManagerWork() = default;
  // Called when `alive` has expired, before the destructor. May be called more than once.
  virtual void stop() = 0;
};

// An image that each node loads from its own installation, so it fits the node's architecture. No
// registry is asked for it.
struct ShippedImage {
  const char* name;  // begins with "skep-system/"
  const char* file;  // an archive of under 20 MB in the drivers' folder, as `docker save` writes it
};

// The folders of this node: for what outlasts a reboot, for what doesn't, and with the features' programs.
struct NodeFolders {
  std::string data, run, programs;
};

// An event that a feature derives from a committed change. Its action is "create".
struct FeatureEvent {
  std::string_view type;  // points to a constant
  std::string id, name;
  model::Labels attributes;
  std::string owner;  // the stack whose scoped users may see it; empty: none
};

struct DaemonFeature {
  const model::FeatureRules* rules;                           // never null
  const std::initializer_list<api::Route>* routes = nullptr;  // an api::Routes
  // Adds the metrics that only the leader reports. Runs in a worker thread, on a snapshot.
  void (*add_metrics)(api::Exposition& out, const store::View& view) = nullptr;
  // Called on each manager when it starts, whether it leads or not.
  std::unique_ptr<ManagerWork> (*start_on_manager)(const ManagerParts& parts) = nullptr;
  // Called on every node when its API starts. Starts coroutines in `group`, which ends with the API.
  void (*start_with_api)(api::Context& context, async::CoroutineGroup& group) = nullptr;
  std::span<const ShippedImage> images{};
  // Adds its findings to those of `skep net check`, on the manager that has checked these nodes.
  boost::asio::awaitable<void> (*check_network)(
      api::Context& context, std::vector<netcheck::NodeReport>& reports) = nullptr;
  // Called before the process of any container starts. Its network is ready, and the API lists it. An error stops that
  // start, and `unavailable` has it tried again.
  boost::asio::awaitable<Status> (*before_start)(
      NodeFolders folders, std::shared_ptr<const agent::Container> container) = nullptr;
  // Called on each manager for each committed transaction, with the state after it. Must be quick.
  std::vector<FeatureEvent> (*events_of)(const store::Applied& applied,
                                         const store::View& view) = nullptr;
};

// The features of this program: see features.cpp. Tests that link no list get an empty one, from
// no_features.cpp. Any thread.
const std::vector<const DaemonFeature*>& daemon_features();

}  // namespace skep
