// Compares a project's folders with their volumes, uploads them, and refills volumes.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/folders.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/client/volume_data.hpp"
#include "cli/commands/image_files.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/folder_archive.hpp"
#include "cli/stack/project_files.hpp"
#include "core/base/base64.hpp"
#include "core/model/stack.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr size_t kLayerPieceBytes = 256 << 10;
// On the secret with an upload's keys: their paths, one in each line, as far as they fit.
constexpr char kKeyNamesLabel[] = "com.docker.compose.files";
constexpr size_t kKeyNamesBytesMax = 2048;
constexpr char kMountsPointer[] = "/TaskTemplate/ContainerSpec/Mounts";

std::string sha256_of(const std::string& text) {
  Sha256 hash;
  hash.add(text);
  return hash.finish();
}

// The start of the names of a stack's images. A stack's name need not be valid in an image's name.
std::string folder_image_prefix(const std::string& stack) {
  std::string word = model::lower_case(stack);
  std::erase_if(word, [](unsigned char c) { return !std::isalnum(c); });
  return "skep.invalid/" + word + (word.empty() ? "" : "_") + sha256_of(stack).substr(0, 8) + ":";
}

std::string files_label_of(const Json& mount) {
  return text_at(mount, std::string("/VolumeOptions/Labels/") + model::kStackFilesLabel);
}

// The name of the secret with the keys of the upload for `mount`, a mount of `spec`; "" without one.
std::string keys_secret_of(const Json& spec, const Json& mount) {
  for (const Json& secret : array_at(spec, "/TaskTemplate/ContainerSpec/Secrets")) {
    if (text_at(secret, "/File/Name") == model::upload_secret_target(text_at(mount, "/Target")))
      return text_at(secret, "/SecretName");
  }
  return "";
}

// The files that a mount gets.
struct MountedFiles {
  std::string image{};   // empty for a volume that began without files
  std::string secret{};  // empty if none of them is a key
};

void give_files(const MountedFiles& files, Json& spec, Json& mount) {
  Json& labels = mount["VolumeOptions"]["Labels"];
  labels[model::kStackFilesLabel] = files.image;
  if (files.image.empty()) {
    labels.erase(std::string(model::kStackFilesLabel));
    labels.erase(std::string(model::kStackObservedLabel));
  }
  if (files.secret.empty()) return;
  const Json file = {{"Name", model::upload_secret_target(text_at(mount, "/Target"))},
                     {"UID", "0"},
                     {"GID", "0"},
                     {"Mode", 0400}};
  spec["TaskTemplate"]["ContainerSpec"]["Secrets"].push_back(
      {{"SecretName", files.secret}, {"File", file}});
}

// One folder or file of a project, on its way to the cluster.
class ProjectFolder {
 public:
  ProjectFolder(const Daemon& daemon, const compose::Project& project,
                const compose::Upload& upload)
      : daemon_(daemon), project_(project), upload_(upload) {}

  // Reads the files, and finds their volumes. `deployed` has the stack's services. Changes nothing.
  Status examine(const Json& deployed, Strings& warnings) {
    if (!upload_.volume.empty()) SKEP_TRY(find_sites(deployed));
    SKEP_TRY_ASSIGN(const compose::Disk::Entry top, LocalDisk().inspect(project_.folder));
    own_uid_ = top.uid;
    const Result<FolderContents> contents = read_folder(upload_, own_uid_);
    if (contents) contents_ = *contents;
    name_ = folder_image_prefix(project_.name) + contents_.version;
    if (!deployed_ || refills) return contents.map([](const auto&) {});
    const bool differs = !contents || !deployed_->image.starts_with(name_);
    // Another checkout lacks what git ignores. That is no edit.
    keeps_deployed_ = (differs && may_have_volume() && ::access(upload_.path.c_str(), F_OK) != 0) ||
                      (contents && !contents->has_files);
    if (contents && !keeps_deployed_) {
      SKEP_TRY_ASSIGN(const std::string missing, missing_key());
      keeps_keys_ = !missing.empty();
      if (keeps_keys_)
        warnings.push_back(missing +
                           " doesn't exist here, so the deployed keys and .env files of " +
                           upload_.shown + " stay; to remove it, put an empty file in its place");
    }
    if (!differs || keeps_deployed_) return {};
    const std::string why = why_taken();
    keeps_deployed_ = !why.empty();
    if (!keeps_deployed_) return contents.map([](const auto&) {});
    warnings.push_back(refused_edit_warning(upload_.shown + ": " + why));
    return {};
  }

