// The mounts of the spec and the volumes of the image: checks each bind and publishes each volume.
//
// A volume that another node may need is unmounted as soon as the container has stopped. The
// container holds its volumes, so that nobody removes them, until it is removed itself.
// SPDX-License-Identifier: Apache-2.0
#include <set>

#include "core/model/docker_paths.hpp"
#include "daemon/agent/lifecycle/steps.hpp"

namespace skep::agent {
namespace {

class MountsStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prefetch() override { return check_binds(); }

  asio::awaitable<Status> prepare() override {
    SKEP_CO_TRY(co_await check_binds());
    const std::vector<model::Mount> all =
        with_image_volumes(wanted(), parse_image_config(container_.stored.image_config));
    for (const model::Mount& mount : all) {
      drivers::ContainerMount made = runtime_mount(mount);
      if (mount.type == model::MountType::volume) {
        SKEP_CO_TRY_ASSIGN(PublishedVolume volume,
                           co_await container_.node.volumes.publish(container_.config.id, mount));
        made.source = std::move(volume.path);
        made.volume = std::move(volume.name);
        made.populate = !mount.volume || !mount.volume->no_copy;
      }
      container_.mounts.push_back(std::move(made));
    }
    co_return Status();
  }

  asio::awaitable<Status> undo(Undo extent) override {
    NodeVolumes& volumes = container_.node.volumes;
    if (extent == Undo::remove) co_return co_await volumes.release(container_.config.id);
    if (!unmounted_) SKEP_CO_TRY(co_await volumes.unmount(container_.config.id));
    unmounted_ = true;
    co_return Status();
  }

  std::string warning() const override {
    const std::string volumes = container_.node.volumes.ignored_options(wanted());
    const std::string binds = model::docker_paths_warning(container_.config.spec);
    return volumes + (volumes.empty() || binds.empty() ? "" : "; ") + binds;
  }

 private:
  // `inspect` goes on showing Docker's paths, by which programs recognise these binds.
  std::vector<model::Mount> wanted() const {
    const AgentOptions& options = container_.node.options;
    return model::node_mounts(
        container_.config.spec,
        {options.api_socket, options.data_dir + "/logs", options.local_volumes});
  }

  asio::awaitable<Status> check_binds() {
    std::set<PathKind> writable;
    const std::vector<model::Mount> all = wanted();
    for (const model::Mount& mount : all) {
      if (mount.type != model::MountType::bind) continue;
      const Result<PathKind> there = co_await container_.node.paths.kind_of(mount.source);
      if (!there) co_return fail(there.error().within("bind source path " + mount.source));
      const bool will_be_made =
          *there == PathKind::missing && mount.bind && mount.bind->create_mountpoint;
      if (!mount.read_only) writable.insert(will_be_made ? PathKind::folder : *there);
      if (*there != PathKind::missing || will_be_made) continue;
      co_return fail(ErrorKind::invalid,
                     "invalid mount config for type \"bind\": bind source path does not exist: " +
                         mount.source);
    }
    container_.binds_files_only = !writable.empty() && !writable.contains(PathKind::folder);
    co_return Status();
  }

  bool unmounted_ = false;
};

}  // namespace

std::unique_ptr<ContainerStep> mounts_step(StepContext& container) {
  return std::make_unique<MountsStep>(container);
}

}  // namespace skep::agent
