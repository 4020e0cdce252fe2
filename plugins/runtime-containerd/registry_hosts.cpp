// Finds containerd's settings folder for an image registry, and parses the hosts.toml in it.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/registry_hosts.hpp"

#include <toml++/toml.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <sstream>
#include <stdexcept>

#include "skep/cpp/driver.hpp"

namespace skep::containerd {
namespace {

namespace fs = std::filesystem;

// The registry's folder of settings; empty if it has none. "host:5000" may also be written
// "host_5000_".
fs::path folder_of_registry(const std::string& folders, const std::string& registry) {
  std::string portable = registry;
  if (const size_t colon = registry.rfind(':'); colon != std::string::npos) {
    portable = registry.substr(0, colon) + "_" + registry.substr(colon + 1) + "_";
  }
  std::istringstream list(folders);
  for (std::string root; std::getline(list, root, ':');) {
    for (const std::string& name : {portable, registry, std::string("_default")}) {
      if (!root.empty() && fs::exists(fs::path(root) / name)) return fs::path(root) / name;
    }
  }
  return {};
}

// The value of a key that takes one string or a list of them.
std::vector<std::string> toml_strings(const toml::node* node) {
  if (node == nullptr) return {};
  if (node->is_string()) return {node->as_string()->get()};
  if (!node->is_array()) throw std::runtime_error("a string or a list of strings is expected");
  std::vector<std::string> all;
  for (const toml::node& item : *node->as_array()) {
    for (std::string& text : toml_strings(&item)) all.push_back(std::move(text));
  }
  return all;
}

// One server's settings from a table of hosts.toml. If `server` is empty, the caller fills in the
// default address.
RegistryHost host_of_table(std::string server, const toml::table& table, const fs::path& folder) {
  RegistryHost host;
  if (!server.empty()) {
    if (server.find("://") == std::string::npos) server.insert(0, "https://");
    while (server.ends_with('/')) server.pop_back();
    const bool is_whole = table["override_path"].value_or(false) || server.ends_with("/v2");
    host.url = is_whole ? server : server + "/v2";
  }
  if (const auto allowed = toml_strings(table.get("capabilities")); !allowed.empty()) {
    host.resolves = std::ranges::count(allowed, "resolve") > 0;
    host.pulls = std::ranges::count(allowed, "pull") > 0;
  }
  host.skip_verify = table["skip_verify"].value_or(false);
  for (const std::string& file : toml_strings(table.get("ca"))) {
    host.ca_files.push_back(folder / file);
  }
  // The client certificate: a file, or a list of files or [certificate, key] pairs. Use the first.
  const toml::node* client = table.get("client");
  if (client != nullptr && client->is_array()) client = client->as_array()->get(0);
  const std::vector<std::string> pair = toml_strings(client);
  if (!pair.empty()) host.client_certificate = folder / pair[0];
  if (pair.size() > 1 && !pair[1].empty()) host.client_key = folder / pair[1];
  if (const toml::table* headers = table["header"].as_table()) {
    for (const auto& [name, values] : *headers) {
      for (const std::string& value : toml_strings(&values)) {
        host.headers.push_back(std::string(name.str()) + ": " + value);
      }
    }
  }
  return host;
}

std::vector<RegistryHost> hosts_of_file(const fs::path& file) {
  const toml::table root = toml::parse_file(file.string());
  const toml::table* mirrors = root["host"].as_table();
  if (mirrors == nullptr) {
    throw std::runtime_error("containerd 1 ignores a file without a [host.\"URL\"] section");
  }
  std::map<toml::source_index, RegistryHost> by_line;
  for (const auto& [server, settings] : *mirrors) {
    if (!settings.is_table()) throw std::runtime_error("[host] may only hold sections");
    by_line[settings.source().begin.line] =
        host_of_table(std::string(server.str()), *settings.as_table(), file.parent_path());
  }
  std::vector<RegistryHost> hosts;
  for (auto& [line, host] : by_line) hosts.emplace_back(std::move(host)).is_mirror = true;
  hosts.push_back(host_of_table(root["server"].value_or(std::string()), root, file.parent_path()));
  return hosts;
}

// Finds a registry's TLS files in `folder`. As in Docker, NAME.crt is a CA certificate, and
// NAME.cert and NAME.key are the client's certificate and key.
RegistryHost host_of_certificates(const fs::path& folder) {
  RegistryHost host;
  for (const fs::directory_entry& entry : fs::directory_iterator(folder)) {
    fs::path path = entry.path();
    if (path.extension() == ".crt") host.ca_files.push_back(path);
    if (path.extension() != ".cert") continue;
    host.client_certificate = path;
    host.client_key = fs::exists(path.replace_extension(".key")) ? path.string() : "";
  }
  return host;
}

bool is_loopback(const std::string& registry) {
  const std::string name = registry.substr(0, registry.find(':'));
  return name == "localhost" || registry.starts_with("[::1]") ||
         (name.starts_with("127.") && name.find_first_not_of("0123456789.") == std::string::npos);
}

}  // namespace

std::string root_with_registry(const std::string& folders, const std::string& registry) {
  return folder_of_registry(folders, registry).parent_path();
}

std::vector<RegistryHost> registry_hosts(const std::string& folders, const std::string& registry) {
  std::vector<RegistryHost> hosts(1);
  fs::path place = folders;
  try {
    place = folder_of_registry(folders, registry);
    if (!place.empty() && fs::exists(place / "hosts.toml") && !fs::is_empty(place / "hosts.toml")) {
      place /= "hosts.toml";
      hosts = hosts_of_file(place);
    } else if (!place.empty()) {
      hosts = {host_of_certificates(place)};
    }
  } catch (const std::runtime_error& error) {
    throw sdk::Failure(SKEP_E_PRECONDITION, place.string() + ": " + error.what());
  }
  if (!hosts.back().url.empty()) return hosts;
  hosts.back().url =
      "https://" + (registry == "docker.io" ? "registry-1." + registry : registry) + "/v2";
  if (is_loopback(registry)) {  // any certificate will do, and so will plain HTTP
    hosts.back().skip_verify = true;
    RegistryHost plain = hosts.back();
    plain.url = "http://" + registry + "/v2";
    hosts.push_back(std::move(plain));
  }
  return hosts;
}

}  // namespace skep::containerd
