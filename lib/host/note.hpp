// Checks a plugin file, and reads its id, version and interfaces, before any of its code runs.
//
// Opening a file checks for operator mistakes: the file type, the owner and mode of the file and
// all its parent directories, and the pinned hash. The identity comes from the ELF note
// (SKEP_DECLARE_NOTE in skep/abi.h), which survives strip. Nothing here loads the file, because
// dlopen runs static constructors.
//
// Every load error reads "code: problem; remedy", with a stable code such as bad_owner.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::host {

// The codes that begin the error message when a driver is refused, here or in the daemon. They
// never change, because programs match on them. docs/drivers/trust.md has a remedy for each.
inline constexpr std::array<std::string_view, 16> kRefusalWords = {
    "not_a_file",   "bad_owner",       "bad_mode",       "bad_hash",
    "not_elf",      "wrong_machine",   "no_note",        "abi_major",
    "host_too_old", "missing_library", "missing_symbol", "note_differs",
    "init_failed",  "config_rejected", "init_timed_out", "duplicate_id"};

struct PluginIdentity {
  uint32_t abi_major = 0;
  uint32_t abi_minor = 0;
  uint32_t host_minor_needed = 0;
  std::string id;
  std::string version;
  std::vector<std::string> interfaces;  // in the order of the note

  bool operator==(const PluginIdentity&) const = default;
};

// A plugin file whose owner, mode and hash were checked. It is held open, so that the bytes that
// get loaded are those that were checked. Every method except open() is inline, so that the helper
// program skep-plugin-host can use this class without linking OpenSSL or the ELF reader.
class CheckedFile {
 public:
  // How the plugin's file is named to dlopen: by its open descriptor, or by its path. Loading by
  // path lets a debugger find the symbols.
  enum class LoadBy : uint8_t { descriptor, path };

  // Whether the folders above the file must belong to root. They needn't for a file in skepd's own data.
  enum class Folders : uint8_t { checked, trusted };

  // Opens `path` without following a final symbolic link, and checks the owner, the mode and, if
  // given, the hash. The content is first copied into a sealed (immutable) memory file. load_path()
  // refers to that copy unless `by` selects the path. Blocks on the disk.
  static Result<CheckedFile> open(const std::string& path, const std::optional<std::string>& sha256,
                                  LoadBy by = LoadBy::descriptor,
                                  Folders folders = Folders::checked);

  // Wraps a file that another process has checked. Takes ownership of `descriptor`. `path` is for
  // messages; with LoadBy::path it is also passed to dlopen, so that a debugger finds the symbols.
  static CheckedFile adopt(std::string path, int descriptor, LoadBy by) {
    return CheckedFile(std::move(path), descriptor, by);
  }

  int descriptor() const { return file_.get(); }
  const std::string& path() const { return path_; }
  // The path to pass to dlopen. Valid while this object lives.
  std::string load_path() const {
    return by_ == LoadBy::path ? path_ : "/proc/self/fd/" + std::to_string(file_.get());
  }

 private:
  CheckedFile(std::string path, int descriptor, LoadBy by)
      : path_(std::move(path)), file_(descriptor), by_(by) {}

  std::string path_;
  Descriptor file_;
  LoadBy by_;
};

// One component of a plugin's path: the file or a parent directory.
struct Place {
  std::string path;
  uint32_t owner = 0;  // user id
  uint32_t mode = 0;   // permission bits
  Status verdict;      // whether owner and mode let a plugin be loaded from here
};

// Checks the owner and mode of the file and of each parent directory, as CheckedFile::open does,
// but returns all results for display: the file first, the root last.
Result<std::vector<Place>> places_of(const std::string& path);

// Reads the plugin's ELF note. Refuses a plugin that is for another CPU architecture or ABI major
// version, or that needs a newer skep. `file` is only read.
Result<PluginIdentity> read_note(const CheckedFile& file);
// Reads the ELF note of a file that is only inspected, never loaded. `path` is for messages.
Result<PluginIdentity> read_note(int descriptor, const std::string& path);

// A plugin's file that may be for another machine.
struct PluginBuild {
  PluginIdentity identity;
  std::string architecture;  // OCI's name: "amd64" or "arm64"
};
// Like read_note(), but accepts a file for any architecture that skep runs on.
Result<PluginBuild> read_build(int descriptor, const std::string& path);

// Parses the ELF note's text, "abi=1.0;host=0;id=..;ver=..;ifs=..". `path` is for messages.
Result<PluginIdentity> parse_note(std::string_view text, std::string_view path);

// SHA-256 of an open file as 64 lower-case hex digits.
Result<std::string> sha256_of(int descriptor);

}  // namespace skep::host
