// Stands in for linux_tools.cpp in a build of the client alone. Each of those commands says where it can be had.
// SPDX-License-Identifier: Apache-2.0
#include "cli/linux_tools.hpp"

namespace skep::cli {
namespace {

constexpr char kNeedsLinux[] =
    "this build is only a client: run that with skep's archive for Linux";

}  // namespace

std::string_view add_linux_tools(Grammar& grammar, const Command& plugins) {
  grammar.root().leave_out("playground", kNeedsLinux);
  plugins.leave_out("new run test", kNeedsLinux);
  return {};
}

Result<int> inspect_plugin_file(const std::string&, const ShowReport&) {
  return fail(ErrorKind::precondition, kNeedsLinux);
}

}  // namespace skep::cli
