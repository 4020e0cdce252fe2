// The interface of a step. A step prepares one thing that a container needs, such as its network or
// its mounts, and later undoes that.
//
// Each container has its own object of each step (steps.hpp has their order). A step may be asked
// again at any point: after an error, and after a restart of skepd, when it remembers only what is
// in StoredContainer. So every call is idempotent, and undo() also works without a prepare().
//
// An error is one sentence for the user. After a temporary one (errors.hpp) the owner
// shows it and tries again; any other ends the container's preparation. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/node_context.hpp"

namespace skep::agent {

// Decides when a container is prepared, started and removed, and stores its state. The owner is a
// task, or a standalone container.
class ContainerOwner {
 public:
  enum class Intent : uint8_t {
    run,      // now or later
    stop,     // preparation is given up
    discard,  // as `stop`, and nothing waits for the container's sockets
  };

  virtual ~ContainerOwner() = default;
  // What the owner wants for the container. The owner notifies StepContext::changed of each change.
  virtual Intent intent() const = 0;
  // The image and its credentials. Asked before each pull, because credentials may change while a
  // container waits.
  virtual ImageNeed image_need() const = 0;
  // The container's secrets and configs, with their data. Errors: as a step's.
  virtual Result<std::vector<SecretFile>> secret_files() const = 0;
  // Writes the StoredContainer to disk. Errors: internal.
  virtual Status save_container() = 0;
  // Adds to a new row of the table what only the owner knows.
  virtual void complete_row(Container&) const {}
};

// What the steps of one container share.
struct StepContext {
  NodeContext& node;
  ContainerOwner& owner;
  StoredContainer& stored;
  ContainerConfig config;  // never changes during a call of a step
  async::Signal changed;   // the owner's intent, the process, its health, or background work
  std::optional<TaskImage> image{};  // once it is known to be on the node
  // The mounts that the steps have collected for the runtime. Cleared before each attempt to
  // prepare.
  std::vector<drivers::ContainerMount> mounts{};
  std::optional<bool> binds_files_only{};  // as in TaskStatus, once the binds were checked
  std::string probe_error{};               // why the last probe had no result; usually empty
  bool create_only = false;                // this preparation makes no network and no process
  bool has_log_problem = false;            // the latest warnings include one about the log server
};

// How much to undo. Each extent includes the ones before it. The container's process has always
// ended before.
enum class Undo : uint8_t {
  hand_over,   // the volumes that a successor may wait for; the owner then reports the stop
  disconnect,  // its networks and secrets
  release,     // all that only a running container needs; it can still be inspected
  remove,      // everything
};

class ContainerStep {
 public:
  explicit ContainerStep(StepContext& container) : container_(container) {}
  virtual ~ContainerStep() = default;

  // Does work in advance that takes nothing from another container, such as a pull. prepare() can't
  // assume that this was called.
  virtual asio::awaitable<Status> prefetch() { co_return Status(); }
  // Runs after the prepare() of all earlier steps.
  virtual asio::awaitable<Status> prepare() { co_return Status(); }
  // Runs after this step's prepare(), at the same time as the later steps.
  virtual asio::awaitable<Status> prepare_concurrently() { co_return Status(); }
  // Runs at the same time as the other steps' undo(), so one slow driver delays no other. With
  // Undo::remove, the runtime's container is gone already.
  virtual asio::awaitable<Status> undo(Undo) { co_return Status(); }
  // How the container differs from what was asked for. Usually empty.
  virtual std::string warning() const { return {}; }

 protected:
  StepContext& container_;
};

inline asio::awaitable<void> until_unwanted(StepContext& container) {
  while (container.owner.intent() == ContainerOwner::Intent::run) {
    co_await container.changed.changed();
  }
}

// Awaits work that can take minutes. Errors: its own; cancelled once the owner gives up.
template <class T>
asio::awaitable<Result<T>> while_wanted(StepContext& container, asio::awaitable<Result<T>> work) {
  using asio::experimental::awaitable_operators::operator||;
  std::variant<Result<T>, std::monostate> first =
      co_await (std::move(work) || until_unwanted(container));
  if (first.index() == 1) co_return fail(ErrorKind::cancelled, "it is not wanted any more");
  co_return std::get<0>(std::move(first));
}

}  // namespace skep::agent