  // Whether a node has the volume, or may have it. Requires: find_sites() has succeeded.
  bool may_have_volume() const { return !sites_.empty() || !all_answered_; }

  // The part of examine() that needs no files.
  Status find_sites(const Json& deployed) {
    SKEP_TRY_ASSIGN(const std::set<std::string> nodes, find_users(deployed));
    for (const std::string& node : nodes) {
      const Result<VolumeSite> site = volume_on(daemon_, node, upload_.volume);
      if (!site && site.error().kind != ErrorKind::not_found) all_answered_ = fail(site.error());
      if (site && site->exists() && site->kind != VolumeSite::Kind::spare) sites_.push_back(*site);
    }
    if (refills) SKEP_TRY(all_answered_);
    return {};
  }

  // Returns the files for the folder's mounts. Uploads their image if need be, and adds their secret to
  // the deploy request `body`.
  Result<MountedFiles> provide(const FolderOptions& options, Json& body) {
    if (keeps_deployed_) return *deployed_;
    MountedFiles files{.secret = keeps_keys_ ? deployed_->secret : ""};
    if (!contents_.keys.empty() && !keeps_keys_) {
      std::string names;
      for (const std::string& name : contents_.key_names) {
        if (names.size() + name.size() < kKeyNamesBytesMax) names += name + "\n";
      }
      files.secret = project_.name.substr(0, 40) + "_keys-" +
                     sha256_of(project_.name + upload_.shown).substr(0, 8);
      body["Secrets"].push_back({{"Name", files.secret},
                                 {"Labels", {{kKeyNamesLabel, names}}},
                                 {"Data", model::to_base64(contents_.keys)}});
    }
    SKEP_TRY_ASSIGN(files.image, stored_image());
    if (files.image != name_) return files;
    if (!options.quiet)
      say("upload " + upload_.shown + " as a stored image, which isn't encrypted");
    if (options.dry_run) return files;
    if (const Status pushed = push(); !pushed)
      return fail(pushed.error().within("can't upload " + upload_.shown));
    SKEP_TRY_ASSIGN(files.image, stored_image());
    if (files.image != name_) return files;
    return fail(ErrorKind::not_found, "the upload of " + upload_.shown + " was removed meanwhile");
  }

  // Replaces the data of each volume, while the tasks that mount it are stopped.
  Status refill(const FolderOptions& options) {
    for (const VolumeSite& site : sites_) {
      if (!options.quiet) say("refill volume " + site.name + " on " + site.hostname);
      if (options.dry_run) continue;
      const std::string loss = "This deletes all data in " + upload_.shown + " on " +
                               site.hostname + ", and no rollback brings it back.";
      if (is_terminal(STDIN_FILENO) && !confirmed(loss.c_str()))
        return fail(ErrorKind::cancelled,
                    upload_.shown + " wasn't refilled, and nothing was deployed");
      SKEP_TRY_ASSIGN(const FolderArchive archive, packed(WithKeys::yes));
      const std::string id =
          model::upload_id(name_, contents_.keys.empty() ? "" : sha256_of(contents_.keys));
      const VolumeLease::Wish wish{.volumes = {site.name},
                                   .node = site.node,
                                   .purpose = "a refill",
                                   .stops_users = true,
                                   .writes = true};
      SKEP_TRY_ASSIGN(const VolumeLease lease, VolumeLease::take(daemon_, wish));
      SKEP_TRY(lease.wait());
      SKEP_TRY(site.daemon.upload_file(site.path("refill?upload=" + url_escape(id)),
                                       archive.file.get()));
      SKEP_TRY(lease.end());
    }
    return {};
  }

  bool refills = false;  // the user has asked for refill(); set it before any call

