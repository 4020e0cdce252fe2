// Compares a project's folder with its volumes, uploads it, and settles its conflicts.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/project_folder.hpp"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "cli/commands/image_files.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/project_files.hpp"
#include "compose/folder_trees.hpp"
#include "core/base/base64.hpp"
#include "core/base/printable.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::cli {
namespace {

// On the secret with an upload's keys: a line for each, with its stamp_of() and its path. Version
// 1.0 has only the paths, as far as they fit.
constexpr char kKeyNamesLabel[] = "com.docker.compose.files";
constexpr size_t kKeyNamesBytesMax = 2048;
constexpr size_t kStampDigits = 8;

}  // namespace

MountedFiles files_of(const Json& spec, const Json& mount) {
  MountedFiles files{
      text_at(mount, std::string("/VolumeOptions/Labels/") + model::kStackFilesLabel)};
  for (const Json& secret : array_at(spec, "/TaskTemplate/ContainerSpec/Secrets")) {
    if (text_at(secret, "/File/Name") == model::upload_secret_target(text_at(mount, "/Target")))
      files.secret = text_at(secret, "/SecretName");
  }
  return files;
}

bool is_empty_here(const std::string& path, Placeholders placeholders) {
  std::error_code missing;
  const bool is_empty = std::filesystem::is_empty(path, missing);
  if (missing || is_empty || placeholders == Placeholders::count) return is_empty && !missing;
  std::filesystem::directory_iterator entry(path, missing);
  while (!missing && entry != std::filesystem::directory_iterator() &&
         compose::is_placeholder(entry->path()))
    entry.increment(missing);
  return !missing && entry == std::filesystem::directory_iterator();
}

Status refuse_emptied(const compose::Project& project, const std::string& path) {
  const std::string shown = compose::in_project(project, path);
  std::error_code vanished;
  return fail(ErrorKind::conflict,
              "nothing was deployed, because " + shown +
                  " is empty here, but not in the cluster; " + "`--keep " + shown +
                  "` keeps what is there, and " +
                  (std::filesystem::is_directory(path, vanished)
                       ? "a file such as " + shown + "/.empty deletes the deployed ones"
                       : "`--refill " + shown + "` empties it"));
}

std::string ProjectFolder::in_volume(const std::string& path) const {
  return part() + path.substr(upload_.path.size());
}

std::string ProjectFolder::shown(const std::string& in_volume) const {
  return model::printable(upload_.shown +
                          in_volume.substr(std::min(part().size(), in_volume.size())));
}

void ProjectFolder::choose(Choice choice, const std::string& path) {
  const bool is_inside = archiver::is_within(path, upload_.path);
  if (upload_.volume.empty() || (!is_inside && !archiver::is_within(upload_.path, path))) return;
  Strings& paths = choice == Choice::refill ? order_.take
                   : choice == Choice::keep ? order_.keep
                                            : order_.skip;
  paths.push_back(is_inside ? in_volume(path) : part());
}

void ProjectFolder::leave_out(const std::string& path) {
  if (!upload_.volume.empty() && archiver::is_within(path, upload_.path))
    upload_.hollow[in_volume(path).erase(0, 2)] = false;
}

Status ProjectFolder::read(const Json& deployed, const UploadNames& names) {
  SKEP_TRY_ASSIGN(contents_, read_folder(upload_, own_uid_));
  name_ = names.name(contents_.version);
  is_edited_ = true;
  for (const Json& service : deployed) {
    const Json& spec = value_at(service, "/Spec");
    for (const Json& mount : array_at(spec, kMountsPointer)) {
      const std::string image = files_of(spec, mount).image;
      if (text_at(mount, "/Source") != upload_.volume || !names.matches(image, contents_.version) ||
          (deployed_ && image != deployed_->image))
        continue;
      name_ = image.substr(0, image.find('@'));
      is_edited_ = false;
    }
  }
  // Another checkout lacks what git ignores. That is no edit.
  const bool is_absent =
      !contents_.has_files || (may_have_volume() && ::access(upload_.path.c_str(), F_OK) != 0);
  const bool needs_folders = deployed_ && deployed_->image.empty() &&
                             upload_.hollow.size() > upload_.hollow.count(upload_.subpath);
  keeps_deployed_ = deployed_ && is_absent && order_.take.empty() && !needs_folders &&
                    !(is_left_out_ && lacks_upload_);
  if (lacks_upload_ && !is_edited_) name_ = names.unique_name(contents_.version);
  return {};
}

