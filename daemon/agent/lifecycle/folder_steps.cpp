// The two container setup steps for a volume that stands in for a folder of a Compose project.
//
// The first brings the volume up to date with the upload that the mount names: a stored image, whose
// only layer is an archive as `volume restore` takes it, and perhaps a secret with more files. The
// container starts only once they are all there. A file that the program has changed too stays as it is
// (lib/archive/edits.hpp). The task then reports that, but starts: this may be the rollback that saves a site.
//
// The second gives the files to the container's user. It follows the container's creation, because
// only the runtime can turn a user's name into a number.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/agent/volumes/archive_process.hpp"
#include "lib/archive/upload_list.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {
namespace {

// The volume that mounts_step has prepared for a mount of the spec, or null.
drivers::ContainerMount* prepared_volume(StepContext& container, const model::Mount& mount) {
  if (!mount.volume) return nullptr;
  const auto found = std::ranges::find(container.mounts, model::clean_path(mount.target),
                                       &drivers::ContainerMount::target);
  return found == container.mounts.end() || found->volume.empty() ? nullptr : &*found;
}

// The path in its volume of what the mount has.
std::string part_of(const model::Mount& mount) {
  const std::string path = model::clean_path("/" + mount.volume->subpath);
  return path == "/" ? "." : "." + path;
}

// Runs `ask` with the path of the plain volume `name`, while no upload is applied to it.
asio::awaitable<Result<ArchiverReply>> ask_about_folder(
    NodeContext& node, std::string name,
    std::function<asio::awaitable<Result<ArchiverReply>>(std::string path)> ask) {
  const async::NameLocks::Guard lock = co_await node.filling.hold(name);
  SKEP_CO_TRY_ASSIGN(const Volume volume, node.volumes.find(name));
  if (!model::is_plain_volume({volume.driver, volume.options}) || volume.path.empty())
    co_return fail(ErrorKind::invalid, "volume " + name + " isn't a plain folder");
  const Result<ArchiverReply> reply = co_await ask(volume.path);
  if (reply) co_return reply;
  // After a boot, the folder may be on a file system that its driver has yet to mount.
  SKEP_CO_TRY(co_await node.volumes.driver_of(name));
  co_return co_await ask(volume.path);
}

asio::awaitable<Result<ArchiverReply>> send_list(NodeContext& node, std::vector<std::string> words,
                                                 std::string_view list) {
  ArchiveProcess process(node.loop);
  Status done = process.start(std::move(words));
  const archiver::Head data;
  for (bool is_end = false; done && !is_end;) {
    const std::string piece(list.substr(0, archiver::kPayloadBytesMax));
    list.remove_prefix(piece.size());
    is_end = piece.empty();
    done = co_await process.send(data, piece);
  }
  Result<archiver::Head> head = done.map([] { return archiver::Head(); });
  if (done) head = co_await process.wait_for(archiver::Kind::room, ArchiveProcess::kStepMax);
  co_await process.end();
  SKEP_CO_TRY(head);
  co_return ArchiverReply{*head, process.payload()};
}

asio::awaitable<bool> pass_to_archiver(ArchiveProcess& process, std::string piece, Status& taken) {
  taken = co_await process.stage_piece(std::move(piece));
  co_return taken.has_value();
}

class FillStep final : public ContainerStep {
 public:
  using ContainerStep::ContainerStep;

  asio::awaitable<Status> prepare() override {
    container_.refused_edits.clear();
    conflicts_.clear();
    for (const model::Mount& mount : container_.config.spec.container.mounts) {
      drivers::ContainerMount* prepared = prepared_volume(container_, mount);
      if (!prepared || model::files_image_of(mount).empty()) continue;
      prepared->populate = false;
      const Result<std::string> refusal = co_await fill(mount, prepared->volume, prepared->source);
      if (!refusal) co_return fail(refusal.error().within("copying the files of " + mount.target));
      if (refusal->empty()) continue;
      const std::string folder = model::label_value(mount.volume->labels, model::kStackFolderLabel);
      model::append_item(container_.refused_edits, "; ", folder + ": " + *refusal);
    }
    co_return Status();
  }

