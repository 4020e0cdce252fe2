// Reads Compose files into one *project*, as `docker compose config` does.
//
// The steps for each document: parse, replace variables, decode, `extends`, `include`. Then the
// documents are merged, and the project is completed: profiles, defaults, env files, references.
// Nothing here knows of clusters; translate.hpp does.
//
// Pure: files come through Disk, and variables in the options. Any thread.
//
// The rules: docs/compose.md#how-files-are-read
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/variables.hpp"

namespace skep::compose {

// The files that a project may refer to. Paths are absolute, and links are followed.
class Disk {
 public:
  static constexpr size_t kFileBytesMax = 1000 * 1024;  // as for a config

  struct Entry {
    enum class Kind : uint8_t { missing, file, folder, special } kind = Kind::missing;
    uint32_t mode = 0, uid = 0, gid = 0;
    std::vector<std::string> names{};  // a folder's entries, sorted; at most kChildrenMax
  };

  virtual ~Disk() = default;
  // The errors of inspect() and read() name the path.
  virtual Result<Entry> inspect(const std::string& path) const = 0;
  // Reads a whole file. A file over kFileBytesMax is the error too_large.
  virtual Result<std::string> read(const std::string& path) const = 0;
};

// The Disk for a Compose file that was sent to the API without its folder. Every call fails, so
// that no path is mistaken for a missing path.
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
};

struct Project {
  std::string name;
  std::string folder;  // the folder of the project's first file
  // The merged files, decoded (schema.hpp) and with defaults. Every object that a service refers to
  // exists and has a `name`.
  Node tree;
  Variables variables;
  std::vector<std::string> inactive;  // the services that profiles leave out
  std::set<std::string> warnings;
};

// Errors: invalid, with the position if there is one; those of the disk.
Result<Project> load(const LoadOptions& options, const Disk& disk);

}  // namespace skep::compose
