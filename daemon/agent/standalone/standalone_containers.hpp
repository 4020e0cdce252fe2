// The standalone containers of this node, as the Engine API needs them. They are listed, inspected
// and waited for like all others, through Containers. Everything runs on the daemon's loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <string>

#include "core/base/result.hpp"
#include "daemon/agent/standalone/standalone_spec.hpp"

namespace skep::agent {

class StandaloneContainer;

struct CreatedStandalone {
  std::string id;
  std::string warning;  // usually empty
};

class StandaloneContainers {
 public:
  virtual ~StandaloneContainers() = default;

  // Creates a container, but never pulls its image. Requires: the spec is valid. Errors: not_found
  // "No such image: X"; invalid or conflict for the name; any error of the container's setup.
  virtual boost::asio::awaitable<Result<CreatedStandalone>> create(StandaloneRequest request) = 0;
  // Finds a standalone container by its full id. Don't keep the pointer: call one method on it, and
  // co_await that call at once. Errors: not_found.
  virtual Result<StandaloneContainer*> owner(const std::string& id) = 0;
  // Renames a container. Errors: not_found; invalid if `name` is malformed; conflict if it is
  // taken.
  virtual Status rename(const std::string& id, std::string name) = 0;
};

}  // namespace skep::agent
