// Uses unshare and a bind mount of /proc/thread-self/ns/net, like `ip netns add` but without a
// subprocess.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/network_namespace.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/vfs.h>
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
#include <thread>
#include <utility>

#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/base/folders.hpp"

namespace skep::agent {
namespace {

constexpr long kNamespaceFsMagic = 0x6e736673;  // NSFS_MAGIC of linux/magic.h
constexpr size_t kThreads = 2;                  // starts worth running concurrently
constexpr int kStackedMountsMax = 8;            // above one only if it was mounted over

Error system_error(std::string_view what, const std::string& path) {
  const int code = errno;
  const ErrorKind kind = code == EPERM || code == EACCES ? ErrorKind::denied : ErrorKind::internal;
  return {kind, std::string(what) + " " + path + ": " + std::strerror(code)};
}

bool is_namespace(const std::string& path) {
  struct statfs about {};
  return statfs(path.c_str(), &about) == 0 && about.f_type == kNamespaceFsMagic;
}

Status raise_loopback() {
  const int socket_fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket_fd < 0) return fail(system_error("can't open a socket in", "the new namespace"));
  ifreq request{};
  std::memcpy(request.ifr_name, "lo", 3);
  request.ifr_flags = IFF_UP;
  const int outcome = ioctl(socket_fd, SIOCSIFFLAGS, &request);
  Status result;
  if (outcome != 0) result = fail(system_error("can't raise", "lo"));
  close(socket_fd);
  return result;
}

// Runs on a thread that exits right afterwards.
Status create_on_this_thread(const std::string& path, NetworkNamespaces::Kind kind) {
  if (kind == NetworkNamespaces::Kind::own) {
    if (unshare(CLONE_NEWNET) != 0) {
      return fail(system_error("can't make a network namespace for", path));
    }
    SKEP_TRY(raise_loopback());
  }
  if (mount("/proc/thread-self/ns/net", path.c_str(), "none", MS_BIND, nullptr) != 0) {
    return fail(system_error("can't mount the network namespace at", path));
  }
  return {};
}

Status make(const std::string& folder, const std::string& path, NetworkNamespaces::Kind kind) {
  if (is_namespace(path)) return {};
  SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
  const int file = open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0444);
  if (file < 0) return fail(system_error("can't make", path));
  close(file);
  Status made;
  std::thread maker([&] { made = create_on_this_thread(path, kind); });
  maker.join();
  if (!made) unlink(path.c_str());
  return made;
}

Status destroy(const std::string& path) {
  for (int i = 0; i < kStackedMountsMax; ++i) {
    if (umount2(path.c_str(), MNT_DETACH) == 0) continue;
    if (errno == EINVAL || errno == ENOENT) break;
    return fail(system_error("can't unmount", path));
  }
  if (unlink(path.c_str()) != 0 && errno != ENOENT) {
    return fail(system_error("can't remove", path));
  }
  return {};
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

// Runs on a thread that exits right afterwards.
Status enter(const std::string& path) {
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0 && errno == ENOENT) return fail(ErrorKind::not_found, "there is no " + path);
  if (file < 0) return fail(system_error("can't open", path));
  const int entered = setns(file, CLONE_NEWNET);
  Status outcome;
  if (entered != 0) outcome = fail(system_error("can't enter", path));
  close(file);
  return outcome;
}

Status find_address(const std::string& path, const std::string& interface,
                    InterfaceAddress* found) {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return fail(system_error("can't list the interfaces in", path));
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
  const int file = open(("/proc/sys/net/" + name).c_str(), O_WRONLY | O_CLOEXEC);
  Status outcome;
  if (file < 0 || write(file, value.data(), value.size()) < 0) {
    outcome = fail(ErrorKind::invalid, system_error("can't set the sysctl", "net/" + name).message);
  }
  if (file >= 0) close(file);
  return outcome;
}

Status run_inside(const std::string& path, const std::function<Status()>& work) {
  if (!is_namespace(path)) return fail(ErrorKind::not_found, path + " is not a network namespace");
  Status outcome;
  std::thread visitor([&] { outcome = enter(path).and_then(work); });
  visitor.join();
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
  std::function<Status()> work = [file = path(name)] { return destroy(file); };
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

boost::asio::awaitable<Result<std::set<model::Port>>> NetworkNamespaces::listening(
    std::string name, std::set<model::Port> ports) {
  auto found = std::make_shared<std::set<model::Port>>();
  std::function<Status()> work = [file = path(name), ports = std::move(ports), found] {
    return run_inside(file, [&]() -> Status {
      SKEP_TRY_ASSIGN(*found, listening_ports(ports));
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
