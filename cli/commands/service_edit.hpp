// Builds and edits service specs for `service create` and `service update`, without contacting the
// daemon. An update edits the spec as it was read, so unknown fields are preserved.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "cli/commands/files.hpp"
#include "cli/commands/service_options.hpp"
#include "cli/commands/spec_lists.hpp"

namespace skep::cli {

struct CreateOptions {
  ServiceFields fields;
  std::optional<std::string> name;
  std::optional<std::string> mode;
  Words constraints, labels, container_labels, env, env_files, preferences, networks, ports, mounts;
  Words hosts, groups, cap_add, cap_drop, dns, dns_options, dns_search, sysctls, ulimits;
  Words generic_resources;
  FileChanges files;  // only additions

  void declare(const Command& command);
};

// `words`: IMAGE [COMMAND] [ARG...]. Leaves out configs and secrets; see edit_files().
Result<Json> make_spec(const CreateOptions& options, const Words& words);

struct EditOptions {
  ServiceFields fields;
  std::optional<std::string> image;
  std::optional<std::string> args;
  ListChange labels, container_labels, constraints, env, preferences, networks, ports, mounts;
  ListChange hosts, groups, dns, dns_options, dns_search, sysctls, ulimits;
  ListChange generic_resources;
  FileChanges files;
  Words cap_add, cap_drop;
  bool force = false;
  bool rollback = false;
  std::optional<uint64_t> canary;

  void declare(const Command& command);
};

// Applies all options except those that need ids from the daemon; see edit_networks() and
// edit_files().
Status edit_spec(const EditOptions& options, Json& spec);

}  // namespace skep::cli
