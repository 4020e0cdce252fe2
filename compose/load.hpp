// Reads Compose files and merges them into one *project*, as `docker compose config` does.
//
// Each YAML document is parsed, its variables are substituted, it is checked against the schema,
// and its `extends` and `include` are resolved. After the merge, profiles, defaults and env files
// are applied, and references are checked. translate.hpp then turns the project into specs.
//
// Does no I/O itself: files come through Disk, and variables through LoadOptions. Any thread.
//
// The rules: docs/reference/compose.md#how-files-are-read
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/variables.hpp"

namespace skep::compose {

// Read access to the files of a Compose project. Paths are absolute, and symlinks are followed.
class Disk {
 public:
  static constexpr size_t kFileBytesMax = 1000 * 1024;  // as for a config

  struct Entry {
    enum class Kind : uint8_t { missing, file, folder, special } kind = Kind::missing;
    uint32_t mode = 0, uid = 0, gid = 0;
    std::vector<std::string> names{};  // a folder's entries, sorted; at most kChildrenMax
    bool is_unreadable = false;        // a folder that can't be listed, as a database's often can't
    bool is_link = false;              // the last part of the path is a symbolic link
    std::string real_path{};           // without links; may be empty if the path has none
  };

  virtual ~Disk() = default;
  // Describes the file or folder at `path`. An error's message, here and in read(), has the path.
  virtual Result<Entry> inspect(const std::string& path) const = 0;
  // Reads a whole file. A file over kFileBytesMax is the error too_large.
  virtual Result<std::string> read(const std::string& path) const = 0;
};

// Refuses a path inside the project's `folder` that leads out of it through a symbolic link. Otherwise
// a checkout could send any of the user's files to the cluster. Errors: invalid; those of `disk`.
Status check_stays_inside(const Disk& disk, const std::string& folder, const std::string& path);

// The Disk to use when a Compose file was sent to the API without its folder. Every access to
// another file, such as an env file, is an error. Reporting that file as `missing` would be wrong,
// because it may well exist on the client.
class NoDisk final : public Disk {
 public:
  Result<Entry> inspect(const std::string& path) const override;
  Result<std::string> read(const std::string& path) const override;
};

struct LoadOptions {
  std::string folder = "/";               // the working directory
  std::vector<std::string> files{};       // none: COMPOSE_FILE, or the usual names; "-": `input`
  std::string input{};                    // the text of the file "-"
  std::vector<std::string> env_files{};   // none: .env
  std::optional<std::string> env_text{};  // stands in for .env
  Variables variables{};                  // the shell's variables, which override the env files
  std::vector<std::string> profiles{};    // none: COMPOSE_PROFILES
  std::string name{};                     // empty: COMPOSE_PROJECT_NAME, `name:`, or the folder's
  bool reads_name_only = false;           // so the file's other variables needn't be set
};

// A mount, a config or a secret of a service that is deployed.
struct DeployedMount {
  std::string service;  // its full name
  std::string target;
  std::string volume{};  // the mount's source; empty if it has none
  std::string subpath{};
  std::string folder{};  // the value of its label kStackFolderLabel
  bool is_read_only = false;
  bool is_observed = false;  // it has the label kStackObservedLabel
};

struct Project {
  std::string name;
  std::string folder;  // the folder of the project's first file
  // The merged Compose files, validated and normalised (schema.hpp), with defaults filled in. Every
  // network, volume, config and secret that a service refers to exists and has a `name`.
  Node tree;
  Variables variables;
  std::vector<std::string> inactive;  // the services that profiles leave out
  std::set<std::string> warnings;
  // What the cluster has, which decides where the project's folders are stored. load() leaves these empty.
  std::vector<DeployedMount> deployed{};  // of this stack
  std::set<std::string> volumes{};        // the names of those that exist, or are mounted
  std::set<std::string> written{};        // the paths among hidden_by_copies() that have data
};

// Loads a Compose project. Errors: invalid, with file and line if known; any error of `disk`.
Result<Project> load(const LoadOptions& options, const Disk& disk);

}  // namespace skep::compose
