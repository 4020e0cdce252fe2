// The container's secrets and configs: files in a tmpfs of its own, each bound read-only at its target.
//
// Nothing is written to a disk. The tmpfs outlives skepd, so a running container keeps its files
// through a restart of the daemon. It goes when the container has ended.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <functional>

#include "core/model/files.hpp"
#include "daemon/agent/containers/secret_files.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/base/async/sleep.hpp"

namespace skep::agent {
namespace {

class SecretsStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  // A template that can't be expanded then stops an update before the old task is taken away.
  asio::awaitable<Status> prefetch() override {
    if (has_files()) SKEP_CO_TRY(co_await expand_files());
    co_return Status();
  }

  asio::awaitable<Status> prepare() override {
    if (!has_files()) co_return Status();
    SKEP_CO_TRY_ASSIGN(const std::vector<SecretFile> files, co_await expand_files());
    std::function<Status()> write = [files, in = folder()] {
      return write_secret_files(in, files);
    };
    SKEP_CO_TRY(co_await container_.node.disk.run(std::move(write)));
    for (size_t i = 0; i < files.size(); ++i) {
      container_.mounts.push_back(
          {.source = secret_file_path(folder(), i), .target = files[i].target, .read_only = true});
    }
    co_return Status();
  }

  asio::awaitable<Status> undo(Undo extent) override {
    if (extent < Undo::release || !has_files()) co_return Status();
    std::function<Status()> remove = [in = folder()] { return remove_secret_files(in); };
    co_return co_await container_.node.disk.run(std::move(remove));
  }

 private:
  // A spec's weight can't know of the templates in its files. So after costly ones, the loop gets as
  // much time for other work.
  asio::awaitable<Result<std::vector<SecretFile>>> expand_files() {
    constexpr std::chrono::milliseconds kCostly{1};
    base::MonoTime& next = container_.node.next_expansion;
    while (base::mono_time() < next) co_await async::sleep_for(next - base::mono_time());
    const base::MonoTime start = base::mono_time();
    Result<std::vector<SecretFile>> files = container_.owner.secret_files();
    const auto took = base::mono_time() - start;
    if (took > kCostly) next = start + 2 * took;
    co_return files;
  }

  bool has_files() const {
    const model::ContainerSpec& spec = container_.config.spec.container;
    return std::ranges::any_of(model::kFileKinds, [&](const model::FileKind* kind) {
      return !(spec.*kind->references).empty();
    });
  }
  std::string folder() const {
    return secrets_folder(container_.node.options) + "/" + container_.config.id;
  }
};

}  // namespace

std::unique_ptr<ContainerStep> secrets_step(StepContext& container) {
  return std::make_unique<SecretsStep>(container);
}

}  // namespace skep::agent
