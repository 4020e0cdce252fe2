// The rules that cases test, each with the message that a failing case prints.
//
// Numbered rules belong to the platform. A kind's case cites a section of the contract instead
// ("volume.h publish") and supplies its own message. This file only names rules; it checks nothing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

namespace skep::conformance {

struct Rule {
  std::string_view id;        // "11", or "volume.h publish"
  std::string_view sentence;  // what must hold, for a driver's author
};

// The rule with this number. Requires: a driver (and not only a host) can break it.
const Rule& rule(int number);

}  // namespace skep::conformance
