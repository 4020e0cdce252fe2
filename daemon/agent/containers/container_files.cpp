// The files are plain text, each written in a single write.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/container_files.hpp"

#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>

#include <fcntl.h>
#include <unistd.h>
#include <cstring>
#include "daemon/base/folders.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::agent {
namespace {

// The container can take a lease on its file, for which a blocking open would wait 45 s.
Status write_file(const std::string& path, std::string_view text) {
  const Descriptor file(
      open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NONBLOCK, 0666));
  while (file && !text.empty()) {
    const ssize_t written = write(file.get(), text.data(), text.size());
    if (written <= 0) break;
    text.remove_prefix(static_cast<size_t>(written));
  }
  if (file && text.empty()) return {};
  return fail(ErrorKind::internal, "can't write " + path + ": " + std::strerror(errno));
}

Status copy_container_file(const std::string& from, const std::string& to) {
  std::string text(1 << 20, '\0');  // the container can make its file as large as it likes
  const Descriptor file(open(from.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  const ssize_t count = file ? read(file.get(), text.data(), text.size()) : -1;
  if (count < 0)
    return fail(ErrorKind::internal, "can't read " + from + ": " + std::strerror(errno));
  if (count == std::ssize(text))
    return fail(ErrorKind::invalid, from + " has 1 MiB or more; restart its container");
  return write_file(to, std::string_view(text).substr(0, static_cast<size_t>(count)));
}

// The task's other links never have IPv6.
bool has_ipv6_loopback(const model::ContainerSpec& spec) {
  for (const char* name : {"net.ipv6.conf.lo.disable_ipv6", "net.ipv6.conf.all.disable_ipv6"}) {
    if (spec.sysctls.contains(name)) return spec.sysctls.at(name) == "0";
  }
  return true;
}

std::string extra_hosts(const model::ContainerSpec& spec, std::string_view gateway) {
  constexpr std::string_view kGateway = "host-gateway ";  // Docker's name for the node's address
  std::string text;
  for (const std::string& entry : spec.hosts) {
    if (!entry.starts_with(kGateway)) {
      text += entry + "\n";
    } else if (!gateway.empty()) {
      text.append(gateway).append(" ").append(entry.substr(kGateway.size())).append("\n");
    }
  }
  return text;
}

std::string node_hosts_text(const model::ContainerSpec& spec) {
  std::ostringstream text;
  text << std::ifstream("/etc/hosts").rdbuf();
  if (text.str().empty()) return hosts_text(spec, "", "", "127.0.0.1");
  return text.str() + "\n" + extra_hosts(spec, "127.0.0.1");
}

}  // namespace

std::string hosts_text(const model::ContainerSpec& spec, std::string_view hostname,
                       std::string_view address, std::string_view gateway) {
  std::string text = "127.0.0.1\tlocalhost\n";
  if (has_ipv6_loopback(spec)) {
    text +=
        "::1\tlocalhost ip6-localhost ip6-loopback\n"
        "fe00::0\tip6-localnet\n"
        "ff00::0\tip6-mcastprefix\n"
        "ff02::1\tip6-allnodes\n"
        "ff02::2\tip6-allrouters\n";
  }
  text += extra_hosts(spec, gateway);
  if (!address.empty()) {
    text.append(address).append("\t").append(hostname);
    const size_t dot = hostname.find('.');
    if (dot != hostname.npos) text.append(" ").append(hostname.substr(0, dot));
    text.append("\n");
  }
  return text;
}

Status copy_network_files(const ContainerFiles& from, const ContainerFiles& to) {
  SKEP_TRY(copy_container_file(from.hosts(), to.hosts()));
  return copy_container_file(from.resolv(), to.resolv());
}

Status rewrite_hosts(const ContainerFiles& files, const model::ContainerSpec& spec,
                     std::string_view hostname, std::string_view address,
                     std::string_view gateway) {
  return write_file(files.hosts(), hosts_text(spec, hostname, address, gateway));
}

Status copy_node_hosts(const ContainerFiles& files, const model::ContainerSpec& spec) {
  return write_file(files.hosts(), node_hosts_text(spec));
}

Status write_container_files(const ContainerFiles& files, const model::TaskSpec& task,
                             std::string_view hostname, std::string_view resolv) {
  SKEP_TRY(base::make_folder(files.folder, base::FolderMode::closed));
  SKEP_TRY(write_file(files.hostname(), std::string(hostname) + "\n"));
  SKEP_TRY(write_file(files.resolv(), resolv));
  return rewrite_hosts(files, task.container, hostname, "", "");
}

Status remove_folder(const std::string& folder) {
  std::error_code error;
  std::filesystem::remove_all(folder, error);
  if (error) return fail(ErrorKind::internal, "can't remove " + folder + ": " + error.message());
  return {};
}

}  // namespace skep::agent
