// The driver's nftables tables in one network namespace.
//
// The rules are the same for any number of services. Per-service data is stored as set or map
// elements, so a change's cost is proportional to its size. Sets with the `dynamic` flag are filled
// by packets; they are flow state, and like counters are neither compared nor flushed.
//
// Throws sdk::Failure. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sdk/net/nftables.hpp"

namespace skep::lb_ipvs {

struct Element {
  std::string set;   // in the table of the family ip
  std::string text;  // as nftables lists it, but protocols as numbers: "80", or "KEY : VALUE"

  auto operator<=>(const Element&) const = default;
};
using Elements = std::set<Element>;

// Maps an nftables family, such as "ip" or "netdev", to the text inside the braces of its table.
using Tables = std::map<std::string, std::string>;

// Replaces each $NAME in `text`.
std::string filled(std::string text, const std::map<std::string, std::string>& values);

// The driver's nftables tables in the network namespace of the thread that creates this object.
class Rules {
 public:
  struct Listing {
    std::string rules;  // without counter values and other state that traffic changes
    Elements elements;
    std::map<std::string, std::vector<std::string>> learned;  // the elements of each dynamic set
    std::map<std::string, int64_t> counters;                  // the packets of each named counter
  };

  // Reads the driver's table of this family from the kernel. Empty if there is no such table.
  Listing list(const std::string& family);
  // Replaces all rules and elements in one transaction.
  void install(const Tables& tables, const Elements& elements);
  // These add `elements` to the nftables sets, or remove them, skipping any that are also in
  // `except`. Requires: install() was called.
  void add(const Elements& elements, const Elements& except);
  void remove(const Elements& elements, const Elements& except);
  // One message for each way in which the kernel differs from the installed rules and these
  // elements.
  std::vector<std::string> drift(const Elements& elements);
  // Removes the tables from the kernel, even if an earlier driver installed them.
  void uninstall();

 private:
  net::Nftables nftables_;
  Tables installed_;  // as the kernel listed them, without elements
};

}  // namespace skep::lb_ipvs
