// Compares a project's folders with their volumes, uploads them, and refills volumes.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/folders.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/client/volume_data.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/folder_archive.hpp"
#include "cli/stack/image_files.hpp"
#include "cli/stack/project_files.hpp"
#include "core/model/stack.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr size_t kLayerPieceBytes = 256 << 10;
constexpr char kMountsPointer[] = "/TaskTemplate/ContainerSpec/Mounts";

// The start of the names of a stack's images. A stack's name need not be valid in an image's name.
std::string folder_image_prefix(const std::string& stack) {
  Sha256 hash;
  hash.add(stack);
  std::string word = model::lower_case(stack);
  std::erase_if(word, [](unsigned char c) { return !std::isalnum(c); });
  return "skep.invalid/" + word + (word.empty() ? "" : "_") + hash.finish().substr(0, 8) + ":";
}

std::string files_label_of(const Json& mount) {
  return text_at(mount, std::string("/VolumeOptions/Labels/") + model::kStackFilesLabel);
}

// One folder or file of a project, on its way to the cluster.
class ProjectFolder {
 public:
  ProjectFolder(const Daemon& daemon, const compose::Project& project,
                const compose::Upload& upload)
      : daemon_(daemon), project_(project), upload_(upload) {}

  // Reads the files, and finds their volumes. `deployed` has the stack's services. Changes nothing.
  Status examine(const Json& deployed) {
    SKEP_TRY_ASSIGN(version_, folder_version(upload_));
    name_ = folder_image_prefix(project_.name) + version_;
    return upload_.volume.empty() ? Status() : find_sites(deployed);
  }

  // Whether a node has the volume, or may have it. Requires: find_sites() has succeeded.
  bool may_have_volume() const { return !sites_.empty() || !all_answered_; }

  // The part of examine() that needs no files.
  Status find_sites(const Json& deployed) {
    SKEP_TRY_ASSIGN(const std::set<std::string> nodes, find_users(deployed));
    for (const std::string& node : nodes) {
      const Result<VolumeSite> site = volume_on(daemon_, node, upload_.volume);
      if (!site && site.error().kind != ErrorKind::not_found) all_answered_ = fail(site.error());
      if (!site || !site->exists() || site->kind == VolumeSite::Kind::spare) continue;
      sites_.push_back(*site);
      const Json labels = value_at(parse_json<Json>(site->settings), "/Labels");
      const bool awaits_files =
          labels.contains(model::kStackFilesLabel) && !labels.contains(model::kStackFilledLabel);
      differs_ |= !awaits_files &&
                  !text_at(labels, std::string("/") + model::kStackFilledLabel).starts_with(name_);
    }
    if (refills) SKEP_TRY(all_answered_);
    return {};
  }

  // Returns the image for the folder's mounts, and uploads it if need be. It is empty for a volume
  // that began without files.
  Result<std::string> provide_image(const FolderOptions& options) {
    if (!all_answered_)
      say("WARNING: can't compare " + upload_.shown +
              " with its volume: " + all_answered_.error().message,
          stderr);
    if (differs_ && !refills)
      say("WARNING: " + upload_.shown + " has changed, but the volume " + upload_.volume +
              " keeps its old files; copy single files with `docker cp`, or replace all its data "
              "with --refill " +
              upload_.shown,
          stderr);
    if ((differs_ || !all_answered_) && !refills && deployed_image_) return *deployed_image_;
    if (Result<std::string> known = stored_image(); !known || *known != name_) return known;
    say("upload " + upload_.shown + " as a stored image, which isn't encrypted");
    if (options.dry_run) return name_;
    if (const Status pushed = push(); !pushed)
      return fail(pushed.error().within("can't upload " + upload_.shown));
    if (Result<std::string> known = stored_image(); !known || *known != name_) return known;
    return fail(ErrorKind::not_found, "the upload of " + upload_.shown + " was removed meanwhile");
  }

