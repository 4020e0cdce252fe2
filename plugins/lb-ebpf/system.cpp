// Wraps the system calls of lb-ebpf, and throws their errors as sdk::Failure with readable text.
// SPDX-License-Identifier: Apache-2.0
#include "system.hpp"

#include <arpa/inet.h>
#include <net/if.h>
#include <unistd.h>

#include <array>
#include <system_error>

#include "sdk/net/cidr.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/namespaces.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::lb_ebpf {

int checked(int result, std::string_view action) {
  if (result >= 0) return result;
  const int error = errno;
  throw sdk::Failure(
      error == ENODEV ? SKEP_E_NOTFOUND : SKEP_E_INTERNAL,
      "can't " + std::string(action) + ": " + std::generic_category().message(error));
}

void write_number(const std::string& path, uint32_t number) {
  const os::Result<> written = os::write_file(path, std::to_string(number));
  if (!written) throw sdk::Failure(SKEP_E_INTERNAL, written.error().message());
}

uint32_t ipv4_address(const std::string& text) {
  if (const auto address = os::ipv4_of(text)) return htonl(*address);
  throw sdk::Failure(SKEP_E_INVALID, "\"" + text + "\" is not an IPv4 address");
}

uint32_t Range::mask() const {
  return htonl(static_cast<uint32_t>(~uint64_t{0} << (32 - prefix)));
}

Range ipv4_range(const std::string& cidr) {
  Range range = {ipv4_address(cidr), os::prefix_of(cidr).value()};
  range.address &= range.mask();
  return range;
}

uint32_t device_index(const std::string& name) {
  const uint32_t index = if_nametoindex(name.c_str());
  if (index == 0) throw sdk::Failure(SKEP_E_NOTFOUND, "there is no interface \"" + name + "\"");
  return index;
}

std::optional<std::string> device_name(uint32_t index) {
  std::array<char, IF_NAMESIZE> name{};
  if (if_indextoname(index, name.data()) == nullptr) return std::nullopt;
  return name.data();
}

void in_namespace(const std::string& path, const std::function<void()>& work) {
  os::on_new_thread([&] {
    const os::Result<> entered = os::enter_namespace(path);
    if (entered) return work();
    if (entered.error().number == ENOENT || entered.error().number == EINVAL) {
      throw sdk::Failure(SKEP_E_NOTFOUND, "there is no network namespace at " + path);
    }
    throw sdk::Failure(SKEP_E_INTERNAL, entered.error().message());
  });
}

}  // namespace skep::lb_ebpf
