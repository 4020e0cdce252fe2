// The two container setup steps for a volume that stands in for a folder of a Compose project.
//
// The first fills the volume from a stored image, whose only layer is an archive as `volume restore`
// takes it. The files appear all at once, and a label then marks the volume as filled. Until then,
// every container that mounts the volume takes the work up again, so none sees half of the files.
// A volume that has data is never filled.
//
// The second gives the files to the container's user. It follows the container's creation, because
// only the runtime can turn a user's name into a number.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/agent/volumes/archive_process.hpp"

namespace skep::agent {
namespace {

// Names the staging folder. It is always the same, so each attempt cleans up after the last one.
constexpr char kFillId[] = "of-the-files-of-a-stack-folder";

// The volume that mounts_step has prepared for a mount of the spec, or null.
drivers::ContainerMount* prepared_volume(StepContext& container, const model::Mount& mount) {
  if (!mount.volume) return nullptr;
  const auto found = std::ranges::find(container.mounts, model::clean_path(mount.target),
                                       &drivers::ContainerMount::target);
  return found == container.mounts.end() || found->volume.empty() ? nullptr : &*found;
}

// Runs an action of skep-archive that takes no input, and returns its message of the kind `reply`.
asio::awaitable<Result<archiver::Head>> ask_archiver(NodeContext& node, const char* action,
                                                     std::string path, std::string id,
                                                     archiver::Kind reply) {
  ArchiveProcess process(node.loop);
  SKEP_CO_TRY(process.start({node.options.archive_program, action, path, id}));
  const Result<archiver::Head> head = co_await process.wait_for(reply, ArchiveProcess::kStepMax);
  co_await process.end();
  co_return head;
}

asio::awaitable<bool> pass_to_archiver(ArchiveProcess& process, std::string piece, Status& taken) {
  taken = co_await process.stage_piece(std::move(piece));
  co_return taken.has_value();
}

class FillStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    for (const model::Mount& mount : container_.config.spec.container.mounts) {
      drivers::ContainerMount* prepared = prepared_volume(container_, mount);
      const std::string image = model::files_image_of(mount);
      if (!prepared || image.empty()) continue;
      prepared->populate = false;
      const Status filled = co_await fill(prepared->volume, prepared->source, image);
      if (!filled) co_return fail(filled.error().within("copying the files of " + mount.target));
    }
    co_return Status();
  }

 private:
  asio::awaitable<Status> fill(std::string name, std::string path, std::string image) {
    NodeContext& node = container_.node;
    const async::NameLocks::Guard lock = co_await node.filling.hold(name);
    SKEP_CO_TRY_ASSIGN(const Volume volume, node.volumes.find(name));
    if (volume.labels.contains(model::kStackFilledLabel)) co_return Status();
    const ImageNeed need{image, std::nullopt, image};
    SKEP_CO_TRY_ASSIGN(const TaskImage pulled,
                       co_await while_wanted(container_, node.task_images.ensure(need)));
    SKEP_CO_TRY_ASSIGN(const archiver::Head room,
                       co_await ask_archiver(node, "tidy", path, kFillId, archiver::Kind::room));
    if (room.has_data) {  // from a backup, or from an attempt that ended just before the label
      image = model::label_value(volume.labels, model::kStackFilesLabel);
    } else {
      ArchiveProcess process(node.loop);
      SKEP_CO_TRY(process.start({node.options.archive_program, "unpack", path, kFillId}));
      Status done = co_await while_wanted(container_, stage_layer(process, pulled.id));
      if (done) done = co_await process.commit();
      co_await process.end();
      SKEP_CO_TRY(done);
    }
    co_return co_await node.volumes.set_label(name, model::kStackFilledLabel, image);
  }

  asio::awaitable<Status> stage_layer(ArchiveProcess& process, std::string image_id) {
    drivers::ContentDriver& content = container_.node.images.content();
    SKEP_CO_TRY_ASSIGN(const drivers::ImageManifest parts, co_await content.manifest(image_id));
    if (parts.blobs.size() != 2)  // its configuration and one layer
      co_return fail(ErrorKind::invalid, "their image wasn't made by `skep stack deploy`");
    Status taken;
    const drivers::Sink sink = [&](std::string piece) {
      return pass_to_archiver(process, std::move(piece), taken);
    };
    const Status sent = co_await content.read(parts.blobs.back().digest, 0, sink);
    SKEP_CO_TRY(taken);
    SKEP_CO_TRY(sent);
    co_return co_await process.stage_piece("");
  }
};

// The UID:GID as which the program works, in a container that starts as `user`. Many images, such
// as those of linuxserver.io, start as root, and then become the user in PUID and PGID.
std::string working_user(const std::string& user, const model::ContainerSpec& spec) {
  if (!user.empty() && !user.starts_with("0:")) return user;
  std::optional<uint32_t> uid, gid;
  for (const std::string_view variable : spec.env) {
    if (variable.starts_with("PUID=")) uid = model::parse_number<uint32_t>(variable.substr(5));
    if (variable.starts_with("PGID=")) gid = model::parse_number<uint32_t>(variable.substr(5));
  }
  return std::to_string(uid.value_or(0)) + ":" + std::to_string(gid.value_or(0));
}

class OwnerStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    NodeContext& node = container_.node;
    for (const model::Mount& mount : container_.config.spec.container.mounts) {
      const drivers::ContainerMount* prepared = prepared_volume(container_, mount);
      if (!prepared) continue;
      // A container that only reads a shared volume must not take it from the one that writes.
      const bool writes =
          !mount.read_only && mount.volume->labels.contains(model::kStackFolderLabel);
      const bool is_own_copy = mount.source.empty() && !model::files_image_of(mount).empty();
      if (!writes && !is_own_copy) continue;
      SKEP_CO_TRY_ASSIGN(const drivers::ContainerState state,
                         co_await node.runtime.inspect(container_.config.id));
      const std::string user = working_user(state.user, container_.config.spec.container);
      if (user.starts_with("0:")) break;
      const async::NameLocks::Guard lock = co_await node.filling.hold(prepared->volume);
      const Result<archiver::Head> done =
          co_await ask_archiver(node, "chown", prepared->source, user, archiver::Kind::done);
      if (!done) co_return fail(done.error().within("setting the owner of " + mount.target));
    }
    co_return Status();
  }
};

}  // namespace

std::unique_ptr<ContainerStep> fill_step(StepContext& container) {
  return std::make_unique<FillStep>(container);
}

std::unique_ptr<ContainerStep> owner_step(StepContext& container) {
  return std::make_unique<OwnerStep>(container);
}

}  // namespace skep::agent