 private:
  // Returns the nodes on which the managers know that tasks have used the volume. Other nodes aren't
  // asked, because a hostile one could get the files by pretending to have the volume.
  Result<std::set<std::string>> find_users(const Json& deployed) {
    std::set<std::string> nodes, former;
    SKEP_TRY_ASSIGN(const Json records,
                    daemon_.get("/skep/v1/volume-nodes?volume=" + url_escape(upload_.volume)));
    for (const Json& record : records) nodes.insert(text_at(record, "/Node"));
    for (const Json& service : deployed) {
      for (const Json& mount : array_at(value_at(service, "/Spec"), kMountsPointer)) {
        if (text_at(mount, "/Source") != upload_.volume) continue;
        deployed_ = {files_label_of(mount), keys_secret_of(value_at(service, "/Spec"), mount)};
        // There is no record for a global service, an unwritten folder, or a task that couldn't start.
        SKEP_TRY_ASSIGN(const std::string filter,
                        filters_value({"service=" + text_at(service, "/ID")}));
        SKEP_TRY_ASSIGN(const Json tasks, daemon_.get("/tasks?filters=" + filter));
        for (const Json& task : tasks)
          (text_at(task, "/DesiredState") == "shutdown" ? former : nodes)
              .insert(text_at(task, "/NodeID"));
      }
    }
    nodes.erase("");
    former.erase("");
    return nodes.empty() ? former : nodes;
  }

  // Returns the path of a deployed key or .env file that is missing on this computer, or "".
  Result<std::string> missing_key() const {
    if (deployed_->secret.empty() || !upload_.subpath.empty()) return "";
    SKEP_TRY_ASSIGN(const Json secret, daemon_.get("/secrets/" + url_escape(deployed_->secret)));
    for (const std::string& name :
         model::split(text_at(secret, std::string("/Spec/Labels/") + kKeyNamesLabel), '\n')) {
      if (!name.empty() && ::access((upload_.path + "/" + name).c_str(), F_OK) != 0)
        return upload_.shown + model::clean_path("/" + name);
    }
    return "";
  }

  // Why the files have become the program's on all nodes that have the volume. Empty if one of those
  // would take an edit, or doesn't answer: it then decides when it gets the task.
  std::string why_taken() const {
    std::string why;
    for (const VolumeSite& site : sites_) {
      why = text_at(site.daemon.get(site.path("folder")).value_or(Json()), "/TakenBecause");
      if (why.empty()) break;
    }
    return why;
  }

  // The image's name, followed by its digest if a manager has it.
  Result<std::string> stored_image() const {
    SKEP_TRY_ASSIGN(const Json images,
                    daemon_.get(kStoredImagesPath + ("?stack=" + url_escape(project_.name))));
    for (const Json& image : images) {
      if (text_at(image, "/Name") == name_ && !flag_at(image, "/Replaced") &&
          integer_at(image, "/Copies") > 0)
        return name_ + "@" + text_at(image, "/Digest");
    }
    return name_;
  }

  // Packs the files. The archive's descriptor is positioned at its start.
  Result<FolderArchive> packed(WithKeys keys) const {
    SKEP_TRY_ASSIGN(FolderArchive archive, pack_folder(upload_, own_uid_, keys));
    if (archive.version != contents_.version)
      return fail(ErrorKind::busy,
                  upload_.shown + " is changing; stop the program that writes there");
    if (::lseek(archive.file.get(), 0, SEEK_SET) != 0) return fail_errno("can't read an archive");
    return Result<FolderArchive>(std::move(archive));
  }

  Status push() {
    SKEP_TRY_ASSIGN(const FolderArchive archive, packed(WithKeys::no));
    const auto next = [file = archive.file.get()] {
      return or_error(ErrorKind::internal, os::read_up_to(file, kLayerPieceBytes, "an archive"));
    };
    ImageFiles blobs;
    SKEP_TRY_ASSIGN(const std::string layer, blobs.add_blob(next));
    Json config = Json::parse(R"({"os": "linux", "config": {}, "rootfs": {"type": "layers"}})");
    config["rootfs"]["diff_ids"].push_back(archive.diff_id);
    std::vector<PlatformImage> platforms;
    for (const char* architecture : {"amd64", "arm64"}) {  // all that skep runs on
      config["architecture"] = architecture;
      SKEP_TRY_ASSIGN(const std::string digest, blobs.add_document(config));
      SKEP_TRY_ASSIGN(platforms.emplace_back(), blobs.add_image(digest, {layer}));
    }
    SKEP_TRY(blobs.push(daemon_, project_.name, name_, platforms));
    return {};
  }

