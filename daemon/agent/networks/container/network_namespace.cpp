// Creates, enters and removes containers' network namespaces, on threads beside the event loop.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/container/network_namespace.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/if_packet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <bit>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <functional>
#include <memory>
#include <system_error>
#include <utility>

#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/base/folders.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/linux/namespaces.hpp"

namespace skep::agent {
namespace {

constexpr size_t kThreads = 2;  // starts worth running concurrently

Status namespace_status(const os::Result<>& done) {
  if (done) return {};
  const bool denied = done.error().number == EPERM || done.error().number == EACCES;
  return fail(denied ? ErrorKind::denied : ErrorKind::internal, done.error().message());
}

Status make(const std::string& folder, const std::string& path, NetworkNamespaces::Kind kind) {
  if (os::is_namespace(path)) return {};
  SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
  os::Result<> made;
  os::on_new_thread([&] {
    if (kind == NetworkNamespaces::Kind::own)
      made = os::enter_new_namespace().and_then(os::raise_loopback);
    if (made) made = os::mount_namespace(path);
  });
  return namespace_status(made);
}

std::string mac_text(const sockaddr_ll& link) {
  std::array<char, 18> text{};
  std::snprintf(text.data(), text.size(), "%02x:%02x:%02x:%02x:%02x:%02x", link.sll_addr[0],
                link.sll_addr[1], link.sll_addr[2], link.sll_addr[3], link.sll_addr[4],
                link.sll_addr[5]);
  return text.data();
}

std::string cidr_text(const sockaddr_in& address, const sockaddr_in& mask) {
  std::array<char, INET_ADDRSTRLEN> text{};
  inet_ntop(AF_INET, &address.sin_addr, text.data(), text.size());
  return std::string(text.data()) + "/" + std::to_string(std::popcount(mask.sin_addr.s_addr));
}

Status find_address(const std::string& path, const std::string& interface,
                    InterfaceAddress* found) {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return namespace_status(os::cant("list the interfaces in", path));
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> owner(list, &freeifaddrs);
  for (const ifaddrs* at = list; at != nullptr; at = at->ifa_next) {
    if (interface != at->ifa_name || at->ifa_addr == nullptr) continue;
    if (at->ifa_addr->sa_family == AF_PACKET) {
      found->mac = mac_text(*reinterpret_cast<const sockaddr_ll*>(at->ifa_addr));
    } else if (at->ifa_addr->sa_family == AF_INET && at->ifa_netmask != nullptr) {
      found->cidr = cidr_text(*reinterpret_cast<const sockaddr_in*>(at->ifa_addr),
                              *reinterpret_cast<const sockaddr_in*>(at->ifa_netmask));
    }
  }
  if (!found->cidr.empty()) return {};
  return fail(ErrorKind::not_found, "no interface " + interface + " with an address in " + path);
}

Status write_net_sysctl(const std::string& name, const std::string& value) {
  const Descriptor file(open(("/proc/sys/net/" + name).c_str(), O_WRONLY | O_CLOEXEC));
  if (file && write(file.get(), value.data(), value.size()) >= 0) return {};
  return fail(ErrorKind::invalid, "can't set the sysctl net/" + name + ": " + std::strerror(errno));
}

Status run_inside(const std::string& path, const std::function<Status()>& work) {
  Status outcome = fail(ErrorKind::not_found, path + " is not a network namespace");
  if (!os::is_namespace(path)) return outcome;
  os::on_new_thread([&] {
    const os::Result<> entered = os::enter_namespace(path);
    if (entered || entered.error().number != ENOENT)
      outcome = namespace_status(entered).and_then(work);
  });
  return outcome;
}

}  // namespace

NetworkNamespaces::NetworkNamespaces(std::string folder)
    : folder_(std::move(folder)), work_(kThreads) {}

std::string NetworkNamespaces::path(std::string_view name) const {
  return folder_ + "/" + std::string(name);
}

boost::asio::awaitable<Status> NetworkNamespaces::create(std::string name, Kind kind) {
  std::function<Status()> work = [folder = folder_, file = path(name), kind] {
    return make(folder, file, kind);
  };
  co_return co_await work_.run(std::move(work));
}

boost::asio::awaitable<Status> NetworkNamespaces::remove(std::string name) {
  std::function<Status()> work = [file = path(name)] {
    return namespace_status(os::remove_namespace(file));
  };
  co_return co_await work_.run(std::move(work));
}

boost::asio::awaitable<Result<InterfaceAddress>> NetworkNamespaces::address(std::string name,
                                                                            std::string interface) {
  auto found = std::make_shared<InterfaceAddress>();
  std::function<Status()> work = [file = path(name), interface = std::move(interface), found] {
    return run_inside(file, [&] { return find_address(file, interface, found.get()); });
  };
  const Status looked = co_await work_.run(std::move(work));
  if (!looked) co_return fail(looked.error());
  co_return *found;
}

boost::asio::awaitable<Result<Listeners>> NetworkNamespaces::listening(std::string name) {
  auto found = std::make_shared<Listeners>();
  std::function<Status()> work = [file = path(name), found] {
    return run_inside(file, [&]() -> Status {
      SKEP_TRY_ASSIGN(*found, tcp_listeners());
      return {};
    });
  };
  SKEP_CO_TRY(co_await work_.run(std::move(work)));
  co_return *found;
}

boost::asio::awaitable<Result<bool>> NetworkNamespaces::is_sending(std::string name) {
  auto sending = std::make_shared<bool>();
  std::function<Status()> work = [file = path(name), sending] {
    return run_inside(file, [&]() -> Status {
      SKEP_TRY_ASSIGN(*sending, has_unsent_data());
      return {};
    });
  };
  SKEP_CO_TRY(co_await work_.run(std::move(work)));
  co_return *sending;
}

boost::asio::awaitable<Status> NetworkNamespaces::set_sysctls(
    std::string name, std::map<std::string, std::string> values) {
  if (values.empty()) co_return Status();
  std::function<Status()> work = [file = path(name), values = std::move(values)] {
    return run_inside(file, [&]() -> Status {
      for (const auto& one : values) SKEP_TRY(write_net_sysctl(one.first, one.second));
      return {};
    });
  };
  co_return co_await work_.run(std::move(work));
}

std::vector<std::string> NetworkNamespaces::list() const {
  std::vector<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator at(folder_, error), end; !error && at != end;
       at.increment(error)) {
    names.push_back(at->path().filename().string());
  }
  return names;
}

}  // namespace skep::agent
