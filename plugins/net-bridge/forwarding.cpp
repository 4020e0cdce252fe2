// The marker file of Forwarding is written before the switch is turned on and removed after it is
// turned off, so a crash in between never loses ownership.
// SPDX-License-Identifier: Apache-2.0
#include "forwarding.hpp"

#include <unistd.h>

#include "sdk/net/sysctl.hpp"
#include "sdk/os/files.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::net_bridge {

bool Forwarding::enabled() {
  const std::optional<int> value = net::read_sysctl(kForwardingSwitch);
  if (!value) {
    throw sdk::Failure(SKEP_E_UNAVAILABLE, std::string("can't read ") + kForwardingSwitch);
  }
  return *value != 0;
}

bool Forwarding::owned() const {
  return access(marker_.c_str(), F_OK) == 0;
}

void Forwarding::adopt() {
  if (!os::write_file(marker_, "")) throw sdk::Failure(SKEP_E_DENIED, "can't create " + marker_);
}

bool Forwarding::claim() {
  if (!enabled()) adopt();
  return owned();
}

void Forwarding::enable() {
  if (owned()) net::write_sysctls({{kForwardingSwitch, 1}});
}

void Forwarding::release() {
  if (!owned()) return;
  net::write_sysctls({{kForwardingSwitch, 0}});
  if (unlink(marker_.c_str()) != 0) throw sdk::Failure(SKEP_E_DENIED, "can't remove " + marker_);
}

}  // namespace skep::net_bridge
