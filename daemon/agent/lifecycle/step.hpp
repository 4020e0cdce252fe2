// The interface of a container setup step. A step prepares one thing that a container needs, such
// as its network or its mounts, and later undoes that. Steps run on the event loop.
//
// Each container has its own instance of each step (steps.hpp has their order). A call may be
// repeated after an error, or after a restart of skepd, which only StoredContainer survives. So
// every call is idempotent, and undo() also works without a prepare().
//
// An error message is one sentence for the user. A temporary error (errors.hpp) is shown and
// retried; any other ends the container's preparation.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <memory>
#include <optional>
#include <set>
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
    run,      // the container is to run, now or later
    stop,     // preparation is given up
    discard,  // as `stop`, and nothing waits for the container's sockets
  };

  virtual ~ContainerOwner() = default;
  // Whether the container should run or stop. An implementation must notify StepContext::changed
  // whenever the answer changes.
  virtual Intent intent() const = 0;
  // The image and its credentials. Asked before each pull, because credentials may change while a
  // container waits.
  virtual ImageNeed image_need() const = 0;
  // The container's secrets and configs, with their data. Temporary errors are retried.
  virtual Result<std::vector<SecretFile>> secret_files() const = 0;
  // Writes the StoredContainer to agent.db, where the write may be pending. Errors: internal.
  virtual Status save_container() = 0;
  // Fills in the fields of a new ContainerTable entry that only this ContainerOwner knows.
  virtual void complete_row(Container&) const {}
  // How the container's log is kept when the container is removed; nullopt: it is deleted.
  virtual std::optional<FormerLog> former_log() const { return std::nullopt; }
};

// The state shared by the setup steps (image, network, mounts and so on) of one container.
struct StepContext {
  NodeContext& node;
  ContainerOwner& owner;
  StoredContainer& stored;
  ContainerConfig config;  // never changes during a call of a step
  async::Signal changed;   // notified when intent, process, health or background work changes
  std::optional<TaskImage> image{};  // once it is known to be on the node
  // The mounts that the steps have collected for the runtime. Cleared before each attempt to
  // prepare.
  std::vector<drivers::ContainerMount> mounts{};
  std::set<std::string>
      new_volumes{};  // the observed ones that it has made, until they are stamped
  std::optional<bool> binds_files_only{};  // as in TaskStatus, once the binds were checked
  std::string probe_error{};               // why the last probe had no result; usually empty
  std::string refused_edits{};             // the project folders that lack their upload, and why
  bool create_only = false;                // this preparation makes no network and no process
};

// How much of a container's setup to undo, after its process has ended. Each level includes the
// ones before it.
enum class Undo : uint8_t {
  hand_over,   // releases the volumes that a successor may wait for, before the stop is reported
  disconnect,  // removes the container's networks and secrets
  release,     // frees all that only a running container needs; it can still be inspected
  remove,      // removes everything
};

class ContainerStep {
 public:
  explicit ContainerStep(StepContext& container) : container_(container) {}
  virtual ~ContainerStep() = default;

  // Does early work, such as pulling the image, but acquires nothing that another container may
  // still hold, such as a volume. prepare() can't assume that this was called.
  virtual asio::awaitable<Status> prefetch() { co_return Status(); }
  // Sets up this step's part of the container. Runs after the prepare() of all earlier steps.
  virtual asio::awaitable<Status> prepare() { co_return Status(); }
  // Runs after this step's prepare(), at the same time as the later steps.
  virtual asio::awaitable<Status> prepare_concurrently() { co_return Status(); }
  // Brings this step's part of a running container up to date (TaskSpec::reload_signal).
  virtual asio::awaitable<Status> reload() { co_return Status(); }
  // Reverses this setup step. All steps of a container are undone concurrently, so one slow driver
  // delays no other. With Undo::remove, the container was already removed from the runtime.
  virtual asio::awaitable<Status> undo(Undo) { co_return Status(); }
  // A warning for the user if this step couldn't set the container up exactly as its spec asks, for
  // example because volume options were ignored. Usually empty.
  virtual std::string warning() const { return {}; }

 protected:
  StepContext& container_;
};

inline asio::awaitable<void> until_unwanted(StepContext& container) {
  while (container.owner.intent() == ContainerOwner::Intent::run) {
    co_await container.changed.changed();
  }
}

// Awaits slow `work`. Fails with `cancelled` as soon as the container is no longer meant to run.
template <class T>
asio::awaitable<Result<T>> while_wanted(StepContext& container, asio::awaitable<Result<T>> work) {
  using asio::experimental::awaitable_operators::operator||;
  std::variant<Result<T>, std::monostate> first =
      co_await (std::move(work) || until_unwanted(container));
  if (first.index() == 1) co_return fail(ErrorKind::cancelled, "it is not wanted any more");
  co_return std::get<0>(std::move(first));
}

}  // namespace skep::agent
