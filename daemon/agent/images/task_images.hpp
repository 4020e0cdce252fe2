// Decides when a task's image is pulled.
//
// An image that the node lacks is always pulled, however long that takes. A local image named by
// digest or id is never pulled again. A tag may point to a newer build, so creating or updating a
// service pulls it, and falls back to the local image if the pull fails or stalls. A restarted task
// uses the local image at once, so that recovery doesn't depend on a registry.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/agent/images/images.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {

// Parses Docker's X-Registry-Auth, a base64url JSON object. Returns nullopt if empty or malformed.
std::optional<RegistryAuth> registry_auth(const std::string& text);

struct ImageNeed {
  std::string image;  // as in the spec
  std::optional<RegistryAuth> auth;
  // Identifies the service and the version of its spec. Tasks with the same value that need the
  // image at the same time share one pull. Tasks of a later version start their own pull, because
  // the tag may point to another image by then.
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

// Finds or pulls the images that tasks need. Runs on the event loop.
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
  // A registry's limit lasts hours, and each attempt costs a dozen requests.
  static constexpr std::chrono::minutes kRefusalPauseMax{10};
  struct Refusal {
    Error error;
    base::MonoTime until;
    Backoff pauses{std::chrono::seconds(15), kRefusalPauseMax};
  };

  asio::awaitable<Result<Image>> shared_pull(ImageNeed need, Timeout timeout);
  asio::awaitable<Result<Image>> pull_unless_stalled(ImageNeed need);

  Images& images_;
  const AgentOptions& options_;
  async::NameLocks locks_;                               // by deploy
  std::map<std::string, std::weak_ptr<Outcome>> pulls_;  // by deploy; owned by the waiting tasks
  std::map<std::string, Refusal> refusals_;              // by deploy
};

}  // namespace skep::agent
