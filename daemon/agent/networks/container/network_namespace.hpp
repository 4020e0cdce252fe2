// A task's network namespace. The agent creates it before the container and pins it with a bind
// mount.
//
// The namespace is mounted at RUN_DIR/netns/TASK and lives as long as that mount, independent of
// any process. This lets a container's interface be removed cleanly after it exits. A thread that
// has entered a new namespace must not be reused, so each namespace is created on a throwaway
// thread. A new namespace contains only `lo`, which is up.
//
// All operations run off the loop (an unmount waits for the kernel) and resume on it. Idempotent.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/base/async/blocking_work.hpp"

namespace skep::agent {

// The addresses of an interface inside a namespace.
struct InterfaceAddress {
  std::string cidr;  // "172.30.0.5/16"
  std::string mac;   // lower case
};

class NetworkNamespaces {
 public:
  // `folder` holds a file for each network namespace, and is created on demand.
  explicit NetworkNamespaces(std::string folder);

  std::string path(std::string_view name) const;
  enum class Kind : uint8_t { own, node };  // `node`: another name for skepd's namespace
  // Creates a network namespace at path(name). Errors: denied without CAP_SYS_ADMIN, else internal.
  boost::asio::awaitable<Status> create(std::string name, Kind kind = Kind::own);
  boost::asio::awaitable<Status> remove(std::string name);
  // The IPv4 address of an interface in the namespace. Errors: not_found if the namespace, the
  // interface or the address is missing; denied without CAP_SYS_ADMIN; internal.
  boost::asio::awaitable<Result<InterfaceAddress>> address(std::string name, std::string interface);
  // The TCP ports that have a listener in the namespace. Errors: as address().
  boost::asio::awaitable<Result<Listeners>> listening(std::string name);
  // Whether a closed TCP socket in the namespace still has data to deliver. Errors: as address().
  boost::asio::awaitable<Result<bool>> is_sending(std::string name);
  // Writes `values` to their paths below /proc/sys/net, inside the namespace. Errors: invalid if
  // the kernel refuses a value; otherwise as address().
  boost::asio::awaitable<Status> set_sysctls(std::string name,
                                             std::map<std::string, std::string> values);
  // The names of all namespaces, including files that are no longer mounted (after a reboot).
  std::vector<std::string> list() const;

 private:
  std::string folder_;
  async::BlockingWork work_;
};

}  // namespace skep::agent
