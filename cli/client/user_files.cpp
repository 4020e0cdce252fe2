// Does the I/O for the pure readers of text and of variables.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/user_files.hpp"

#include <fmt/core.h>
#include <unistd.h>

#include "core/base/text_file.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

std::string name_in_errors(const std::string& path) {
  return path == "-" ? "standard input" : path;
}

}  // namespace

Result<std::string> read_text_file(const std::string& path, size_t bytes_max) {
  const std::string name = name_in_errors(path);
  const os::Result<std::string> bytes = path == "-"
                                            ? os::read_up_to(STDIN_FILENO, bytes_max + 1, name)
                                            : os::read_file(path, {.bytes_max = bytes_max});
  if (bytes ? bytes->size() > bytes_max : bytes.error().number == EFBIG)
    return fail(ErrorKind::invalid, fmt::format("{} is over {} KiB", name, bytes_max >> 10));
  SKEP_TRY(or_error(ErrorKind::invalid, bytes));
  return model::text_of_file(name, *bytes);
}

Result<std::vector<model::Assignment>> read_variables_file(const std::string& path,
                                                           model::Dialect dialect) {
  SKEP_TRY_ASSIGN(const std::string text, read_text_file(path));
  return model::parse_variables_file(name_in_errors(path), text, dialect);
}

Result<std::string> read_provider_keys(const std::string& path) {
  SKEP_TRY_ASSIGN(const auto keys, read_variables_file(path, model::Dialect::keys));
  std::string lines;
  for (const model::Assignment& key : keys) {
    if (key.value->find_first_of("\r\n") != std::string::npos)
      return fail(ErrorKind::invalid,
                  fmt::format("{}:{}: a key must be one line; to keep \\n in it, use single quotes",
                              name_in_errors(path), key.line));
    lines += fmt::format("{}='{}'\n", key.name, *key.value);
  }
  return lines;
}

}  // namespace skep::cli