  std::string warning() const override { return conflicts_; }

 private:
  // The second archive of the mount's upload; empty if it has none.
  Result<std::string> keys_of(const model::Mount& mount) const {
    const std::string target = model::clean_path(model::upload_secret_target(mount.target));
    SKEP_TRY_ASSIGN(const std::vector<SecretFile> files, container_.owner.secret_files());
    const auto found = std::ranges::find(files, target, &SecretFile::target);
    return found == files.end() ? "" : *found->data;
  }

  // Returns why the volume keeps other files than those of the upload; empty if it has the upload.
  asio::awaitable<Result<std::string>> fill(model::Mount mount, std::string name,
                                            std::string path) {
    NodeContext& node = container_.node;
    const std::string image = model::files_image_of(mount);
    SKEP_CO_TRY_ASSIGN(const std::string keys, keys_of(mount));
    const std::string id = model::upload_id(image, keys.empty() ? "" : os::sha256_hex(keys));
    const async::NameLocks::Guard lock = co_await node.filling.hold(name);
    const std::string order = archiver::EditOrder{id, part_of(mount)}.text();
    std::vector<std::string> words = {node.options.archive_program, "upload", path, order};
    SKEP_CO_TRY_ASSIGN(const ArchiverReply present,
                       co_await ask_archiver(words, archiver::Kind::room));
    if (present.payload == id) co_return "";
    // Otherwise an old spec could undo a refill, a restore, or another service's edit.
    if (container_.config.keeps_folders && present.head.has_data) co_return "";
    if (container_.config.keeps_folders && !present.payload.empty())
      co_return "it has the files of another deploy";
    const ImageNeed need{image, std::nullopt, image};
    SKEP_CO_TRY_ASSIGN(const TaskImage pulled,
                       co_await while_wanted(container_, node.task_images.ensure(need)));
    ArchiveProcess process(node.loop);
    words[1] = "edit";
    SKEP_CO_TRY(process.start(words));
    Status done = co_await while_wanted(container_, stage_layer(process, pulled.id));
    if (done) done = co_await process.commit(keys);
    co_await process.end();
    if (!done && done.error().kind != ErrorKind::conflict) co_return fail(done.error());
    if (done) co_return "";
    model::append_item(conflicts_, "; ",
                       "an edit hasn't arrived in " + mount.target + ": " + done.error().message);
    co_return done.error().message;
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

  std::string conflicts_;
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
      const std::vector<std::string> words = {node.options.archive_program, "chown",
                                              prepared->source, user + part_of(mount)};
      const Result<ArchiverReply> done = co_await ask_archiver(words, archiver::Kind::done);
      if (!done) co_return fail(done.error().within("setting the owner of " + mount.target));
    }
    co_return Status();
  }
};

}  // namespace

asio::awaitable<Result<FolderLook>> look_at_folder(NodeContext& node, std::string name,
                                                   std::string stamp) {
  const auto ask = [&](std::string path) {
    return ask_archiver({node.options.archive_program, "look", path, stamp}, archiver::Kind::room);
  };
  SKEP_CO_TRY_ASSIGN(const ArchiverReply look, co_await ask_about_folder(node, name, ask));
  co_return FolderLook{look.head.has_data, std::to_string(look.head.bytes)};
}

asio::awaitable<Result<std::string>> find_conflicts(NodeContext& node, std::string name,
                                                    std::string order, std::string list) {
  const auto ask = [&](std::string path) {
    return send_list(node, {node.options.archive_program, "compare", path, order}, list);
  };
  SKEP_CO_TRY_ASSIGN(const ArchiverReply found, co_await ask_about_folder(node, name, ask));
  co_return found.payload;
}

std::unique_ptr<ContainerStep> fill_step(StepContext& container) {
  return std::make_unique<FillStep>(container);
}

std::unique_ptr<ContainerStep> owner_step(StepContext& container) {
  return std::make_unique<OwnerStep>(container);
}

}  // namespace skep::agent
