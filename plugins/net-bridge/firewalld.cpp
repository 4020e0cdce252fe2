// The calls to firewalld, through sd-bus. A check that finds nothing wrong takes one call.
// SPDX-License-Identifier: Apache-2.0
#include "firewalld.hpp"

#include <systemd/sd-bus.h>

#include <algorithm>
#include <system_error>

#include "skep/cpp/driver.hpp"

namespace skep::net_bridge {
namespace {

constexpr const char* kFirewalldName = "org.fedoraproject.FirewallD1";
constexpr const char* kFirewalldPath = "/org/fedoraproject/FirewallD1";
constexpr const char* kTrustedZone = "trusted";
constexpr uint64_t kAnswerLimitUs = 2'000'000;

using BusMessage = std::unique_ptr<sd_bus_message, sd_bus_message* (*)(sd_bus_message*)>;

void require_bus(int result) {
  if (result >= 0) return;
  throw sdk::Failure(SKEP_E_UNAVAILABLE, "D-Bus: " + std::generic_category().message(-result));
}

}  // namespace

Firewalld::Firewalld() : bus_(nullptr, &sd_bus_close_unref) {
  sd_bus* bus = nullptr;
  require_bus(sd_bus_open_system(&bus));
  bus_.reset(bus);
}

std::vector<std::string> Firewalld::untrusted(const std::vector<std::string>& links) {
  const std::vector<std::string> trusted = call(".zone", "getInterfaces", {kTrustedZone});
  std::vector<std::string> found;
  for (const std::string& link : links) {
    if (std::ranges::count(trusted, link) != 0) continue;
    const std::vector<std::string> zone = call(".zone", "getZoneOfInterface", {link});
    if (zone.at(0).empty() || zone == call("", "getDefaultZone", {})) found.push_back(link);
  }
  return found;
}

void Firewalld::trust(const std::vector<std::string>& links) {
  for (const std::string& link : links)
    call(".zone", "changeZoneOfInterface", {kTrustedZone, link});
}

void Firewalld::distrust(const std::vector<std::string>& links) {
  for (const std::string& link : call(".zone", "getInterfaces", {kTrustedZone})) {
    if (std::ranges::count(links, link) != 0)
      call(".zone", "removeInterface", {kTrustedZone, link});
  }
}

std::vector<std::string> Firewalld::call(const char* part, const char* method,
                                         const std::vector<std::string>& arguments) {
  const std::string interface = std::string(kFirewalldName) + part;
  sd_bus_message* message = nullptr;
  require_bus(sd_bus_message_new_method_call(bus_.get(), &message, kFirewalldName, kFirewalldPath,
                                             interface.c_str(), method));
  const BusMessage request(message, &sd_bus_message_unref);
  require_bus(sd_bus_message_set_auto_start(message, 0));
  for (const std::string& argument : arguments)
    require_bus(sd_bus_message_append_basic(message, 's', argument.c_str()));
  sd_bus_error error{};
  const std::unique_ptr<sd_bus_error, void (*)(sd_bus_error*)> owner(&error, &sd_bus_error_free);
  const int result = sd_bus_call(bus_.get(), request.get(), kAnswerLimitUs, &error, &message);
  if (result < 0 && error.message != nullptr) throw sdk::Failure(SKEP_E_UNAVAILABLE, error.message);
  require_bus(result);
  const BusMessage reply(message, &sd_bus_message_unref);
  if (sd_bus_message_has_signature(message, "as") > 0)
    require_bus(sd_bus_message_enter_container(message, 'a', "s"));
  std::vector<std::string> words;
  const char* word = nullptr;
  while (sd_bus_message_read_basic(message, 's', &word) > 0) words.emplace_back(word);
  return words;
}

}  // namespace skep::net_bridge