  // Replaces the data of each volume, while the tasks that mount it are stopped.
  Status refill(const FolderOptions& options) {
    for (const VolumeSite& site : sites_) {
      say("refill volume " + site.name + " on " + site.hostname);
      if (options.dry_run) continue;
      SKEP_TRY_ASSIGN(const int file, rewound_archive());
      const VolumeLease::Wish wish{.volumes = {site.name},
                                   .node = site.node,
                                   .purpose = "a refill",
                                   .stops_users = true,
                                   .writes = true};
      SKEP_TRY_ASSIGN(const VolumeLease lease, VolumeLease::take(daemon_, wish));
      SKEP_TRY(lease.wait());
      SKEP_TRY(site.daemon.upload_file(
          site.path("restore?users=stop&replace=1&filled-from=" + url_escape(name_)), file));
      SKEP_TRY(lease.end());
    }
    return {};
  }

  bool refills = false;  // the user has asked for refill(); set it before any call

 private:
  // Returns the nodes on which the managers know that tasks have used the volume. Other nodes aren't
  // asked, because a hostile one could get the files by pretending to have the volume.
  Result<std::set<std::string>> find_users(const Json& deployed) {
    std::set<std::string> nodes;
    SKEP_TRY_ASSIGN(const Json records,
                    daemon_.get("/skep/v1/volume-nodes?volume=" + url_escape(upload_.volume)));
    for (const Json& record : records) nodes.insert(text_at(record, "/Node"));
    for (const Json& service : deployed) {
      for (const Json& mount : array_at(value_at(service, "/Spec"), kMountsPointer)) {
        if (text_at(mount, "/Source") != upload_.volume) continue;
        deployed_image_ = files_label_of(mount);
        // There is no record for a global service, or for a task that couldn't start.
        SKEP_TRY_ASSIGN(const std::string filter,
                        filters_value({"service=" + text_at(service, "/ID")}));
        SKEP_TRY_ASSIGN(const Json tasks, daemon_.get("/tasks?filters=" + filter));
        for (const Json& task : tasks) nodes.insert(text_at(task, "/NodeID"));
      }
    }
    nodes.erase("");
    return nodes;
  }

  // The image's name, followed by its digest if a manager has it.
  Result<std::string> stored_image() const {
    SKEP_TRY_ASSIGN(const Json images, daemon_.get(kStoredImagesPath));
    for (const Json& image : images) {
      if (text_at(image, "/Name") == name_ && !flag_at(image, "/Replaced") &&
          integer_at(image, "/Copies") > 0)
        return name_ + "@" + text_at(image, "/Digest");
    }
    return name_;
  }

  // Packs the files at the first call. Returns the archive's descriptor, positioned at its start.
  Result<int> rewound_archive() {
    if (!archive_.file) {
      SKEP_TRY_ASSIGN(const compose::Disk::Entry top, LocalDisk().inspect(project_.folder));
      SKEP_TRY_ASSIGN(archive_, pack_folder(upload_, top.uid));
    }
    if (archive_.version != version_)
      return fail(ErrorKind::busy,
                  upload_.shown + " is changing; stop the program that writes there");
    if (::lseek(archive_.file.get(), 0, SEEK_SET) != 0) return fail_errno("can't read an archive");
    return archive_.file.get();
  }

  Status push() {
    SKEP_TRY_ASSIGN(const int file, rewound_archive());
    const auto next = [file] {
      return or_error(ErrorKind::internal, os::read_up_to(file, kLayerPieceBytes, "an archive"));
    };
    ImageFiles blobs;
    SKEP_TRY_ASSIGN(const std::string layer, blobs.add_blob(next));
    Json config = Json::parse(R"({"os": "linux", "config": {}, "rootfs": {"type": "layers"}})");
    config["rootfs"]["diff_ids"].push_back(archive_.diff_id);
    std::vector<PlatformImage> platforms;
    for (const char* architecture : {"amd64", "arm64"}) {  // all that skep runs on
      config["architecture"] = architecture;
      SKEP_TRY_ASSIGN(const std::string digest, blobs.add_document(config));
      SKEP_TRY_ASSIGN(platforms.emplace_back(), blobs.add_image(digest, {layer}));
    }
    return blobs.push(daemon_, name_, platforms);
  }

