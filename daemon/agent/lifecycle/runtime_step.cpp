// Has the runtime create the container, from what the earlier steps have made.
//
// The controller removes it, because that must have succeeded before any step is undone.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/lifecycle/steps.hpp"

namespace skep::agent {
namespace {

class RuntimeStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    Result<drivers::CreatedContainer> made = co_await create();
    if (!made && made.error().kind == ErrorKind::not_found) {
      container_.image.reset();  // it was removed meanwhile
      SKEP_CO_TRY(co_await ensure_image(container_));
      made = co_await create();
    }
    if (!made) co_return fail(std::move(made).error());
    container_.stored.handle = made->handle;
    co_return Status();
  }

 private:
  // Populating a volume can take minutes.
  asio::awaitable<Result<drivers::CreatedContainer>> create() {
    NodeContext& node = container_.node;
    drivers::ContainerRequest request = container_request(
        container_.config, node.options, node.networks.namespace_path(container_.config.sandbox));
    put_mounts(container_.mounts, &request);
    request.spec.image = container_.image->reference;
    return while_wanted(container_, node.runtime.create(std::move(request)));
  }
};

}  // namespace

std::unique_ptr<ContainerStep> runtime_step(StepContext& container) {
  return std::make_unique<RuntimeStep>(container);
}

}  // namespace skep::agent