Result<std::vector<EditConflict>> ProjectFolder::examine(const Json& deployed,
                                                         const UploadNames& names,
                                                         Strings& warnings) {
  if (!upload_.volume.empty()) SKEP_TRY(find_sites(deployed));
  if (!order_.take.empty()) SKEP_TRY(all_answered_);
  SKEP_TRY_ASSIGN(const compose::Disk::Entry top, LocalDisk().inspect(project_.folder));
  own_uid_ = top.uid;
  const bool may_leave_out = !upload_.is_file && !is_left_out_ && may_have_volume() &&
                             order_.take.empty() && archiver::is_within_any(part(), order_.keep);
  const auto without_files = [&] {
    is_left_out_ = true;
    leave_out(upload_.path);
    return read(deployed, names).map([] { return std::vector<EditConflict>(); });
  };
  if (const Status done = read(deployed, names); !done) {
    if (may_leave_out) return without_files();
    const bool has_way_out = !upload_.is_file && !sites_.empty();
    return fail(done.error().kind,
                done.error().message + (has_way_out ? "; `--keep " + upload_.shown +
                                                          "` deploys without this folder's files"
                                                    : ""));
  }
  if (is_edited_ && deployed_ && !deployed_->image.empty() && order_.take.empty() &&
      !archiver::is_within_any(part(), order_.keep) &&
      is_empty_here(upload_.path, Placeholders::count))
    SKEP_TRY(refuse_emptied(project_, upload_.path));
  if (keeps_deployed_) return std::vector<EditConflict>();
  if (deployed_ && !is_refilled()) SKEP_TRY(compare_keys(names, warnings));
  // settle() lacks those keys, so new tasks must bring them.
  if (keeps_keys_ && !order_.take.empty()) name_ = names.unique_name(contents_.version);
  order_.id = model::upload_id(name_, contents_.keys.empty() ? "" : os::sha256_hex(contents_.keys));
  order_.part = part();
  if ((is_edited_ || has_edited_keys_) && !homes_answered_)
    return fail(homes_answered_.error().within("can't compare " + upload_.shown +
                                               " with its data, so nothing was deployed"));
  // Only the managers know for sure whether a secret has changed.
  const bool may_differ =
      is_edited_ || lacks_upload_ || has_edited_keys_ || !contents_.keys.empty();
  if (is_refilled() || (!may_differ && order_.take.empty())) return std::vector<EditConflict>();
  SKEP_TRY_ASSIGN(std::vector<EditConflict> conflicts, ask_sites());
  // This spares a database the upload and the restart.
  const auto is_whole = [&](const EditConflict& one) {
    return one.is_database && one.shown == shown(part());
  };
  if (may_leave_out && std::ranges::any_of(conflicts, is_whole)) {
    to_settle_.clear();
    return without_files();
  }
  std::erase_if(conflicts, [&](const EditConflict& one) {
    const auto covers = [&](const std::string& path) {
      return archiver::is_within(one.shown, shown(path));
    };
    return std::ranges::any_of(order_.take, covers) || std::ranges::any_of(order_.keep, covers);
  });
  return conflicts;
}

Result<Json> ProjectFolder::ask(const VolumeSite& site, const archiver::EditOrder& order) const {
  Result<Json> paths = site.daemon.upload(site.path("conflicts?upload=" + url_escape(order.text())),
                                          archiver::list_text(contents_.files));
  if (paths) return paths;
  if (paths.error().kind == ErrorKind::not_found) return Json::array();  // it was just removed
  return fail(paths.error().within("can't compare " + upload_.shown + " with its data on " +
                                   site.hostname));
}

Result<bool> ProjectFolder::has_data(const Json& deployed) {
  SKEP_TRY(find_sites(deployed));
  if (!homes_answered_) return true;
  for (const VolumeSite& site : sites_) {
    SKEP_TRY_ASSIGN(const Json paths, ask(site, {.id = "", .part = part()}));
    if (!paths.empty()) return true;
  }
  return false;
}

