// Prints JSON for a client. Names, labels and messages may not be valid UTF-8, and for such text a
// plain dump() throws. Here the bad bytes are replaced.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

namespace skep::api {

// Serializes an nlohmann::json or nlohmann::ordered_json compactly, replacing invalid UTF-8.
template <class Json>
std::string json_text(const Json& json) {
  return json.dump(-1, ' ', /*ensure_ascii=*/false, Json::error_handler_t::replace);
}

// Serializes `json` with a trailing newline, as one line of a streamed response.
template <class Json>
std::string json_line(const Json& json) {
  return json_text(json) + "\n";
}

}  // namespace skep::api
