// The container setup step that checks bind sources and mounts the volumes of the spec and image.
//
// A volume that another node may need is unmounted as soon as the container has stopped. Until the
// container is removed, its volumes still count as in use, so nobody can remove them.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>
#include <algorithm>
#include <filesystem>
#include <functional>
#include <memory>
#include <set>

#include "core/base/text.hpp"
#include "core/model/stack.hpp"
#include "core/rules/docker_paths.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_devices.hpp"
#include "daemon/agent/lifecycle/anonymous_volumes.hpp"
#include "daemon/agent/lifecycle/own_folders.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {
namespace {

// Set by skep: Marks a volume that a user of some stacks has declared. No other stack can declare it too,
// except as external. The value is the volume's name, so that it doesn't hold for a copy under another name.
constexpr char kGuardedLabel[] = "skep.stack.guarded";

// Lists the node's /run, sorted. Skips symlinks, which a bind mount would resolve on the node.
Status list_run_folder(const std::string& path, std::vector<std::string>* names) {
  std::error_code error;
  std::filesystem::directory_iterator entry(path, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    if (names->size() == model::kMountsMax) {
      return fail(ErrorKind::invalid, path + " has too many entries to mount docker.sock in it");
    }
    std::error_code vanished;
    if (!entry->is_symlink(vanished) && !vanished) {
      names->push_back(entry->path().filename().string());
    }
  }
  if (error) return fail(ErrorKind::unavailable, "can't list " + path + ": " + error.message());
  std::ranges::sort(*names);
  return {};
}

class MountsStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prefetch() override { return check_binds(); }

