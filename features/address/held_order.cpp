// The file has a line for each address.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/held_order.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "features/address/interfaces.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::address {
namespace {

constexpr char kOrderFile[] = "/floating-addresses";

}  // namespace

std::vector<std::string> words_of(const Order& order) {
  std::vector<std::string> words;
  for (const Order::Address& one : order.addresses)
    words.push_back(fmt::format("{},{},{}", one.ip.str(), one.epoch,
                                one.is_new      ? "new"
                                : one.is_on_lan ? "lan"
                                                : "routed"));
  return words;
}

Order order_of(const std::vector<std::string>& words) {
  Order order;
  for (const std::string& text : words) {
    const std::vector<std::string> parts = model::split(text, ',');
    const auto ip = parts.size() == 3 ? model::Ipv4::parse(parts[0]) : std::nullopt;
    if (ip)
      order.addresses.push_back({*ip, parts[2] != "routed", parts[2] == "new",
                                 model::parse_number<uint64_t>(parts[1]).value_or(0)});
  }
  return order;
}

Order stored_order(const std::string& run_dir) {
  return order_of(model::split(os::read_or_empty(run_dir + kOrderFile), '\n'));
}

Status store_order(const std::string& run_dir, const Order& order) {
  if (order.addresses == stored_order(run_dir).addresses) return {};
  SKEP_TRY(
      os::replace_file(run_dir + kOrderFile, model::join(words_of(order), "\n"), {.sync = false}));
  return {};
}

bool has_lan_address(const Order& order) {
  return std::ranges::any_of(order.addresses, &Order::Address::is_on_lan);
}

Result<Refusals> drop_others(const Order& order) {
  SKEP_TRY_ASSIGN(const auto held, held_addresses());
  Refusals refusals;
  for (const auto& [ip, label] : held) {
    if (std::ranges::count(order.addresses, ip, &Order::Address::ip) > 0) continue;
    if (const Status removed = remove_address(label, ip); !removed)
      refusals.emplace(ip, removed.error());
  }
  return refusals;
}

Status keep_only(const std::string& run_dir, const Order& order) {
  SKEP_TRY_ASSIGN(const Refusals refusals, drop_others(order));
  return refusals.empty() ? store_order(run_dir, order) : fail(refusals.begin()->second);
}

}  // namespace skep::address
