// The three files that every container gets from its node: /etc/hosts, /etc/hostname and
// /etc/resolv.conf, kept in DATA_DIR/containers/ID and bind-mounted.
//
// They must exist before the container is created. The address in `hosts` is known only after
// joining the network, so that file is then rewritten in place (a rename would leave the old file
// mounted). Nothing is flushed to disk, because anything lost in a crash is written again.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::agent {

// Contents of /etc/hosts. `address` is empty if not yet known. Pure.
std::string hosts_text(const model::ContainerSpec& spec, std::string_view hostname,
                       std::string_view address, std::string_view gateway);

// Contents of /etc/resolv.conf: the spec's settings, or else `node_text` (the node's file) without
// the name servers that only the node can reach (127.0.0.0/8 and ::1). Pure.
std::string resolv_text(const model::ContainerSpec& spec, std::string_view node_text);

// The same for a task on an overlay: `text` with the node's resolver as its only name server, and
// with ndots:0 unless the spec sets ndots, so that a service's name is tried first. Pure.
std::string with_own_resolver(const model::ContainerSpec& spec, std::string_view text);

// The node's resolv.conf. If it lists only a local stub resolver, returns the stub's upstream
// resolv.conf instead.
std::string node_resolv_text();

struct ContainerFiles {
  std::string folder;  // DATA_DIR/containers/ID
  std::string hosts() const { return folder + "/hosts"; }
  std::string hostname() const { return folder + "/hostname"; }
  std::string resolv() const { return folder + "/resolv.conf"; }
};

// Errors: internal, with path and reason.
Status write_container_files(const ContainerFiles& files, const model::TaskSpec& task,
                             std::string_view hostname);
// Call once the container has an address.
Status rewrite_hosts(const ContainerFiles& files, const model::ContainerSpec& spec,
                     std::string_view hostname, std::string_view address, std::string_view gateway);
// Removes a folder recursively. Succeeds if it doesn't exist.
Status remove_folder(const std::string& folder);

}  // namespace skep::agent
