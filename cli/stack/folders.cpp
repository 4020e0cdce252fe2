// Checks a project's folders against the cluster, and writes their uploads into the deploy request.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/folders.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/commands/stored_images.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/project_files.hpp"
#include "cli/stack/project_folder.hpp"
#include "compose/folder_trees.hpp"
#include "core/model/stack.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr size_t kConflictsShownMax = 20;

using Folders = std::map<std::string, ProjectFolder>;  // by absolute path

std::string label_of(const Json& mount, const char* name) {
  return text_at(mount, std::string("/VolumeOptions/Labels/") + name);
}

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

std::string absolute(const compose::Project& project, const std::string& path) {
  return model::clean_path(path.starts_with('/') ? path : project.folder + "/" + path);
}

// Leaves the mounts of filled volumes as they are in `before`, if their files aren't on this
// computer. Otherwise the tasks would restart, and a file might turn into a folder. Adds their
// files to `kept`, under the value of the mount's label.
Status keep_filled_mounts(const Daemon& daemon, const compose::Project& project,
                          const Json& deployed, const Json& before, Json& spec,
                          std::map<std::string, MountedFiles>& kept, const Strings& keep) {
  for (const Json& old : array_at(before, kMountsPointer)) {
    const compose::Upload absent{"", "", text_at(old, "/Source"), ""};
    const MountedFiles files = files_of(before, old);
    if (absent.volume.empty() || files.image.empty() || array_at(spec, kMountsPointer).empty())
      continue;
    for (Json& mount : spec[Json::json_pointer(kMountsPointer)]) {
      const bool is_folder =
          value_at(mount, "/VolumeOptions/Labels").contains(model::kStackFolderLabel);
      if (!is_folder || text_at(mount, "/Source") != absent.volume ||
          !label_of(mount, model::kStackFilesLabel).empty())
        continue;
      // Another mount of the same volume may have had a part of it.
      if (!text_at(old, "/VolumeOptions/Subpath").empty() && old["Target"] != mount["Target"])
        continue;
      ProjectFolder folder(daemon, project, absent);
      SKEP_TRY(folder.find_sites(deployed));
      // A user who has removed the data too wants to start empty. An unwritten folder needs no volume.
      if (!folder.may_have_volume() &&
          !value_at(old, "/VolumeOptions/Labels").contains(model::kStackObservedLabel))
        continue;
      mount["VolumeOptions"] = value_at(old, "/VolumeOptions");
      kept[files.image] = files;
      const std::string path =
          absolute(project, compose::path_in_label(label_of(old, model::kStackFolderLabel)));
      const auto is_it = [&](const std::string& given) { return absolute(project, given) == path; };
      if (std::ranges::any_of(keep, is_it) || !is_empty_here(path, Placeholders::ignore)) continue;
      // A placeholder is what a checkout has of a folder with data, which git ignores.
      SKEP_TRY_ASSIGN(const bool has_data, folder.has_data(deployed));
      if (!has_data || is_empty_here(path, Placeholders::count))
        SKEP_TRY(refuse_emptied(project, path));
    }
  }
  return {};
}

// Passes each path of `--refill` or `--keep` to the folders that it concerns.
Status pass_choices(const compose::Project& project, ProjectFolder::Choice choice,
                    const Strings& paths, Folders& folders) {
  const bool refills = choice == ProjectFolder::Choice::refill;
  for (const std::string& given : paths) {
    const std::string path = absolute(project, given);
    const compose::Upload* inner = nullptr;
    for (const auto& [top, folder] : folders) {
      if (!folder.upload().volume.empty() && archiver::is_within(path, top))
        inner = &folder.upload();
    }
    if (!inner && !refills && is_empty_here(path, Placeholders::ignore))
      continue;  // see keep_filled_mounts()
    if (given.empty() || !inner || path.find('\n') != path.npos)
      return fail(ErrorKind::invalid,
                  std::string(refills ? "--refill" : "--keep") +
                      " takes a writable path with files, as the Compose file has it, or a path "
                      "inside one, not '" +
                      given + "'");
    // A missing file stands for an empty one, which must not replace data.
    SKEP_TRY_ASSIGN(const compose::Disk::Entry source, LocalDisk().inspect(inner->path));
    if (refills && (source.kind == compose::Disk::Entry::Kind::missing ||
                    inner->hollow.contains(inner->subpath)))
      return fail(ErrorKind::invalid, inner->shown +
                                          " doesn't exist here, so --refill would erase its data; "
                                          "put the file there, or an empty one to start afresh");
    for (auto& [top, folder] : folders) {
      if (!refills || top == inner->path) {
        folder.choose(choice, path);
      } else if (archiver::is_within(path, top)) {
        folder.choose(ProjectFolder::Choice::spare, path);
      } else if (archiver::is_within(top, path) && folder.upload().volume == inner->volume) {
        // A refill of `.` must not erase the database in ./db.
        folders.at(inner->path).choose(ProjectFolder::Choice::spare, top);
      }
    }
  }
  return {};
}