  const Daemon& daemon_;
  const compose::Project& project_;
  const compose::Upload& upload_;
  std::string version_, name_;  // of the files here, and of their image
  FolderArchive archive_;
  std::optional<std::string> deployed_image_;  // absent if no service mounts the volume yet
  std::vector<VolumeSite> sites_;              // where the volume exists
  Status all_answered_;                        // the error of a node that may have it too
  bool differs_ = false;                       // one of sites_ was filled with other files
};

// Replaces each path in the mounts' labels with its image.
void name_folder_images(const std::map<std::string, std::string>& images, Json& services) {
  for (Json& spec : services) {
    if (array_at(spec, kMountsPointer).empty()) continue;
    for (Json& mount : spec[Json::json_pointer(kMountsPointer)]) {
      const auto image = images.find(files_label_of(mount));
      if (image == images.end()) continue;
      Json& labels = mount["VolumeOptions"]["Labels"];
      labels[model::kStackFilesLabel] = image->second;
      if (image->second.empty()) labels.erase(std::string(model::kStackFilesLabel));
    }
  }
}

// Whether the deployed `spec` has a read-only copy of a project's files at `target`.
Result<bool> has_copy_at(const Daemon& daemon, const Json& spec, const std::string& target) {
  for (const Json& mount : array_at(spec, kMountsPointer)) {
    if (text_at(mount, "/Target") == target)
      return flag_at(mount, "/ReadOnly") && text_at(mount, "/Source").empty();
  }
  for (const Json& secret : array_at(spec, "/TaskTemplate/ContainerSpec/Secrets")) {
    if (text_at(secret, "/File/Name") == target) return true;
  }
  for (const Json& use : array_at(spec, "/TaskTemplate/ContainerSpec/Configs")) {
    if (text_at(use, "/File/Name") != target) continue;
    SKEP_TRY_ASSIGN(const Json config, daemon.get("/configs/" + text_at(use, "/ConfigID")));
    return text_at(config, "/Spec/Templating/Name").empty();  // an empty file is a template
  }
  return false;
}

// Refuses to replace the files of the deployed spec `before` with nothing. That would happen in
// another checkout, which lacks the settings and keys that git ignores.
Status check_missing_files(const Daemon& daemon, const compose::Node& service, const Json& before) {
  for (const compose::Node& mount : service["volumes"]) {
    const compose::Node& source = mount["source"];
    if (!source.was_relative || ::access(source.text.c_str(), F_OK) == 0) continue;
    SKEP_TRY_ASSIGN(const bool has_copy, has_copy_at(daemon, before, mount["target"].text));
    if (has_copy)
      return mount.at.refuse(source.text + " doesn't exist, so " + service.key +
                             " would lose its copy; create it, or remove this mount");
  }
  return {};
}

// Leaves the mounts of filled volumes as they are in `before`, if their files aren't on this
// computer. Otherwise the tasks would restart, and a file might turn into a folder.
Status keep_filled_mounts(const Daemon& daemon, const compose::Project& project,
                          const Json& deployed, const Json& before, Json& spec) {
  for (const Json& old : array_at(before, kMountsPointer)) {
    const compose::Upload absent{"", "", text_at(old, "/Source"), ""};
    if (absent.volume.empty() || files_label_of(old).empty() ||
        array_at(spec, kMountsPointer).empty())
      continue;
    for (Json& mount : spec[Json::json_pointer(kMountsPointer)]) {
      const bool is_folder =
          value_at(mount, "/VolumeOptions/Labels").contains(model::kStackFolderLabel);
      if (!is_folder || text_at(mount, "/Source") != absent.volume ||
          !files_label_of(mount).empty())
        continue;
      ProjectFolder folder(daemon, project, absent);
      SKEP_TRY(folder.find_sites(deployed));
      // A user who has removed the volume too wants to start empty.
      if (folder.may_have_volume()) mount["VolumeOptions"] = value_at(old, "/VolumeOptions");
    }
  }
  return {};
}

}  // namespace

