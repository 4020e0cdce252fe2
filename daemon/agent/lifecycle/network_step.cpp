// The container setup step that creates the network namespace and an interface for each endpoint.
//
// The runtime needs only the namespace, so the interfaces are added while it creates the container.
// They stay after the process has ended, until its sockets have sent their remaining data.
//
// A container with `--network container:X` has no namespace or endpoints of its own. It gets copies
// of X's /etc/hosts and resolv.conf, and its process keeps X's namespace alive. A sidecar task
// (tasks/sidecars.cpp) differs only in that it mounts X's files instead of copies.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/networks.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/lifecycle/container_controller.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {
namespace {

// Before an exited container's network is removed, we poll until its sockets have sent their
// remaining data. This is the first interval between polls; it doubles each time.
constexpr std::chrono::milliseconds kSendPauseFirst{5};
constexpr std::chrono::milliseconds kSendPauseMax{200};

class NetworkStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    if (container_.create_only) co_return Status();
    const ContainerConfig& config = container_.config;
    if (config.network_of.empty())
      co_return co_await container_.node.sandboxes.open(config.sandbox);
    SKEP_CO_TRY(namespace_of(container_));
    if (!config.spec.network_of.empty()) co_return Status();
    const ContainerFiles from{container_files_folder(container_.node.options, config.network_of)};
    const ContainerFiles to{container_files_folder(container_.node.options, config.id)};
    std::function<Status()> copy = [from, to] { return copy_network_files(from, to); };
    co_return co_await container_.node.disk.run(std::move(copy));
  }

  asio::awaitable<Status> prepare_concurrently() override {
    const ContainerConfig& config = container_.config;
    if (container_.create_only || !config.network_of.empty()) co_return Status();
    Sandboxes& sandboxes = container_.node.sandboxes;
    SKEP_CO_TRY_ASSIGN(container_.stored.endpoints, co_await sandboxes.attach(config.sandbox));
    const ContainerFiles files{container_files_folder(container_.node.options, config.id)};
    if (model::joins(config.spec, model::kHostNetwork)) {
      std::function<Status()> copy = [files, spec = config.spec.container] {
        return copy_node_hosts(files, spec);
      };
      co_return co_await container_.node.disk.run(std::move(copy));
    }
    const Endpoints& endpoints = container_.stored.endpoints;
    async::DiskQueue::Job write =
        std::bind_front(rewrite_hosts, files, config.spec.container, container_hostname(config),
                        own_address(config.spec, endpoints), endpoints.front().gateway);
    co_return co_await container_.node.db->disk().run(std::move(write));
  }

  asio::awaitable<Status> undo(Undo extent) override {
    if (extent < Undo::disconnect || container_.stored.endpoints.empty()) co_return Status();
    co_await await_sent();
    SKEP_CO_TRY(co_await container_.node.sandboxes.release(container_.config.sandbox));
    container_.stored.endpoints.clear();
    // If the save fails, skepd merely releases the endpoints again after its next restart.
    warn_on_error(container_.owner.save_container(), container_.config.name);
    co_return Status();
  }

 private:
  asio::awaitable<void> await_sent() {
    const ContainerConfig& config = container_.config;
    const auto limit = base::mono_time() + container_.node.options.linger_max;
    Backoff backoff(kSendPauseFirst, kSendPauseMax);
    while (container_.owner.intent() != ContainerOwner::Intent::discard &&
           base::mono_time() < limit) {
      const Result<bool> sending = co_await container_.node.sandboxes.is_sending(config.sandbox);
      if (!sending) base::log_warning("agent", config.name + ": " + sending.error().message);
      if (!sending.value_or(false)) co_return;
      co_await container_.changed.changed_within(backoff.next());
    }
  }
};

}  // namespace

Result<std::string> namespace_of(const StepContext& container) {
  const NodeContext& node = container.node;
  const std::string& other = container.config.network_of;
  if (other.empty() || container.create_only)
    return node.sandboxes.namespace_path(container.config.sandbox);
  const std::shared_ptr<const Container> row = node.table.get(other);
  if (!row || !row->has_process() || !node.owned.contains(other)) {
    return fail(ErrorKind::conflict,
                "can't use the network of container " +
                    (row ? row->name + ": it isn't running" : other + ": it was removed"));
  }
  return node.sandboxes.namespace_path(node.owned.at(other)->config().sandbox);
}

std::unique_ptr<ContainerStep> network_step(StepContext& container) {
  return std::make_unique<NetworkStep>(container);
}

}  // namespace skep::agent
