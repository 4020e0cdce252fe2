// Parses the label skep.publish.allow, which lists the clients that may reach published ports. A
// range with host bits (192.0.2.7/24) is refused: the user may have meant that address alone.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/allowed_clients.hpp"

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/networks.hpp"

namespace skep::model {
namespace {

constexpr size_t kAllowedRangesMax = 256;  // every service's list is sent to every node
constexpr size_t kIpv6RangeCharsMax = 49;  // only a prefix length with leading zeros is longer
constexpr const char* kNoClient = "0.0.0.0/32";  // no packet may have this source

tl::unexpected<Error> wrong_allow_label(const std::string& why) {
  return fail(ErrorKind::invalid, "Labels: label '" + std::string(kAllowLabel) + "' " + why);
}

Result<std::string> allowed_range(const std::string& text) {
  const bool ipv6 = text.find(':') != std::string::npos;
  std::string range = text;
  if (text.find('/') == std::string::npos) range += ipv6 ? "/128" : "/32";
  if (ipv6 && range.size() <= kIpv6RangeCharsMax && is_address_block(range)) return range;
  if (ipv6 && is_address_block(text.substr(0, text.find('/')))) {
    return fail(ErrorKind::invalid,
                "has '" + text + "'; write a range such as 2001:db8::/32, or the address alone");
  }
  const std::optional<Cidr> cidr = Cidr::parse(range);
  if (!cidr) {
    return fail(
        ErrorKind::invalid,
        "has '" + text + "'; expected addresses or ranges such as 192.0.2.0/24, with commas");
  }
  if (cidr->address == cidr->first()) return range;
  return fail(ErrorKind::invalid,
              "has '" + text + "'; write " + Cidr{cidr->first(), cidr->prefix}.str() +
                  " for the range, or " + cidr->address.str() + " for one client");
}

}  // namespace

Result<std::vector<std::string>> parse_client_ranges(std::string_view list) {
  std::set<std::string> ranges;
  for (const std::string& text : split(list, ',')) {
    SKEP_TRY_ASSIGN(std::string range, allowed_range(std::string(trimmed(text))));
    ranges.insert(std::move(range));
    if (ranges.size() > kAllowedRangesMax)
      return fail(ErrorKind::invalid, "has more than 256 ranges; use wider ones");
  }
  return std::vector<std::string>(ranges.begin(), ranges.end());
}

Result<std::vector<std::string>> allowed_clients(const Labels& labels) {
  const auto label = labels.find(std::string(kAllowLabel));
  if (label == labels.end()) return std::vector<std::string>();
  const Result<std::vector<std::string>> ranges = parse_client_ranges(label->second);
  return ranges ? ranges : wrong_allow_label(ranges.error().message);
}

Status validate_allowed_clients(const Labels& labels, const TaskSpec& task) {
  SKEP_TRY_ASSIGN(const std::vector<std::string> ranges, allowed_clients(labels));
  if (ranges.empty() || !joins(task, kHostNetwork)) return {};
  return wrong_allow_label("has no effect on the host network; use the node's firewall");
}

std::vector<std::string> stored_allowed_clients(const Labels& labels) {
  return allowed_clients(labels).value_or(std::vector<std::string>(1, kNoClient));
}

bool is_allowed(const std::vector<std::string>& allowed, Ipv4 client) {
  return allowed.empty() || std::ranges::any_of(allowed, [client](const std::string& range) {
           const std::optional<Cidr> cidr = Cidr::parse(range);
           return cidr.has_value() && cidr->contains(client);
         });
}

std::vector<std::string> allowed_ipv4(const std::vector<std::string>& allowed) {
  std::vector<std::string> ranges = allowed;
  std::erase_if(ranges, [](const std::string& range) { return !Cidr::parse(range).has_value(); });
  if (!allowed_ipv6(allowed).empty() && !is_allowed(allowed, kRelaySource))
    ranges.push_back(kRelaySource.str() + "/32");
  return ranges;
}

std::vector<std::string> allowed_ipv6(const std::vector<std::string>& allowed) {
  if (allowed.empty()) return std::vector<std::string>(1, "::/0");
  std::vector<std::string> ranges = allowed;
  std::erase_if(ranges, [](const std::string& range) { return Cidr::parse(range).has_value(); });
  if (is_allowed(allowed, Ipv4{0x7f000001})) ranges.emplace_back("::1/128");
  return ranges;
}

}  // namespace skep::model
