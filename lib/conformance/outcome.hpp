// The result of one driver call in a conformance test, with all that a failed check prints of it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "lib/host/catalog.hpp"
#include "skep/abi.h"

namespace skep::conformance {

using json = nlohmann::json;

struct Outcome {
  const host::Operation* operation = nullptr;
  std::string request;    // as it was sent
  bool answered = false;  // false: the kit timed out, and status is SKEP_E_DEADLINE
  skep_status status = SKEP_E_INTERNAL;
  std::string error;       // the driver's message, or how a lost helper died
  std::string reply_text;  // the reply, or the error's optional detail
  json reply;              // parsed reply_text; null if not JSON
  int64_t took_ms = 0;

  bool ok() const { return answered && status == SKEP_OK; }
  // Whether the helper process, which runs the driver, died during the call.
  bool lost() const { return status == SKEP_E_PLUGIN_LOST; }
  // A string field of the reply. Empty if it is absent or has another type.
  std::string text(std::string_view member) const;
  // A field of the reply; null when it is absent.
  json field(std::string_view name) const;
};

// The name of a status, such as "SKEP_E_BUSY" or "SKEP_OK". An unknown code is shown as a number.
std::string status_name(skep_status status);
// A one-line description: "BUSY: held by c1", "OK {...}", "no answer within 5000 ms".
std::string described(const Outcome& outcome);
// Fits text on one line: escapes control characters and truncates to `max` bytes.
std::string shortened(std::string_view text, size_t max = 300);

}  // namespace skep::conformance
