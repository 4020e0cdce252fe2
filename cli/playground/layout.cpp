// Derives the paths and names of `skep playground`, and checks, loads and saves its settings.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/layout.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <nlohmann/json.hpp>

#include "core/base/address.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli::playground {
namespace {

namespace fs = std::filesystem;

constexpr size_t kSocketPathBytesMax = 107;  // sockaddr_un::sun_path less its final zero
// The length of the longest socket name under a node's folder. The longest names are those of the
// plugin sockets in run/plugins/.
constexpr size_t kSocketNameBytes = 40;
constexpr size_t kPrefixBytesMax = 10;  // also used in an interface name: 15 bytes at most

bool is_prefix(std::string_view text) {
  return !text.empty() && text.size() <= kPrefixBytesMax && text.front() >= 'a' &&
         text.front() <= 'z' && std::ranges::all_of(text, [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-';
         });
}

}  // namespace

Node Layout::node(int number) const {
  const std::string name = settings.hostname_prefix + std::to_string(number);
  return {.name = name,
          .address = settings.net + "." + std::to_string(10 + number),
          .netns = "skep-" + name,
          .dir = settings.dir / name};
}

std::vector<Node> Layout::nodes() const {
  std::vector<Node> all;
  for (int number = 1; number <= settings.nodes; ++number) all.push_back(node(number));
  return all;
}

Result<Node> Layout::find(std::string_view number_or_name) const {
  for (int number = 1; number <= settings.nodes; ++number) {
    Node candidate = node(number);
    if (number_or_name == candidate.name || number_or_name == std::to_string(number)) {
      return candidate;
    }
  }
  return fail(ErrorKind::not_found, "there is no node \"" + std::string(number_or_name) +
                                        "\": the playground has " + node(1).name + " to " +
                                        node(settings.nodes).name);
}

Status check(const Settings& settings) {
  const std::string dir = settings.dir.string();
  if (!settings.dir.is_absolute() || settings.dir.lexically_normal() != settings.dir ||
      dir.ends_with('/')) {
    return fail(ErrorKind::invalid, "--dir must be an absolute path in its shortest form: " + dir);
  }
  for (const std::string own : {"/opt", "/proc", "/run", "/var/run"}) {
    if ((dir + "/").starts_with(own + "/"))
      return fail(ErrorKind::invalid,
                  "--dir can't be under " + own + ": each node has a " + own + " of its own");
  }
  if (dir.find_first_of("\"\\\n ") != std::string::npos) {
    return fail(ErrorKind::invalid, "--dir can't hold quotes, backslashes or blanks: " + dir);
  }
  if (settings.nodes < 1 || settings.nodes > kNodesMax) {
    return fail(ErrorKind::invalid, "--nodes must be 1 to " + std::to_string(kNodesMax));
  }
  if (!model::Ipv4::parse(settings.net + ".0")) {
    return fail(ErrorKind::invalid,
                "--net must be the first three numbers of an address, such as "
                "10.77.0: " +
                    settings.net);
  }
  if (!is_prefix(settings.hostname_prefix)) {
    return fail(ErrorKind::invalid,
                "--hostname-prefix must be 1 to 10 lower-case letters, digits or dashes: " +
                    settings.hostname_prefix);
  }
  if (settings.hostname_prefix == "net") {
    return fail(ErrorKind::invalid, "--hostname-prefix can't be \"net\"");
  }
  const Layout layout{settings};
  const size_t longest = layout.node(settings.nodes).dir.string().size() + kSocketNameBytes;
  if (longest > kSocketPathBytesMax) {
    return fail(ErrorKind::invalid,
                "--dir is " + std::to_string(longest - kSocketPathBytesMax) +
                    " bytes too long: the path of a Unix socket in it would be over 107 bytes");
  }
  return {};
}

// Fails unless only root can change `dir` and its ancestors. They are checked from "/" downwards,
// so that no other user can swap a folder after it has passed.
Status require_root_only(const fs::path& dir, IfMissing if_missing) {
  fs::path path;
  const auto refuse = [&](const std::string& reason) {
    return fail(ErrorKind::denied,
                "--dir must be a folder that only root can change: " + path.string() + reason);
  };
  for (const fs::path& name : dir) {
    path /= name;
    struct stat status = {};
    if ((if_missing == IfMissing::create && mkdir(path.c_str(), 0755) != 0 && errno != EEXIST) ||
        lstat(path.c_str(), &status) != 0) {
      return fail_errno(path.string());
    }
    if (!S_ISDIR(status.st_mode)) return refuse(" is a symbolic link or a file");
    if (status.st_uid != 0) return refuse(" belongs to another user");
    const bool sticky_parent = path != dir && (status.st_mode & S_ISVTX) != 0;
    if ((status.st_mode & (S_IWGRP | S_IWOTH)) != 0 && !sticky_parent) {
      return refuse(" is writable by other users");
    }
  }
  return {};
}

Status write_file(const fs::path& path, std::string_view text) {
  return or_error(ErrorKind::internal, os::replace_file(path, text, {.mode = 0644, .sync = false}));
}

Status make_folders(const fs::path& path) {
  std::error_code error;
  fs::create_directories(path, error);
  return error ? fail_errno(path.string(), error.value()) : Status();
}

Result<Layout> load_layout(const fs::path& dir) {
  Layout layout;
  layout.settings.dir = dir;
  const os::Result<std::string> text = os::read_file(layout.state_file());
  if (!text) {
    return fail(ErrorKind::not_found,
                "no playground in " + dir.string() + "; make one with `skep playground up`");
  }
  SKEP_TRY(require_root_only(dir, IfMissing::refuse));
  const nlohmann::json json = nlohmann::json::parse(*text, nullptr, false);
  try {
    layout.settings.net = json.at("net").get<std::string>();
    layout.settings.hostname_prefix = json.at("hostname_prefix").get<std::string>();
    layout.settings.nodes = json.at("nodes").get<int>();
    layout.settings.shared_volumes = json.value("shared_volumes", false);
    layout.settings.ceph = json.value("ceph", false);
  } catch (const nlohmann::json::exception& error) {
    return fail(ErrorKind::internal, layout.state_file().string() + " is damaged: " + error.what());
  }
  SKEP_TRY(check(layout.settings));
  return layout;
}

Status save_layout(const Layout& layout) {
  const nlohmann::json json = {{"net", layout.settings.net},
                               {"hostname_prefix", layout.settings.hostname_prefix},
                               {"nodes", layout.settings.nodes},
                               {"shared_volumes", layout.settings.shared_volumes},
                               {"ceph", layout.settings.ceph}};
  return write_file(layout.state_file(), json.dump(2) + "\n");
}

}  // namespace skep::cli::playground