Result<std::vector<EditConflict>> ProjectFolder::ask_sites() {
  std::vector<EditConflict> conflicts;
  for (const VolumeSite& site : sites_) {
    SKEP_TRY_ASSIGN(const Json paths, ask(site, order_));
    for (const Json& one : paths) {
      std::string path = text_at(one, "");
      const bool is_database = path.ends_with('/');
      if (is_database) path.pop_back();
      conflicts.push_back({shown(path), site.hostname, is_database});
      to_settle_.insert(site.node);
    }
  }
  return conflicts;
}

void ProjectFolder::rehearse(const Json& deployed) {
  std::ignore = stored_image();  // the real call reports the errors
  if (!upload_.volume.empty()) std::ignore = find_sites(deployed);
}

Status ProjectFolder::find_sites(const Json& deployed) {
  SKEP_TRY_ASSIGN(const std::set<std::string> nodes, find_users(deployed));
  for (const std::string& node : nodes) {
    const Result<VolumeSite> site = volume_on(daemon_, node, upload_.volume);
    if (!site && site.error().kind != ErrorKind::not_found) {
      all_answered_ = fail(site.error());
      if (homes_.contains(node)) homes_answered_ = all_answered_;
    }
    if (site && site->exists() && site->kind != VolumeSite::Kind::spare) sites_.push_back(*site);
  }
  return {};
}

// Returns the nodes on which the managers know that tasks have used the volume. Other nodes aren't
// asked, because a hostile one could get the files by pretending to have the volume.
Result<std::set<std::string>> ProjectFolder::find_users(const Json& deployed) {
  std::set<std::string> nodes, former;
  // All is asked before an error counts, so that a rehearsal needs only one round trip.
  Status answered;
  const auto fetch = [&](const std::string& path) {
    Result<Json> answer = daemon_.get(path);
    if (!answer && answered) answered = fail(answer.error());
    return std::move(answer).value_or(Json());
  };
  for (const Json& record : fetch("/skep/v1/volume-nodes?volume=" + url_escape(upload_.volume)))
    nodes.insert(text_at(record, "/Node"));
  homes_ = nodes;
  for (const Json& service : deployed) {
    const Json& spec = value_at(service, "/Spec");
    for (const Json& mount : array_at(spec, kMountsPointer)) {
      if (text_at(mount, "/Source") != upload_.volume) continue;
      // A single file's volume began without a subpath if the file was missing.
      const std::string subpath = text_at(mount, "/VolumeOptions/Subpath");
      const bool is_own = subpath == upload_.subpath || (upload_.is_file && !upload_.is_part);
      if (is_own) deployed_ = files_of(spec, mount);
      // A global service goes on without one of its nodes, which gets the edit when it returns.
      if (value_at(spec, "/Mode").contains("Global")) homes_.clear();
      // There is no record for a global service, an unwritten folder, or a task that couldn't start.
      SKEP_TRY_ASSIGN(const std::string filter,
                      filters_value({"service=" + text_at(service, "/ID")}));
      for (const Json& task : fetch("/tasks?filters=" + filter))
        (text_at(task, "/DesiredState") == "shutdown" ? former : nodes)
            .insert(text_at(task, "/NodeID"));
      if (!is_own) continue;
      // Only the folded form has the conditions, and it leaves out nodes.
      for (const Json& task : fetch("/tasks?fold=1&filters=" + filter)) {
        lacks_upload_ |= text_at(task, "/DesiredState") == "running" &&
                         text_at(task, "/Status/State") == "running" &&
                         !flag_at(task, "/NodeDown") &&
                         condition_text(task, model::ConditionKind::edit_refused);
      }
    }
  }
  nodes.erase("");
  if (answered && !nodes.empty()) return nodes;
  // Nothing else is left of a global service that was removed.
  for (const Json& row : fetch("/skep/v1/volume-records?name=" + url_escape(upload_.volume))) {
    if (text_at(row, "/State") == "confirmed") former.insert(text_at(row, "/Node"));
  }
  SKEP_TRY(answered);
  former.erase("");
  return former;
}

// Tells whether a key has changed, and nothing else about it. Every role can read a secret's labels.
std::string ProjectFolder::stamp_of(const std::string& key, const UploadNames& names) const {
  return names.salt("key " + std::to_string(contents_.files.at(key).hash)).substr(0, kStampDigits);
}

