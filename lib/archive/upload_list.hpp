// What the client, skepd and skep-archive tell each other about an upload of a project's folder.
//
// A path is relative to the volume's top, and begins with a dot: "." or "./conf/site.conf".
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#define XXH_INLINE_ALL  // so the client needs no further library
#include <xxhash.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

namespace skep::archiver {

// Whether `path` is `top`, or lies below it.
inline bool is_within(const std::string& path, const std::string& top) {
  return path.starts_with(top) && (path.size() == top.size() || path[top.size()] == '/');
}

// The hash of a file's path and content. Volumes store it, so never change it. It detects changes, not
// forgery.
class FileHash {
 public:
  FileHash(const std::string& path, const std::string& link_text) {
    mix(path + '\0' + link_text, 0);
  }

  // Requires: `at` is a multiple of 128 KiB, and so is the size of all `bytes` but the last.
  void add(std::string_view bytes, uint64_t at) {
    for (size_t done = 0; done < bytes.size(); done += kStepBytes) {
      const std::string_view step = bytes.substr(done, kStepBytes);
      // A restore may turn zeros into a hole, which isn't read.
      if (step.find_first_not_of('\0') != step.npos) mix(step, at + done);
    }
  }
  uint64_t value() const { return value_; }

 private:
  static constexpr size_t kStepBytes = 128 << 10;

  void mix(std::string_view bytes, uint64_t at) {
    value_ = XXH3_64bits_withSeed(bytes.data(), bytes.size(), value_ + at);
  }

  uint64_t value_ = 0;
};

struct UploadedFile {
  bool is_folder = false;
  uint64_t size = 0;  // of a link: that of its text
  uint64_t hash = 0;
  uint32_t mode = 0;  // not in list_text()
};
using UploadList = std::map<std::string, UploadedFile>;  // by path

inline std::string list_text(const UploadList& list) {
  std::ostringstream text;
  for (const auto& [path, file] : list)
    text << file.is_folder << ' ' << file.size << ' ' << file.hash << path.substr(1) << '\0';
  return text.str();
}

// Ends at the first malformed entry.
inline UploadList parse_list(const std::string& given) {
  UploadList list;
  std::istringstream text(given);
  std::string path;
  for (UploadedFile file; text >> file.is_folder >> file.size >> file.hash &&
                          std::getline(text, path, '\0') && is_within("." + path, ".");)
    list["." + path] = file;
  return list;
}

// How to apply an upload to a volume. Each path stands for all that is below it too.
struct EditOrder {
  std::string id;                   // of the upload
  std::string part = ".";           // what the mount has of the volume; the rest stays as it is
  std::vector<std::string> take{};  // these become as in the upload, whatever the program has done
  std::vector<std::string> keep{};  // in a conflict, these stay the program's
  std::vector<std::string> skip{};  // the upload says nothing about these

  // One line for each value.
  std::string text() const {
    std::string lines = id + "\np" + part;
    for (const std::string& path : take) lines += "\nt" + path;
    for (const std::string& path : keep) lines += "\nk" + path;
    for (const std::string& path : skip) lines += "\ns" + path;
    return lines;
  }

  // Leaves out malformed lines.
  static EditOrder parse(const std::string& given) {
    EditOrder order;
    std::istringstream lines(given);
    std::getline(lines, order.id);
    for (std::string line; std::getline(lines, line);) {
      if (line.empty() || !is_within(line.substr(1), ".")) continue;
      if (line[0] == 'p') order.part = line.substr(1);
      if (line[0] == 't') order.take.push_back(line.substr(1));
      if (line[0] == 'k') order.keep.push_back(line.substr(1));
      if (line[0] == 's') order.skip.push_back(line.substr(1));
    }
    return order;
  }
};

// Whether `path` is within any of `tops`.
inline bool is_within_any(const std::string& path, const std::vector<std::string>& tops) {
  return std::ranges::any_of(tops, [&](const std::string& top) { return is_within(path, top); });
}

}  // namespace skep::archiver