// Names the conflicts, and the ways out.
std::string conflicts_text(const std::map<std::string, EditConflict>& conflicts) {
  std::string text = "nothing was deployed, because both you and the program have changed:";
  size_t shown = 0;
  for (const auto& [path, one] : conflicts) {
    if (++shown > kConflictsShownMax) break;
    text += "\n  " + path + (one.is_database ? ", a database," : "") + " on " + one.hostname;
  }
  if (conflicts.size() > kConflictsShownMax)
    text += "\n  and " + std::to_string(conflicts.size() - kConflictsShownMax) + " more";
  const std::string path = conflicts.size() == 1 ? conflicts.begin()->first : "PATH";
  return text + "\nDeploy with `--keep " + path +
         "` to keep the program's version, or with `--refill " + path +
         "` to replace it with yours, which deletes for good " +
         (conflicts.size() == 1 && !conflicts.begin()->second.is_database
              ? "the program's version."
              : "all that the program has written there.");
}

// Examines inner paths first, because what the user keeps of those is left out of the outer ones.
Status examine_all(const Json& deployed, const UploadNames& names, Folders& folders,
                   Strings& warnings) {
  std::map<std::string, EditConflict> conflicts;
  for (auto next = folders.rbegin(); next != folders.rend(); ++next) {
    SKEP_TRY_ASSIGN(const auto own, next->second.examine(deployed, names, warnings));
    for (const EditConflict& one : own) conflicts.emplace(one.shown, one);
    for (auto outer = std::next(next); next->second.is_left_out() && outer != folders.rend();
         ++outer)
      outer->second.leave_out(next->first);
  }
  if (!conflicts.empty()) return fail(ErrorKind::conflict, conflicts_text(conflicts));
  return {};
}

// Whether `service`, which another stack has, is this project's under another name. Its folders are then
// meant to be copies, as those of a staging site are.
bool is_same_project(const compose::Project& project, const Json& service, const Json& mount) {
  const std::string label = label_of(mount, model::kStackFolderLabel);
  const std::string path = compose::path_in_label(label);
  if (path != label) return project.folder.ends_with("/" + label.substr(0, label.find('/')));
  const std::string name = text_at(service, "/Spec/Name");
  const size_t prefix = std::min(label_of(mount, model::kStackLabel).size() + 1, name.size());
  const compose::Node* own = project.tree["services"].find(name.substr(prefix));
  return own && std::ranges::any_of((*own)["volumes"], [&](const compose::Node& same) {
           return same["source"].text == model::clean_path(project.folder + "/" + path) &&
                  same["target"].text == text_at(mount, "/Target");
         });
}

