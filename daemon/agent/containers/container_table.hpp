// All containers of this node, in memory.
//
// Rows are immutable and shared by pointer, so a reader keeps the version that it saw. change()
// replaces a row and wakes the coroutines that wait for that container. The table makes no
// decisions and calls no driver.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/node_events.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::agent {

// The error for removing a running container. Uses Docker's wording, which clients match on.
inline Error still_runs(const std::string& name) {
  return {ErrorKind::conflict, "cannot remove container \"/" + name +
                                   "\": container is running: "
                                   "stop the container before removing or force remove"};
}

class ContainerTable {
 public:
  ContainerTable(asio::any_io_executor loop, NodeEvents& events);

  std::vector<std::shared_ptr<const Container>> list() const;  // by name
  // Looks up by full id, then name, then unique id prefix. Errors: not_found "No such container:
  // X"; invalid for an ambiguous prefix.
  Result<std::shared_ptr<const Container>> find(std::string_view reference) const;
  std::shared_ptr<const Container> get(const std::string& id) const;  // or null

  void put(Container container);
  // Applies `edit` to the container with this id. Does nothing if there is no such container.
  void change(const std::string& id, const std::function<void(Container&)>& edit);
  void erase(const std::string& id);
  // Waits until the entry of container `id` is changed or erased. Returns immediately if there is
  // no such entry.
  asio::awaitable<void> changed(std::string id);
  // Waits until container `id` meets `condition` or is gone. Returns false if `limit` passes first.
  asio::awaitable<bool> wait_until(std::string id, bool (*condition)(const Container&),
                                   std::chrono::seconds limit);

  // Publishes an event with the container's name, image and labels. `more` is added to the
  // attributes.
  void publish(const Container& container, std::string action, model::Labels more);

 private:
  struct Row {
    std::shared_ptr<const Container> container;
    std::shared_ptr<async::Signal> changed;
  };

  asio::any_io_executor loop_;
  NodeEvents& events_;
  std::map<std::string, Row> rows_;
};

}  // namespace skep::agent
