// Decides when a task's image is pulled.
//
// A digest or an id names one build, so a node that has it never asks the registry. A bare tag may
// have moved: a task of a create or an update pulls it, and takes the node's image if that fails or
// stalls. A restart takes the node's image at once, so that healing doesn't depend on a registry.
// An image that the node lacks is always pulled, however long that takes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/agent/images/images.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/name_locks.hpp"

namespace skep::agent {

// Parses Docker's X-Registry-Auth, a base64url JSON object. Returns nullopt if empty or malformed.
std::optional<RegistryAuth> registry_auth(const std::string& text);

struct ImageNeed {
  std::string image;  // as in the spec
  std::optional<RegistryAuth> auth;
  // Names the service and the version of its spec. Tasks of one deploy that wait at the same time
  // share a pull. A later deploy doesn't: the tag may have moved since that pull began.
  std::string deploy;
  bool is_restart = false;
};

// An image that is on this node.
struct TaskImage {
  std::string reference;    // for the runtime: the full name, or the whole id
  std::string config_json;  // as in Image
  std::string warning;      // why it may not be the newest build; usually empty
  std::string id{};         // sha256:...; empty if the runtime keeps no images
};

// Runs on the loop.
class TaskImages {
 public:
  // The arguments must outlive this object.
  TaskImages(asio::any_io_executor loop, Images& images, const AgentOptions& options)
      : images_(images), options_(options), locks_(std::move(loop)) {}

  // Finds the image on this node, or pulls it. Cancel the coroutine to give up. Errors: the
  // runtime's; not_found "No such image: X".
  asio::awaitable<Result<TaskImage>> ensure(ImageNeed need);

 private:
  using Outcome = std::optional<Result<Image>>;  // of a pull; empty until it has ended
  enum class Timeout : uint8_t { none, when_stalled };

  asio::awaitable<Result<Image>> shared_pull(ImageNeed need, Timeout timeout);
  asio::awaitable<Result<Image>> pull_unless_stalled(ImageNeed need);

  Images& images_;
  const AgentOptions& options_;
  async::NameLocks locks_;                               // by deploy
  std::map<std::string, std::weak_ptr<Outcome>> pulls_;  // by deploy; owned by the waiting tasks
};

}  // namespace skep::agent