// Refuses a new mount of a path that another project has as a volume. The two would not see each other's
// files. Only the client knows absolute paths, so the other project is taken to lie beside this one.
Status check_not_shared(const compose::Project& project, const compose::Node& mount,
                        const Json& all_services) {
  const std::string& path = mount["source"].text;
  for (const Json& service : all_services) {
    for (const Json& other : array_at(value_at(service, "/Spec"), kMountsPointer)) {
      const std::string label = label_of(other, model::kStackFolderLabel);
      const std::string stack = label_of(other, model::kStackLabel);
      if (label.empty() || stack == project.name) continue;
      const std::string home = project.folder + "/../" + stack;
      const std::string theirs = model::clean_path(home + "/" + compose::path_in_label(label));
      const bool is_outside = !archiver::is_within(path, project.folder) ||
                              !archiver::is_within(theirs, model::clean_path(home));
      // A folder that has the project in it is a repository, and no shared data.
      const bool is_shared =
          (archiver::is_within(path, theirs) || archiver::is_within(theirs, path)) &&
          !archiver::is_within(project.folder, path) &&
          !archiver::is_within(project.folder, theirs);
      if (!is_outside || !is_shared || is_same_project(project, service, other)) continue;
      return mount.at.refuse(
          "stack " + stack + " has the data of " + compose::in_project(project, theirs) +
          ", and this stack would get a separate copy; to share it, mount a named volume with "
          "`external: true` and `name: " +
          text_at(other, "/Source") + "` instead, or else use another path");
    }
  }
  return {};
}

std::vector<compose::DeployedMount> mounts_of(const Json& services) {
  std::vector<compose::DeployedMount> all;
  for (const Json& service : services) {
    const Json& spec = value_at(service, "/Spec");
    const std::string name = text_at(spec, "/Name");
    for (const Json& mount : array_at(spec, kMountsPointer)) {
      all.push_back({name, text_at(mount, "/Target"), text_at(mount, "/Source"),
                     text_at(mount, "/VolumeOptions/Subpath"),
                     label_of(mount, model::kStackFolderLabel), flag_at(mount, "/ReadOnly"),
                     !label_of(mount, model::kStackObservedLabel).empty()});
    }
    for (const std::string kind : {"Configs", "Secrets"}) {
      for (const Json& file : array_at(spec, "/TaskTemplate/ContainerSpec/" + kind))
        all.push_back({name, text_at(file, "/File/Name")});
    }
  }
  return all;
}

// Finds the volumes that the project's new mounts may have from earlier times.
Status find_former_volumes(const Daemon& daemon, compose::Project& project) {
  std::vector<const compose::Node*> added;
  for (const compose::Node& service : project.tree["services"]) {
    for (const compose::Node& mount : service["volumes"]) {
      const auto is_same = [&](const compose::DeployedMount& old) {
        return old.service == project.name + "_" + service.key &&
               old.target == mount["target"].text &&
               (old.volume.empty() ||
                old.volume == compose::name_for_path(project, mount["source"].text));
      };
      if (mount["source"].was_relative && std::ranges::none_of(project.deployed, is_same))
        added.push_back(&mount);
    }
  }
  if (added.empty()) return {};
  const std::vector<Result<Json>> answers =
      daemon.exchange_all(Method::get, {"/skep/v1/volume-records", "/services"});
  SKEP_TRY_ASSIGN(const Json records, answers[0]);
  for (const Json& record : records) project.volumes.insert(text_at(record, "/Name"));
  SKEP_TRY_ASSIGN(const Json all_services, answers[1]);
  for (const compose::Node* mount : added) {
    if (!project.volumes.contains(compose::name_for_path(project, (*mount)["source"].text)))
      SKEP_TRY(check_not_shared(project, *mount, all_services));
  }
  return {};
}

// Makes the requests with which send_folders() looks at the cluster. That reports their errors.
void rehearse_folders(const Daemon& daemon, const compose::Project& project,
                      const std::vector<compose::Upload>& uploads, const Json& deployed) {
  if (!uploads.empty()) std::ignore = UploadNames::of_stack(daemon, project.name);
  for (const compose::Upload& upload : uploads)
    ProjectFolder(daemon, project, upload).rehearse(deployed);
  for (const Json& service : deployed) {
    const Json& spec = value_at(service, "/Spec");
    for (const Json& mount : array_at(spec, kMountsPointer)) {
      const MountedFiles files = files_of(spec, mount);
      if (!files.image.empty())
        ProjectFolder(daemon, project, {"", "", text_at(mount, "/Source"), ""}).rehearse(deployed);
      if (!files.secret.empty()) std::ignore = daemon.get("/secrets/" + url_escape(files.secret));
    }
  }
}

