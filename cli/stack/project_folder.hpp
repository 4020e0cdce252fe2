// One folder or file of a project, on its way to the cluster.
//
// An edit gives the mount another image, and so the service new tasks, whose nodes apply it
// (lib/archive/edits.hpp). The client first asks those nodes for conflicts, so that the deploy can fail
// before it has changed anything.
//
// The user's choice in a conflict is no part of a spec, or a rollback could repeat it and overwrite data.
// The client carries it out itself, while the volume's tasks are stopped.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/volume_data.hpp"
#include "cli/stack/folder_archive.hpp"
#include "cli/stack/folders.hpp"
#include "cli/stack/upload_names.hpp"

namespace skep::cli {

inline constexpr char kMountsPointer[] = "/TaskTemplate/ContainerSpec/Mounts";

// The files that a mount gets.
struct MountedFiles {
  std::string image{};   // empty for a volume that began without files
  std::string secret{};  // empty if none of them is a key
};
// The files of `mount`, which is a mount of `spec`.
MountedFiles files_of(const Json& spec, const Json& mount);

enum class Placeholders : uint8_t { count, ignore };  // such as .gitkeep
// Whether `path` exists on this computer, and is empty.
bool is_empty_here(const std::string& path, Placeholders placeholders);
// For a path that was deployed with files, and is empty now. That may or may not be an edit, because many scripts
// prepare a checkout with `mkdir` and `touch`. Always fails, with conflict.
Status refuse_emptied(const compose::Project& project, const std::string& path);

// A file or a database that both the user and the program have changed.
struct EditConflict {
  std::string shown;  // relative to the project
  std::string hostname;
  bool is_database = false;
};

class ProjectFolder {
 public:
  // `daemon` may be from Daemon::remembering().
  ProjectFolder(const Daemon& daemon, const compose::Project& project, compose::Upload upload)
      : daemon_(daemon), project_(project), upload_(std::move(upload)) {}

  const compose::Upload& upload() const { return upload_; }
  // Records a choice for an absolute `path`, unless that has nothing to do with this folder. Call it before
  // examine().
  enum class Choice : uint8_t { refill, keep, spare };  // spare: settle() leaves it alone
  void choose(Choice choice, const std::string& path);
  // Takes the folder at `path` for empty, which is never an edit.
  void leave_out(const std::string& path);

  // Reads the files, finds their volumes, and asks those for conflicts that no choice settles. `deployed`
  // has the stack's services. Changes nothing.
  Result<std::vector<EditConflict>> examine(const Json& deployed, const UploadNames& names,
                                            Strings& warnings);
  // Whether examine() has left all of the folder out, because the user keeps the cluster's.
  bool is_left_out() const { return is_left_out_; }
  // The part of examine() that needs no files.
  Status find_sites(const Json& deployed);
  // Makes the requests of find_sites() and provide(), for Daemon::rehearse().
  void rehearse(const Json& deployed);
  // Whether a node has the volume, or may have it. Requires: find_sites() has succeeded.
  bool may_have_volume() const { return !sites_.empty() || !all_answered_; }

  // Whether a copy of the user's files must not take the volume's place. Asks the nodes, because the managers
  // learn of a write late, and only for an observed folder. Call it instead of examine().
  Result<bool> has_data(const Json& deployed);

  // Returns the files for the folder's mounts. Uploads their image if need be, and adds their secret to
  // the deploy request `body`. `former` is the image that those mounts have so far, if any.
  Result<MountedFiles> provide(const FolderOptions& options, const UploadNames& names,
                               const std::string& former, Json& body);
  // Carries out the choices in each volume.
  Status settle(const FolderOptions& options) const;

 private:
  Status read(const Json& deployed, const UploadNames& names);
  Status compare_keys(const UploadNames& names, Strings& warnings);
  std::string stamp_of(const std::string& key, const UploadNames& names) const;
  Result<Json> ask(const VolumeSite& site, const archiver::EditOrder& order) const;
  Result<std::vector<EditConflict>> ask_sites();
  Result<std::set<std::string>> find_users(const Json& deployed);
  Result<Json> stored_images() const;
  Result<std::string> stored_image() const;
  Result<FolderArchive> packed(WithKeys keys, const std::string& salt) const;
  Status push(const std::string& salt, const std::string& former) const;

  std::string part() const { return upload_.subpath.empty() ? "." : "./" + upload_.subpath; }
  std::string in_volume(const std::string& path) const;   // for an absolute path
  std::string shown(const std::string& in_volume) const;  // relative to the project
  bool is_refilled() const { return archiver::is_within_any(part(), order_.take); }

  const Daemon& daemon_;
  const compose::Project& project_;
  compose::Upload upload_;
  uint32_t own_uid_ = 0;
  FolderContents contents_;
  std::string name_;       // of their image
  bool is_edited_ = true;  // no service has that image yet
  bool has_edited_keys_ = false;
  std::optional<MountedFiles> deployed_;  // absent if no service mounts the folder yet
  bool lacks_upload_ = false;             // a running task says that its files haven't all arrived
  bool keeps_deployed_ = false, keeps_keys_ = false, is_left_out_ = false;
  archiver::EditOrder order_;
  std::vector<VolumeSite> sites_;    // where the volume exists
  std::set<std::string> to_settle_;  // the nodes with a conflict that a choice settles
  std::set<std::string> homes_;      // the nodes without which a replica can't run
  Status all_answered_;              // the error of a node that may have it too
  Status homes_answered_;
};

}  // namespace skep::cli
