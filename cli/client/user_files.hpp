// Reads the text files that a user names on the command line. "-" is standard input.
//
// core/base/text_file.hpp has the rules. All errors are `invalid`, and name the file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/variables_file.hpp"

namespace skep::cli {

Result<std::string> read_text_file(const std::string& path, size_t bytes_max = 16 << 20);

Result<std::vector<model::Assignment>> read_variables_file(const std::string& path,
                                                           model::Dialect dialect);

// A provider's keys as the API takes them: a line of NAME='VALUE' for each.
Result<std::string> read_provider_keys(const std::string& path);

}  // namespace skep::cli
