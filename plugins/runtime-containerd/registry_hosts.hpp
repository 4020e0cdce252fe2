// Finds the servers and mirrors of an image registry, in the files that containerd uses for a pull.
//
// A registry has a folder, such as /etc/containerd/certs.d/HOST. Its hosts.toml lists mirrors and
// then the server itself. Without that file, the folder holds certificates in Docker's layout.
// containerd has no call that only resolves a tag, so its rules are reimplemented here. containerd
// only logs and skips a malformed file; here that is an error, so that the user sees it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

namespace skep::containerd {

// containerd 2's default `config_path`. It doesn't report that setting.
inline constexpr char kContainerd2Folders[] = "/etc/containerd/certs.d:/etc/docker/certs.d";

// The first of `folders` (see below) that has settings for `registry`; empty if none has.
std::string root_with_registry(const std::string& folders, const std::string& registry);

// The address and connection settings of one registry server or mirror.
struct RegistryHost {
  std::string url;         // of the API's root: "https://mirror.example/v2"
  bool resolves = true;    // is trusted to say which digest a tag has
  bool pulls = true;       // serves content by digest
  bool is_mirror = false;  // listed before the registry's own server
  bool skip_verify = false;
  std::vector<std::string> ca_files;  // trusted besides the machine's
  std::string client_certificate;     // a path; empty: none
  std::string client_key;             // a path; empty: in the certificate's file
  std::vector<std::string> headers;   // "Name: value"
};

// The servers for `registry` ("docker.io", "host:5000"), in the order to try them. `folders` is
// containerd's config_path: paths separated by ':'. Reads files. Throws
// Failure(SKEP_E_PRECONDITION), naming a file that is wrong.
std::vector<RegistryHost> registry_hosts(const std::string& folders, const std::string& registry);

}  // namespace skep::containerd