  const Daemon& daemon_;
  const compose::Project& project_;
  const compose::Upload& upload_;
  uint32_t own_uid_ = 0;
  FolderContents contents_;
  std::string name_;                      // of their image
  std::optional<MountedFiles> deployed_;  // absent if no service mounts the volume yet
  bool keeps_deployed_ = false, keeps_keys_ = false;
  std::vector<VolumeSite> sites_;  // where the volume exists
  Status all_answered_;            // the error of a node that may have it too
};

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
// computer. Otherwise the tasks would restart, and a file might turn into a folder. Adds their
// files to `kept`, under the value of the mount's label.
Status keep_filled_mounts(const Daemon& daemon, const compose::Project& project,
                          const Json& deployed, const Json& before, Json& spec,
                          std::map<std::string, MountedFiles>& kept) {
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
      // A user who has removed the data too wants to start empty. An unwritten folder needs no volume.
      if (!folder.may_have_volume() &&
          !value_at(old, "/VolumeOptions/Labels").contains(model::kStackObservedLabel))
        continue;
      mount["VolumeOptions"] = value_at(old, "/VolumeOptions");
      kept[files_label_of(old)] = {files_label_of(old), keys_secret_of(before, old)};
    }
  }
  return {};
}

}  // namespace

std::string refused_edit_warning(const std::string& what) {
  const std::string path = what.substr(0, what.find(": "));
  return "the edit hasn't arrived in " + what +
         ". If the data there matters, copy single files with `skep cp`, or empty your own folder. "
         "If not, `--refill " +
         path + "` deletes it all for good, and puts your files in its place";
}

Result<Strings> send_folders(const Daemon& daemon, const compose::Project& project,
                             const std::vector<compose::Upload>& uploads,
                             const FolderOptions& options, const Json& deployed, Json& body) {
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
  std::map<std::string, MountedFiles> files;  // by the value that the mounts' label has so far
  auto written = project.tree["services"].begin();  // in the same order as the specs
  for (Json& spec : body["Services"]) {
    for (const Json& service : deployed) {
      const Json& before = value_at(service, "/Spec");
      if (text_at(before, "/Name") != text_at(spec, "/Name")) continue;
      SKEP_TRY(check_missing_files(daemon, *written, before));
      SKEP_TRY(keep_filled_mounts(daemon, project, deployed, before, spec, files));
    }
    ++written;
  }
  Strings warnings;
  for (auto& [shown, folder] : folders) SKEP_TRY(folder.examine(deployed, warnings));
  for (auto& [shown, folder] : folders) {
    SKEP_TRY_ASSIGN(files[shown], folder.provide(options, body));
  }
  for (Json& spec : body["Services"]) {
    // By index, because a new key in the spec moves its other values.
    for (size_t i = 0; i < array_at(spec, kMountsPointer).size(); ++i) {
      Json& mount = spec[Json::json_pointer(kMountsPointer)][i];
      if (const auto own = files.find(files_label_of(mount)); own != files.end())
        give_files(own->second, spec, mount);
    }
  }
  for (auto& [shown, folder] : folders) {  // last, because it can't be undone
    if (folder.refills) SKEP_TRY(folder.refill(options));
  }
  return warnings;
}

void remove_unused_folders(const Daemon& daemon, const std::string& stack) {
  const auto remove_all = [&]() -> Status {
    SKEP_TRY_ASSIGN(const Json images, daemon.get(kStoredImagesPath));
    for (const Json& image : images) {
      const std::string name = text_at(image, "/Name");
      if (!name.starts_with(folder_image_prefix(stack)) || flag_at(image, "/Replaced")) continue;
      // The managers refuse to remove an image that is needed, and take this only from an admin.
      // They remove the old uploads of other users by themselves.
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
