// The marker is written before the switch is turned on and removed after it is turned off, so a
// crash in between never loses ownership.
// SPDX-License-Identifier: Apache-2.0
#include "forwarding.hpp"

#include <unistd.h>

#include <fstream>

#include "skep/cpp/driver.hpp"

namespace skep::net_bridge {
namespace {

void write_value(const std::string& path, const char* value) {
  if (!(std::ofstream(path) << value << std::flush)) {
    throw sdk::Failure(SKEP_E_DENIED, path + " can't be set to " + value);
  }
}

}  // namespace

bool Forwarding::enabled() {
  char value = 0;
  if (!std::ifstream(kForwardingSwitch).get(value)) {
    throw sdk::Failure(SKEP_E_UNAVAILABLE, std::string("can't read ") + kForwardingSwitch);
  }
  return value != '0';
}

bool Forwarding::owned() const {
  return access(marker_.c_str(), F_OK) == 0;
}

void Forwarding::adopt() {
  write_value(marker_, "1");
}

bool Forwarding::claim() {
  if (!enabled()) adopt();
  return owned();
}

void Forwarding::enable() {
  if (owned()) write_value(kForwardingSwitch, "1");
}

void Forwarding::release() {
  if (!owned()) return;
  write_value(kForwardingSwitch, "0");
  if (unlink(marker_.c_str()) != 0) throw sdk::Failure(SKEP_E_DENIED, "can't remove " + marker_);
}

}  // namespace skep::net_bridge
