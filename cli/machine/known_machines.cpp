// Reads and rewrites the whole file. Its lines are written for each of a context's addresses.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/known_machines.hpp"

#include <algorithm>
#include <filesystem>

#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli::machine {
namespace {

using KnownPairs = std::set<std::pair<std::string, std::string>>;  // an address and a target

std::string known_machines_path() {
  return docker_config_folder() + "/skep-machines";
}

Result<KnownPairs> read_known_pairs() {
  KnownPairs pairs;
  if (::access(known_machines_path().c_str(), F_OK) != 0 && errno == ENOENT) return pairs;
  SKEP_TRY_ASSIGN(const std::string text, os::read_file(known_machines_path()));
  for (const std::string& line : model::split(text, '\n')) {
    if (const size_t gap = line.rfind(' '); gap != line.npos)
      pairs.emplace(line.substr(0, gap), line.substr(gap + 1));
  }
  return pairs;
}

Status write_known_pairs(const KnownPairs& pairs) {
  std::string text;
  for (const auto& [address, target] : pairs) text += address + " " + target + "\n";
  std::error_code ignored;  // writing the file reports it
  std::filesystem::create_directories(docker_config_folder(), ignored);
  SKEP_TRY(os::replace_file(known_machines_path(), text));
  return {};
}

}  // namespace

Result<std::set<std::string>> known_machines(const Context& context) {
  SKEP_TRY_ASSIGN(const KnownPairs pairs, read_known_pairs());
  std::set<std::string> targets;
  for (const std::string& address : context.hosts) {
    if (address.starts_with("ssh://")) targets.insert(address);
  }
  for (const auto& [address, target] : pairs) {
    if (std::ranges::count(context.hosts, address) > 0) targets.insert(target);
  }
  return targets;
}

Status remember_machines(const Context& context, const std::set<std::string>& targets) {
  SKEP_TRY_ASSIGN(std::set<std::string> all, known_machines(context));
  all.insert(targets.begin(), targets.end());
  SKEP_TRY_ASSIGN(KnownPairs pairs, read_known_pairs());
  const size_t before = pairs.size();
  for (const std::string& address : context.hosts) {
    for (const std::string& target : all) pairs.emplace(address, target);
  }
  return pairs.size() == before ? Status() : write_known_pairs(pairs);
}

Status forget_machine(const std::string& target) {
  SKEP_TRY_ASSIGN(KnownPairs pairs, read_known_pairs());
  const auto has_it = [&](const auto& pair) {
    return pair.first == target || pair.second == target;
  };
  return std::erase_if(pairs, has_it) == 0 ? Status() : write_known_pairs(pairs);
}

}  // namespace skep::cli::machine
