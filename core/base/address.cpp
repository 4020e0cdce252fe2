// Parses and prints IPv4 addresses. Leading zeros are refused, because other programs read "010" as
// octal.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/address.hpp"

#include "core/base/text.hpp"

namespace skep::model {
namespace {

std::optional<uint8_t> parse_byte(std::string_view text) {
  if (text.size() > 1 && text.front() == '0') return std::nullopt;
  return parse_number<uint8_t>(text);
}

}  // namespace

std::optional<Ipv4> Ipv4::parse(std::string_view text) {
  Ipv4 address;
  for (int left = 3; left >= 0; --left) {
    const size_t dot = text.find('.');
    const std::optional<uint8_t> byte = parse_byte(text.substr(0, dot));
    if (!byte || (dot == std::string_view::npos) != (left == 0)) return std::nullopt;
    address.bits = address.bits << 8 | *byte;
    if (left > 0) text.remove_prefix(dot + 1);
  }
  return address;
}

std::string Ipv4::str() const {
  std::string text = std::to_string(bits >> 24);
  for (const int shift : {16, 8, 0}) {
    text += '.';
    text += std::to_string(bits >> shift & 0xff);
  }
  return text;
}

std::optional<Cidr> Cidr::parse(std::string_view text) {
  const size_t slash = text.find('/');
  if (slash == std::string_view::npos) return std::nullopt;
  const std::optional<Ipv4> address = Ipv4::parse(text.substr(0, slash));
  const std::optional<uint8_t> prefix = parse_byte(text.substr(slash + 1));
  if (!address || !prefix || *prefix > 32) return std::nullopt;
  return Cidr{*address, *prefix};
}

std::string Cidr::str() const {
  return address.str() + "/" + std::to_string(prefix);
}

std::string mac_of(Ipv4 address) {
  constexpr std::string_view kHex = "0123456789abcdef";
  std::string mac = "02:42";
  for (const int shift : {24, 16, 8, 0}) {
    mac += {':', kHex[address.bits >> (shift + 4) & 0xf], kHex[address.bits >> shift & 0xf]};
  }
  return mac;
}

}  // namespace skep::model