// Keeps the deployed keys and .env files if one of them is missing on this computer. They are one secret,
// which no client can read, so none of the others can change then.
Status ProjectFolder::compare_keys(const UploadNames& names, Strings& warnings) {
  has_edited_keys_ = !contents_.keys.empty();
  if (deployed_->secret.empty()) return {};
  SKEP_TRY_ASSIGN(const Json secret, daemon_.get("/secrets/" + url_escape(deployed_->secret)));
  Strings missing;
  std::set<std::string> edited(contents_.key_names.begin(), contents_.key_names.end());
  for (const std::string& line :
       model::split(text_at(secret, std::string("/Spec/Labels/") + kKeyNamesLabel), '\n')) {
    const std::string stamp = line.substr(0, line.find('.')), key = line.substr(stamp.size());
    if (!archiver::is_within(key, part())) continue;
    const bool exists = ::access((upload_.path + key.substr(part().size())).c_str(), F_OK) == 0;
    if (!exists && !archiver::is_within_any(key, order_.take)) {
      missing.push_back(key);
    } else if (!exists || contents_.files.contains(key)) {  // otherwise it is left out
      const bool is_still_key = edited.erase(key) > 0;
      if (!is_still_key || (!stamp.empty() && stamp != stamp_of(key, names))) edited.insert(key);
    }
  }
  has_edited_keys_ = !edited.empty();
  if (missing.empty()) return {};
  const std::string fact = shown(missing.front()) + " doesn't exist here, so ";
  const std::string way_out = "`--refill " + shown(missing.front()) + "` deletes it";
  if (has_edited_keys_)
    return fail(ErrorKind::conflict, "nothing was deployed: " + fact + shown(*edited.begin()) +
                                         " can't change, because a folder's keys and .env files "
                                         "travel together; put it back, or " +
                                         way_out);
  warnings.push_back(fact + "the deployed keys and .env files of " + upload_.shown + " stay; " +
                     way_out);
  keeps_keys_ = true;
  std::ranges::copy(missing, std::back_inserter(order_.skip));
  return {};
}

Result<MountedFiles> ProjectFolder::provide(const FolderOptions& options, const UploadNames& names,
                                            const std::string& former, Json& body) {
  if (keeps_deployed_) return *deployed_;
  MountedFiles files{.secret = keeps_keys_ ? deployed_->secret : ""};
  // Otherwise it is an upload of version 1.0, whose services a new label would restart.
  const bool has_upload_key = name_.starts_with(names.name(contents_.version));
  if (!contents_.keys.empty() && !keeps_keys_) {
    std::string lines;
    for (const std::string& name : contents_.key_names) {
      if (has_upload_key) lines += stamp_of(name, names);
      if (has_upload_key || lines.size() + name.size() < kKeyNamesBytesMax) lines += name + "\n";
    }
    files.secret = project_.name.substr(0, 40) + "_keys-" +
                   os::sha256_hex(project_.name + upload_.shown).substr(0, 8);
    body["Secrets"].push_back({{"Name", files.secret},
                               {"Labels", {{kKeyNamesLabel, lines}}},
                               {"Data", model::to_base64(contents_.keys)}});
  }
  if (has_upload_key) names.add_key(body);
  SKEP_TRY_ASSIGN(files.image, stored_image());
  if (files.image != name_) return files;
  if (!options.quiet) say("upload " + upload_.shown + " as a stored image, which isn't encrypted");
  if (options.dry_run) return files;
  if (const Status pushed = push(names.salt(contents_.version), former); !pushed)
    return fail(pushed.error().within("can't upload " + upload_.shown));
  SKEP_TRY_ASSIGN(files.image, stored_image());
  if (files.image != name_) return files;
  return fail(ErrorKind::not_found, "the upload of " + upload_.shown + " was removed meanwhile");
}

