// Translates Docker's mount options into arguments for mount(2).
// SPDX-License-Identifier: Apache-2.0
#include "options.hpp"

#include <sys/mount.h>

#include <array>
#include <sstream>
#include <string_view>

#include "sdk/os/byte_size.hpp"
#include "sdk/os/text.hpp"

namespace skep::volume_local {
namespace {

using sdk::Failure;

constexpr size_t kDataBytesMax = 4095;  // the kernel's limit: a page minus the NUL

struct Word {
  std::string_view name;
  unsigned long set;
  unsigned long clear;
};

constexpr std::array<Word, 28> kFlagWords = {{
    {"defaults", 0, 0},
    {"ro", MS_RDONLY, 0},
    {"rw", 0, MS_RDONLY},
    {"nosuid", MS_NOSUID, 0},
    {"suid", 0, MS_NOSUID},
    {"nodev", MS_NODEV, 0},
    {"dev", 0, MS_NODEV},
    {"noexec", MS_NOEXEC, 0},
    {"exec", 0, MS_NOEXEC},
    {"sync", MS_SYNCHRONOUS, 0},
    {"async", 0, MS_SYNCHRONOUS},
    {"dirsync", MS_DIRSYNC, 0},
    {"mand", MS_MANDLOCK, 0},
    {"nomand", 0, MS_MANDLOCK},
    {"noatime", MS_NOATIME, 0},
    {"atime", 0, MS_NOATIME},
    {"nodiratime", MS_NODIRATIME, 0},
    {"diratime", 0, MS_NODIRATIME},
    {"relatime", MS_RELATIME, 0},
    {"norelatime", 0, MS_RELATIME},
    {"strictatime", MS_STRICTATIME, 0},
    {"nostrictatime", 0, MS_STRICTATIME},
    {"lazytime", MS_LAZYTIME, 0},
    {"nolazytime", 0, MS_LAZYTIME},
    {"silent", MS_SILENT, 0},
    {"loud", 0, MS_SILENT},
    {"bind", MS_BIND, 0},
    {"rbind", MS_BIND | MS_REC, 0},
}};

constexpr std::array<Word, 8> kPropagationWords = {{
    {"private", MS_PRIVATE, 0},
    {"rprivate", MS_PRIVATE | MS_REC, 0},
    {"shared", MS_SHARED, 0},
    {"rshared", MS_SHARED | MS_REC, 0},
    {"slave", MS_SLAVE, 0},
    {"rslave", MS_SLAVE | MS_REC, 0},
    {"unbindable", MS_UNBINDABLE, 0},
    {"runbindable", MS_UNBINDABLE | MS_REC, 0},
}};

template <size_t Size>
const Word* find(const std::array<Word, Size>& words, std::string_view name) {
  for (const Word& word : words) {
    if (word.name == name) return &word;
  }
  return nullptr;
}

void read_words(const std::string& text, MountPlan& plan) {
  std::istringstream words(text);
  for (std::string word; std::getline(words, word, ',');) {
    // A comma in a CIFS password is written twice.
    for (std::string more; word.starts_with("pass") && words.peek() == ',';) {
      words.get();
      more.clear();
      const bool ended = !std::getline(words, more, ',');
      word += ",," + more;
      if (ended) break;
    }
    if (plan.remote() && (word.starts_with("addr=") || word.starts_with("ip="))) {
      plan.server = word.substr(word.find('=') + 1);
      continue;
    }
    if (word == "remount") {
      throw Failure(
          SKEP_E_INVALID,
          "\"options.o\": \"remount\" is not allowed, because the volume is not mounted yet");
    }
    if (const Word* flag = find(kFlagWords, word)) {
      plan.flags = (plan.flags | flag->set) & ~flag->clear;
    } else if (const Word* propagation = find(kPropagationWords, word)) {
      plan.propagation = propagation->set;
    } else if (!word.empty()) {
      os::append_item(plan.data, ",", word);
    }
  }
}

bool says_size(const std::string& data) {
  return data.starts_with("size=") || data.find(",size=") != std::string::npos ||
         data.starts_with("nr_blocks=") || data.find(",nr_blocks=") != std::string::npos;
}

std::string text_of(const sdk::TextMap& options, const std::string& name) {
  const auto found = options.find(name);
  return found == options.end() ? std::string() : found->second;
}

// The host of "//host/share" or "host:/path"; empty for ":/path".
std::string server_in(const std::string& device) {
  if (device.starts_with("//")) return device.substr(2, device.find('/', 2) - 2);
  const size_t end = device.find(":/");
  return end == device.npos ? "" : device.substr(0, end);
}

void name_server(MountPlan& plan) {
  // Refuse credentials ("user@host") in the option `device`, because its value appears in error
  // messages.
  if (server_in(plan.device).find('@') != std::string::npos) {
    throw Failure(SKEP_E_INVALID, "\"options.device\" must not hold a login; give it in \"o\"");
  }
  const std::string words = "," + plan.data;
  if (words.find(",cred") != words.npos && words.find(",user") == words.npos &&
      words.find(",guest") == words.npos) {
    throw Failure(
        SKEP_E_INVALID,
        "\"options.o\": the kernel reads no file of credentials; give username and password");
  }
  if (plan.server.empty()) plan.server = server_in(plan.device);
  if (plan.server.starts_with('[') && plan.server.ends_with(']')) {
    plan.server = plan.server.substr(1, plan.server.size() - 2);
  }
  if (plan.server.empty())
    throw Failure(SKEP_E_INVALID, "\"options.o\" must name the server: addr=HOST");
}

MountPlan plan_of(const sdk::TextMap& options) {
  MountPlan plan;
  plan.type = text_of(options, "type");
  plan.device = text_of(options, "device");
  for (const char* needed : {"type", "device"}) {
    if (text_of(options, needed).empty()) {
      throw Failure(SKEP_E_INVALID, std::string("\"options.") + needed +
                                        "\" is missing: a mount needs a type and a device");
    }
  }
  read_words(text_of(options, "o"), plan);
  if (plan.remote()) name_server(plan);
  if (plan.type == "bind") {
    plan.type = "none";
    plan.flags |= MS_BIND;
  }
  if (plan.type == "none" && !plan.bind()) {
    throw Failure(SKEP_E_INVALID, "\"options.o\" must have \"bind\" where the type is \"none\"");
  }
  if (plan.bind() && !plan.device.starts_with('/')) {
    throw Failure(SKEP_E_INVALID, "\"options.device\" must be an absolute path for a bind mount");
  }
  if (plan.bind() && !plan.data.empty()) {
    const std::string name = plan.data.substr(0, plan.data.find_first_of("=,"));  // no password
    throw Failure(SKEP_E_INVALID, "\"options.o\": a bind has no option \"" + name + "\"");
  }
  if (plan.data.size() > kDataBytesMax) {
    throw Failure(SKEP_E_INVALID, "\"options.o\" is longer than the kernel takes");
  }
  return plan;
}

std::optional<int64_t> limit_of(const sdk::TextMap& options,
                                std::optional<int64_t> capacity_bytes) {
  const auto size = options.find("size");
  if (size == options.end()) return capacity_bytes;
  const std::optional<int64_t> bytes = bytes_of(size->second);
  if (!bytes) {
    throw Failure(SKEP_E_INVALID,
                  "\"options.size\" must be a size of at least one byte, as \"10g\"");
  }
  if (capacity_bytes && *capacity_bytes != *bytes) {
    throw Failure(SKEP_E_INVALID, "\"options.size\" and \"capacity_bytes\" give different sizes");
  }
  return bytes;
}

}  // namespace

bool MountPlan::bind() const {
  return (flags & MS_BIND) != 0;
}

bool MountPlan::remote() const {
  return type == "nfs" || type == "nfs4" || type == "cifs" || type == "smb3";
}

Shape shape_of(const sdk::TextMap& options, std::optional<int64_t> capacity_bytes) {
  sdk::require_known_options(options, {"type", "device", "o", "size"});
  Shape shape;
  shape.capacity_bytes = limit_of(options, capacity_bytes);
  if (!options.contains("type") && !options.contains("device") && !options.contains("o")) {
    shape.limit_bytes = shape.capacity_bytes;
    return shape;
  }
  MountPlan plan = plan_of(options);
  if (shape.capacity_bytes) {
    const char* const field = options.contains("size") ? "options.size" : "capacity_bytes";
    if (plan.type != "tmpfs") {
      throw Failure(SKEP_E_INVALID, std::string("\"") + field + "\": what is mounted from " +
                                        plan.device + " has a size of its own");
    }
    if (says_size(plan.data)) {
      throw Failure(SKEP_E_INVALID,
                    std::string("\"") + field + "\" and \"options.o\" both give a size");
    }
    plan.data += (plan.data.empty() ? "size=" : ",size=") + std::to_string(*shape.capacity_bytes);
  }
  shape.mount = std::move(plan);
  return shape;
}

}  // namespace skep::volume_local
