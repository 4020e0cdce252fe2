// The long syntax that --mount, --network and --publish share: "key=value,key=value".
//
// The value is one CSV record: a field in double quotes may contain commas, and a doubled quote
// inside it is a literal quote. Keys are case-insensitive. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/result.hpp"

namespace skep::cli {

// The fields of the record, without their quotes. Errors: invalid, for a misplaced quote.
Result<std::vector<std::string>> fields_of(const std::string& text);

struct OptionPair {
  std::string key;  // in lower case
  std::string value;
};

// Splits a record whose fields are all "key=value". Errors: invalid, also for any other field.
Result<std::vector<OptionPair>> pairs_of(const std::string& text);

}  // namespace skep::cli