Status ProjectFolder::settle(const FolderOptions& options) const {
  Strings taken;
  for (const std::string& path : order_.take) taken.push_back(shown(path));
  const std::string paths = model::join(taken, ", ");
  // A whole volume is replaced at once. All else is an edit with choices.
  const bool is_whole = is_refilled() && upload_.subpath.empty() && order_.skip.empty();
  for (const VolumeSite& site : sites_) {
    if (taken.empty() && !to_settle_.contains(site.node)) continue;
    if (!options.quiet) {
      say((is_whole        ? "refill volume " + site.name
           : taken.empty() ? "keep the program's files in " + upload_.shown
                           : "refill " + paths) +
          " on " + site.hostname);
    }
    if (options.dry_run) continue;
    const std::string loss = "This deletes what the program has written to " + paths + " on " +
                             site.hostname + ", and no rollback brings it back.";
    if (!taken.empty() && is_terminal(STDIN_FILENO) && !confirmed(loss.c_str()))
      return fail(ErrorKind::cancelled, paths + " wasn't refilled, and nothing was deployed");
    SKEP_TRY_ASSIGN(const FolderArchive archive, packed(WithKeys::yes, ""));
    const VolumeLease::Wish wish{.volumes = {site.name},
                                 .node = site.node,
                                 .purpose = "a refill",
                                 .stops_users = true,
                                 .writes = true};
    SKEP_TRY_ASSIGN(const VolumeLease lease, VolumeLease::take(daemon_.forgetting(), wish));
    SKEP_TRY(lease.wait());
    const std::string order = is_whole ? order_.id : order_.text();
    SKEP_TRY(site.daemon.upload_file(site.path("refill?upload=" + url_escape(order)),
                                     archive.file.get()));
    SKEP_TRY(lease.end());
  }
  return {};
}

Result<Json> ProjectFolder::stored_images() const {
  return daemon_.get(kStoredImagesPath + ("?stack=" + url_escape(project_.name)));
}

// The image's name, followed by its digest if a manager has it.
Result<std::string> ProjectFolder::stored_image() const {
  SKEP_TRY_ASSIGN(const Json images, stored_images());
  for (const Json& image : images) {
    if (text_at(image, "/Name") == name_ && !flag_at(image, "/Replaced") &&
        integer_at(image, "/Copies") > 0)
      return name_ + "@" + text_at(image, "/Digest");
  }
  return name_;
}

// Packs the files. The archive's descriptor is positioned at its start.
Result<FolderArchive> ProjectFolder::packed(WithKeys keys, const std::string& salt) const {
  SKEP_TRY_ASSIGN(FolderArchive archive, pack_folder(upload_, own_uid_, keys, salt));
  if (archive.version != contents_.version)
    return fail(ErrorKind::busy,
                upload_.shown + " is changing; stop the program that writes there");
  if (::lseek(archive.file.get(), 0, SEEK_SET) != 0) return fail_errno("can't read an archive");
  return Result<FolderArchive>(std::move(archive));
}

Status ProjectFolder::push(const std::string& salt, const std::string& former) const {
  SKEP_TRY_ASSIGN(FolderArchive archive, packed(WithKeys::no, salt));
  SKEP_TRY_ASSIGN(const Json images, stored_images());
  const Daemon daemon = daemon_.forgetting();
  const int file = archive.file.get();
  SKEP_TRY_ASSIGN(const std::vector<Piece> pieces, pieces_of(file, archive.ends));
  ImageFiles blobs;
  SKEP_TRY_ASSIGN(const std::string layer, blobs.keep(std::move(archive.file)));
  for (const Json& image : images) {
    // After any failure, the whole layer is sent.
    if (pieces.size() > 1 && former == text_at(image, "/Name") + "@" + text_at(image, "/Digest") &&
        EarlierImage::read(daemon, project_.name, image)
            .send_difference(daemon, layer, file, pieces))
      blobs.skip(layer);
  }
  Json config = Json::parse(R"({"os": "linux", "config": {}, "rootfs": {"type": "layers"}})");
  config["rootfs"]["diff_ids"].push_back(archive.diff_id);
  config["config"]["Labels"]["skep.never-run"] = "true";  // so no node unpacks it
  add_pieces(pieces, config);
  std::vector<PlatformImage> platforms;
  for (const char* architecture : {"amd64", "arm64"}) {  // all that skep runs on
    config["architecture"] = architecture;
    SKEP_TRY_ASSIGN(const std::string digest, blobs.add_document(config));
    SKEP_TRY_ASSIGN(platforms.emplace_back(), blobs.add_image(digest, {layer}));
  }
  SKEP_TRY(blobs.push(daemon, project_.name, name_, platforms));
  return {};
}

}  // namespace skep::cli