Status send_folders(const Daemon& daemon, const compose::Project& project,
                    const std::vector<compose::Upload>& uploads, const FolderOptions& options,
                    Json& services) {
  std::map<std::string, ProjectFolder> folders;  // by Upload::shown
  for (const compose::Upload& upload : uploads)
    folders.try_emplace(upload.shown, daemon, project, upload);
  for (const std::string& given : options.refill) {
    const std::string path =
        model::clean_path(given.starts_with('/') ? given : project.folder + "/" + given);
    const auto upload = std::ranges::find(uploads, path, &compose::Upload::path);
    if (given.empty() || upload == uploads.end() || upload->volume.empty())
      return fail(ErrorKind::invalid,
                  "--refill takes a writable path with files, as the Compose file has it, not '" +
                      given + "'");
    // A missing file stands for an empty one, which must not replace data.
    SKEP_TRY_ASSIGN(const compose::Disk::Entry source, LocalDisk().inspect(path));
    if (source.kind == compose::Disk::Entry::Kind::missing)
      return fail(ErrorKind::invalid, upload->shown +
                                          " doesn't exist here, so --refill would erase its data; "
                                          "put the file there, or an empty one to start afresh");
    folders.at(upload->shown).refills = true;
  }
  SKEP_TRY_ASSIGN(const std::string filter,
                  filters_value({std::string("label=") + model::kStackLabel + "=" + project.name}));
  SKEP_TRY_ASSIGN(const Json deployed, daemon.get("/services?filters=" + filter));
  auto written = project.tree["services"].begin();  // in the same order as the specs
  for (Json& spec : services) {
    for (const Json& service : deployed) {
      const Json& before = value_at(service, "/Spec");
      if (text_at(before, "/Name") != text_at(spec, "/Name")) continue;
      SKEP_TRY(check_missing_files(daemon, *written, before));
      SKEP_TRY(keep_filled_mounts(daemon, project, deployed, before, spec));
    }
    ++written;
  }
  for (auto& [shown, folder] : folders) SKEP_TRY(folder.examine(deployed));
  std::map<std::string, std::string> images;
  for (auto& [shown, folder] : folders) {
    SKEP_TRY_ASSIGN(images[shown], folder.provide_image(options));
  }
  name_folder_images(images, services);
  for (auto& [shown, folder] : folders) {  // last, because it can't be undone
    if (folder.refills) SKEP_TRY(folder.refill(options));
  }
  return {};
}

void remove_unused_folders(const Daemon& daemon, const std::string& stack) {
  const auto remove_all = [&]() -> Status {
    SKEP_TRY_ASSIGN(const Json images, daemon.get(kStoredImagesPath));
    for (const Json& image : images) {
      const std::string name = text_at(image, "/Name");
      if (!name.starts_with(folder_image_prefix(stack)) || flag_at(image, "/Replaced")) continue;
      // The managers refuse to remove an image that is needed, and take this only from an admin.
      const Result<Json> removed = daemon.del(kStoredImagesPath + ("/" + url_escape(name)));
      if (removed || removed.error().kind == ErrorKind::conflict) continue;
      if (removed.error().kind == ErrorKind::not_found) continue;  // another deploy was faster
      return removed.error().kind == ErrorKind::denied ? Status() : fail(removed.error());
    }
    return {};
  };
  if (const Status done = remove_all(); !done)
    say("WARNING: can't remove the stack's old uploads: " + done.error().message, stderr);
}

}  // namespace skep::cli
