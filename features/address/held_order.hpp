// The order that a node obeys, as skepd and its companion both see it.
//
// It is kept in the run folder. So announcing goes on without a leader, and a machine that has rebooted claims nothing
// until it is told to. If both programs write at once, the leader's next order sets that right.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/address/rules/orders.hpp"

namespace skep::address {

// `ADDRESS,EPOCH,KIND` for each address, where KIND is lan, new or routed. None needs escaping.
std::vector<std::string> words_of(const Order& order);
Order order_of(const std::vector<std::string>& words);

Order stored_order(const std::string& run_dir);
Status store_order(const std::string& run_dir, const Order& order);
bool has_lan_address(const Order& order);

// Removes the machine's floating addresses that `order` lacks.
Result<Refusals> drop_others(const Order& order);
// Also stores `order`, if that has worked.
Status keep_only(const std::string& run_dir, const Order& order);

}  // namespace skep::address