// The image of the first deployed mount whose place `upload` takes in the request `body`; or "".
std::string former_image(const Json& deployed, const Json& body, const compose::Upload& upload) {
  for (const Json& spec : array_at(body, "/Services")) {
    for (const Json& mount : array_at(spec, kMountsPointer)) {
      if (label_of(mount, model::kStackFilesLabel) != upload.shown) continue;
      for (const Json& service : deployed) {
        if (text_at(service, "/Spec/Name") != text_at(spec, "/Name")) continue;
        for (const Json& old : array_at(value_at(service, "/Spec"), kMountsPointer)) {
          if (text_at(old, "/Target") == text_at(mount, "/Target"))
            return label_of(old, model::kStackFilesLabel);
        }
      }
    }
  }
  return "";
}

}  // namespace

Status find_deployed_folders(const Daemon& daemon, const Json& deployed,
                             compose::Project& project) {
  project.deployed = mounts_of(deployed);
  for (const compose::DeployedMount& mount : project.deployed) project.volumes.insert(mount.volume);
  SKEP_TRY(find_former_volumes(daemon, project));
  for (const compose::Upload& place : compose::hidden_by_copies(project, LocalDisk())) {
    SKEP_TRY_ASSIGN(const bool has_data, ProjectFolder(daemon, project, place).has_data(deployed));
    if (has_data) project.written.insert(place.path);
  }
  return {};
}

Result<Strings> send_folders(const Daemon& manager, const compose::Project& project,
                             const std::vector<compose::Upload>& uploads,
                             const FolderOptions& options, const Json& deployed, Json& body) {
  const Daemon daemon = manager.remembering();
  daemon.rehearse([&] { rehearse_folders(daemon, project, uploads, deployed); });
  Folders folders;
  for (const compose::Upload& upload : uploads)
    folders.try_emplace(upload.path, daemon, project, upload);
  SKEP_TRY(pass_choices(project, ProjectFolder::Choice::refill, options.refill, folders));
  SKEP_TRY(pass_choices(project, ProjectFolder::Choice::keep, options.keep, folders));
  std::map<std::string, MountedFiles> files;  // by the value that the mounts' label has so far
  Strings warnings;
  auto written = project.tree["services"].begin();  // in the same order as the specs
  for (Json& spec : body["Services"]) {
    for (const Json& service : deployed) {
      const Json& before = value_at(service, "/Spec");
      if (text_at(before, "/Name") != text_at(spec, "/Name")) continue;
      SKEP_TRY(check_missing_files(daemon, *written, before));
      SKEP_TRY(keep_filled_mounts(daemon, project, deployed, before, spec, files, options.keep));
    }
    ++written;
  }
  SKEP_TRY_ASSIGN(const UploadNames names,
                  folders.empty() ? UploadNames() : UploadNames::of_stack(daemon, project.name));
  SKEP_TRY(examine_all(deployed, names, folders, warnings));
  for (auto& [path, folder] : folders) {
    SKEP_TRY_ASSIGN(
        files[folder.upload().shown],
        folder.provide(options, names, former_image(deployed, body, folder.upload()), body));
  }
  for (Json& spec : body["Services"]) {
    // By index, because a new key in the spec moves its other values.
    for (size_t i = 0; i < array_at(spec, kMountsPointer).size(); ++i) {
      Json& mount = spec[Json::json_pointer(kMountsPointer)][i];
      if (const auto own = files.find(label_of(mount, model::kStackFilesLabel)); own != files.end())
        give_files(own->second, spec, mount);
    }
  }
  // This comes last, because it can't be undone.
  for (const auto& [path, folder] : folders) SKEP_TRY(folder.settle(options));
  return warnings;
}

void remove_unused_folders(const Daemon& daemon, const std::string& stack) {
  const auto remove_all = [&]() -> Status {
    SKEP_TRY_ASSIGN(const Json images, daemon.get(kStoredImagesPath));
    Strings paths;
    for (const Json& image : images) {
      const std::string name = text_at(image, "/Name");
      if (name.starts_with(folder_image_prefix(stack)) && !flag_at(image, "/Replaced"))
        paths.push_back(kStoredImagesPath + ("/" + url_escape(name)));
    }
    // The managers refuse to remove an image that is needed, and take this only from an admin.
    // They remove the old uploads of other users by themselves.
    for (const Result<Json>& removed : daemon.exchange_all(Method::del, paths)) {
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