  asio::awaitable<Status> prepare() override {
    unmounted_ = false;
    SKEP_CO_TRY(co_await check_binds());
    SKEP_CO_TRY(co_await renew_unwritten_volumes());
    std::vector<model::Mount> own = wanted();
    SKEP_CO_TRY_ASSIGN(const std::vector<model::Mount> covers, co_await own_folder_covers());
    SKEP_CO_TRY(co_await make_room_for_socket(&own));
    own.insert(own.end(), covers.begin(), covers.end());
    std::vector<model::Mount> all =
        all_mounts(container_.config, own, parse_image_config(container_.stored.image_config));
    for (model::Mount& mount : all) {
      drivers::ContainerMount made = runtime_mount(mount);
      if (mount.is_volume()) {
        if (mount.volume) guard(mount);
        SKEP_CO_TRY(co_await complete_share(mount));
        SKEP_CO_TRY(check_not_lost(mount));
        SKEP_CO_TRY(check_not_foreign(mount));
        warn_if_removed(mount);
        const VolumeUser user = user_of(mount.source);
        SKEP_CO_TRY_ASSIGN(PublishedVolume volume, co_await container_.node.volumes.publish(
                                                       container_.config.id, mount, user));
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
    if (extent == Undo::remove) co_return co_await release_volumes();
    if (!unmounted_) SKEP_CO_TRY(co_await volumes.unmount(container_.config.id));
    unmounted_ = true;
    co_return Status();
  }

  std::string warning() const override {
    std::string text = container_.node.volumes.ignored_options(wanted());
    const std::string binds = model::docker_paths_warning(container_.config.spec);
    for (const std::string& more : {binds, split_warning_}) {
      if (!more.empty()) model::append_item(text, "; ", more);
    }
    for (const std::string& more : removal_warnings_) model::append_item(text, "; ", more);
    return text;
  }

 private:
  // Recreates the volumes that the last task didn't write to, so that they get this image's files.
  asio::awaitable<Status> renew_unwritten_volumes() {
    if (!container_.config.observes_volumes) co_return Status();
    SKEP_CO_TRY(co_await discard_unwritten_volumes(container_));
    const NodeVolumes& volumes = container_.node.volumes;
    for (const std::string& name : slot_volumes_of(container_.config, container_.stored)) {
      if (!volumes.find(name) && !is_expected(name) &&
          !container_.node.volumes.driver_set().inventory_incomplete())
        container_.new_volumes.insert(name);
    }
    co_return Status();
  }

  // Without its file server, the task would write to the node's own disk.
  asio::awaitable<Status> check_share_is_mounted(model::Mount mount) {
    if (!is_expected_share(mount.source)) co_return Status();
    SKEP_CO_TRY_ASSIGN(const PathKind kind,
                       co_await container_.node.paths.kind_of(mount.source, PathQuestion::sharing));
    const bool would_be_made =
        kind == PathKind::missing && mount.bind && mount.bind->create_mountpoint;
    if (kind != PathKind::empty_folder && !would_be_made) co_return Status();
    co_return fail(ErrorKind::unavailable,
                   fmt::format("waiting for {}, which has been a share, but is an empty folder on "
                               "{}; mount the share, or put a file there to use that folder",
                               mount.source, container_.node.options.hostname));
  }

  // Gives `mount` the options of a share that only other nodes have. This one would make an empty local volume.
  asio::awaitable<Status> complete_share(model::Mount& mount) {
    const std::string& name = mount.source;
    if (!is_expected_share(name) || container_.node.volumes.find(name)) co_return Status();
    const Result<data::Elsewhere> found = co_await container_.node.options.find_volume(name);
    if (!found) {
      co_return fail(ErrorKind::unavailable,
                     "waiting for the options of volume " + name + ": " + found.error().message);
    }
    if (found->share) {
      if (!mount.volume) mount.volume.emplace();
      mount.volume->driver = found->share;
      mount.volume->labels[std::string(model::kSharedLabel)] = "true";
    } else if (!found->nodes.empty()) {
      co_return fail(ErrorKind::unavailable,
                     fmt::format("waiting for volume {}, which is a share on {}; create it on {} "
                                 "with the same options, or put those into the mount",
                                 name, found->nodes.front(), container_.node.options.hostname));
    }
    co_return Status();
  }

  bool is_expected_share(const std::string& name) const {
    return std::ranges::count(container_.config.expected_shares, name) > 0;
  }

  bool is_expected(const std::string& volume) const {
    return std::ranges::count(container_.config.expected_volumes, volume) > 0;
  }

  bool is_awaited(const std::string& volume) const {
    return container_.config.awaits_expected_volumes && is_expected(volume);
  }

  // Fails if this machine has rejoined the cluster as a new node, and no longer has a volume that
  // earlier tasks of this replica used here. An empty one that another container has created since then
  // doesn't count. The error counts as temporary, so the task waits for the volume instead of
  // failing, whatever its restart policy.
  Status check_not_lost(const model::Mount& mount) const {
    const std::string &name = mount.source, &node = container_.node.options.hostname;
    if (mount.type != model::MountType::volume || !is_awaited(name)) return {};
    const bool is_new = container_.node.volumes.is_new_on(name, container_.config.task_node);
    if (container_.node.volumes.find(name) && !is_new) return {};
    return fail(
        ErrorKind::unavailable,
        fmt::format("waiting for volume {0}, which {1} lacks since it joined again{2}; to start "
                    "from a backup: skep volume restore --stop{3} --node {1} {0} FILE; to "
                    "start empty: skep --node {1} volume create {0}",
                    name, node, is_new ? " (another container has created a new one)" : "",
                    is_new ? " --replace" : ""));
  }

  // Such a volume is named after its service, and two stacks may have a service of one name.
  bool is_anonymous_of_stack(const std::string& volume) const {
    const ContainerConfig& config = container_.config;
    return !config.stack.empty() && !config.anonymous_volume_prefix.empty() &&
           volume.starts_with(config.anonymous_volume_prefix + "-");
  }

  bool is_guarded(const std::string& volume) const {
    return std::ranges::count(container_.config.spec.guarded_volumes, volume) > 0;
  }

  void guard(model::Mount& mount) const {
    if (is_anonymous_of_stack(mount.source)) {
      mount.volume->labels[model::kStackLabel] = container_.config.stack;
    } else if (!is_guarded(mount.source)) {
      return;
    }
    mount.volume->labels[kGuardedLabel] = mount.source;
  }

  // Keeps a scoped user's stack and any other apart if both declare a volume of one name, whichever
  // starts first (TaskSpec::guarded_volumes). A volume's labels say for which stack this node has made
  // it. The managers expect a guarded volume only if they have recorded it as that stack's own.
  Status check_not_foreign(const model::Mount& mount) const {
    const std::string& name = mount.source;
    const Result<Volume> volume = container_.node.volumes.find(name);
    const std::string stack = mount.volume ? model::stack_name(mount.volume->labels) : "";
    if (!volume || stack.empty() || model::stack_name(volume->labels) == stack) return {};
    const bool is_anonymous = is_anonymous_of_stack(name);
    if ((is_guarded(name) || is_anonymous) && is_expected(name)) return {};
    if (!is_guarded(name) && model::label_value(volume->labels, kGuardedLabel) != name) return {};
    return fail(ErrorKind::conflict,
                "the volume " + name + " is taken; " +
                    (is_anonymous ? "give this service another name"
                                  : "choose another name, or declare it as external"));
  }

  VolumeUser user_of(const std::string& volume) const {
    const ContainerConfig& config = container_.config;
    const auto use = std::ranges::find(config.data, volume, &model::DataUse::name);
    return {{.is_task = !config.task_node.none(),
             .use = use == config.data.end() ? nullptr : &*use,
             .is_expected = is_expected(volume)},
            config.task_node,
            config.volume_driver,
            has_stopped_on(container_.node)};
  }

  // Warns if a volume that should already be on this node has been removed, so that the task gets a
  // new one. That is no error, because removing a volume is the usual way to reset a database.
  void warn_if_removed(const model::Mount& mount) {
    NodeVolumes& volumes = container_.node.volumes;
    if (mount.type != model::MountType::volume || !is_expected(mount.source) ||
        volumes.find(mount.source) || volumes.driver_set().inventory_incomplete())
      return;
    const std::string text =
        "volume " + mount.source + " is new: the former one was removed from this node";
    if (removal_warnings_.insert(text).second)
      base::log_warning("agent", container_.config.name + ": " + text);
  }

  asio::awaitable<Status> release_volumes() {
    NodeVolumes& volumes = container_.node.volumes;
    SKEP_CO_TRY(co_await volumes.release(container_.config.id));
    SKEP_CO_TRY(co_await discard_unwritten_volumes(container_));
    for (const std::string& name : container_.config.own_volumes) {
      const Status gone = co_await volumes.erase(name);
      if (gone || gone.error().kind == ErrorKind::not_found) continue;
      if (gone.error().kind != ErrorKind::conflict || !is_used_for_long(name)) co_return gone;
    }
    co_return Status();
  }

  // Called when a volume can't be removed because it is in use. Returns true if another container
  // or the driver uses it; as in Docker, the volume is then kept. Returns false if it is held only
  // by running or interrupted transfers, such as `docker cp` or a backup. Those soon release the
  // volume, so the removal is worth retrying.
  bool is_used_for_long(const std::string& name) const {
    const Result<Volume> volume = container_.node.volumes.find(name);
    return !volume || volume->holders.empty() ||
           std::ranges::any_of(volume->holders, [this](const std::string& id) {
             return id != container_.config.id && container_.node.owned.contains(id);
           });
  }

  // The spec's mounts, with binds of Docker's own paths, such as /var/run/docker.sock, redirected
  // to skep's equivalents. `inspect` still shows Docker's paths, because programs look for them.
  std::vector<model::Mount> wanted() const {
    return model::node_mounts(container_.config.spec, paths());
  }

  model::NodePaths paths() const { return node_paths(container_.config, container_.node.options); }

  asio::awaitable<Result<std::vector<model::Mount>>> own_folder_covers() {
    const auto covers = std::make_shared<std::vector<model::Mount>>();
    const std::vector<model::Mount> mounts = wanted();
    if (!container_.config.spec.confined || std::ranges::none_of(mounts, may_need_covers))
      co_return *covers;
    const AgentOptions& options = container_.node.options;
    const OwnPaths own{options.data_dir, options.run_dir, options.api_socket,
                       options.read_api_socket};
    std::function<Status()> find = [covers, mounts, own]() -> Status {
      SKEP_TRY_ASSIGN(*covers, covers_for(mounts, own));
      return {};
    };
    SKEP_CO_TRY(co_await container_.node.disk.run(std::move(find)));
    co_return *covers;
  }

  // Handles a container that binds the node's /run and also mounts docker.sock inside it. If the
  // node has no such file, the runtime would try to create the mount point in the node's real /run.
  // To avoid that, replaces the bind of /run with a separate bind for each of its entries.
  asio::awaitable<Status> make_room_for_socket(std::vector<model::Mount>* mounts) {
    split_warning_.clear();
    const model::Mount* folder = model::bind_around_socket(*mounts, paths());
    if (!folder) co_return Status();
    const auto names = std::make_shared<std::vector<std::string>>();
    std::function<Status()> list = [names, path = folder->source] {
      return list_run_folder(path, names.get());
    };
    SKEP_CO_TRY(co_await container_.node.disk.run(std::move(list)));
    if (std::ranges::count(*names, std::string("docker.sock")) > 0) co_return Status();
    split_warning_ = "the node has no docker.sock, so the entries of " + folder->source +
                     " are bound one by one: links and new entries aren't shared";
    const std::vector<model::Mount> parts = model::split_bind(*folder, *names);
    mounts->erase(mounts->begin() + (folder - mounts->data()));
    // Insert at the front, so that a user's mount at the same target comes later and wins.
    mounts->insert(mounts->begin(), parts.begin(), parts.end());
    co_return Status();
  }

  // The system empties these by itself, as at a boot.
  static bool is_temporary_path(const std::string& path) {
    return model::is_in_folder(path, "/tmp") || model::is_in_folder(path, "/var/tmp");
  }

  asio::awaitable<Status> check_binds() {
    std::set<PathKind> writable;
    const std::vector<model::Mount> all = wanted();
    for (const model::Mount& mount : all) {
      if (mount.type != model::MountType::bind) continue;
      SKEP_CO_TRY(co_await check_share_is_mounted(mount));
      Result<PathKind> there = co_await container_.node.paths.kind_of(mount.source);
      if (there && *there == PathKind::disconnected)
        there = fail(ErrorKind::unavailable, "its FUSE server has died: mount it again");
      if (!there) co_return fail(there.error().within("bind source path " + mount.source));
      if (*there == PathKind::missing && is_awaited(mount.source)) {
        co_return fail(ErrorKind::unavailable,
                       "waiting for " + mount.source + ", which " +
                           container_.node.options.hostname +
                           " lacks since it joined again; move a restored copy there, or create "
                           "the folder to start empty");
      }
      const bool will_be_made =
          *there == PathKind::missing && mount.bind && mount.bind->create_mountpoint;
      if (will_be_made && is_expected(mount.source) && !is_temporary_path(mount.source)) {
        co_return fail(ErrorKind::unavailable,
                       "waiting for " + mount.source + ", which has vanished from " +
                           container_.node.options.hostname +
                           "; mount its disk, or create the folder to start empty");
      }
      if (!mount.read_only) writable.insert(will_be_made ? PathKind::folder : *there);
      if (*there != PathKind::missing || will_be_made) continue;
      co_return fail(ErrorKind::invalid,
                     "invalid mount config for type \"bind\": bind source path does not exist: " +
                         mount.source + "; create it on the node, or use a volume");
    }
    container_.binds_files_only = !writable.empty() && !writable.contains(PathKind::folder);
    co_return Status();
  }

  bool unmounted_ = false;
  std::string split_warning_;
  std::set<std::string> removal_warnings_;
};

}  // namespace

std::unique_ptr<ContainerStep> mounts_step(StepContext& container) {
  return std::make_unique<MountsStep>(container);
}

}  // namespace skep::agent
