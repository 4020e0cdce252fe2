// `skep stack outdated`.
// SPDX-License-Identifier: Apache-2.0
#include "features/image_notices/feature.hpp"

#include <nlohmann/json.hpp>

#include "cli/features.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/printable.hpp"

namespace skep::image_notices {
namespace {

void add_outdated(cli::Command group, const cli::Daemon& daemon) {
  const cli::Command command =
      group.command("outdated", "List the services whose image's tag has moved on");
  cli::ListingOptions& listing = command.own<cli::ListingOptions>();
  command.list_format(listing.format);
  command.run([&](const cli::Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const cli::Json answer, daemon.post_without_timeout("/skep/v1/image-check"));
    std::vector<cli::Json> rows;
    for (const auto& one : cli::value_at(answer, "/Outdated").items())
      rows.push_back({{"Name", one.key()}, {"Image", one.value()}});
    SKEP_TRY(cli::print_listing({{"SERVICE", "Name"}, {"IMAGE", "Image"}}, rows, listing));
    const cli::Json& unknown = cli::value_at(answer, "/Unknown");
    for (const auto& one : unknown.items())
      cli::say(
          model::printable("can't look " + one.key() + " up: " + cli::text_at(one.value(), "")),
          stderr);
    return unknown.empty() ? 0 : 1;
  });
}

}  // namespace

constinit const CliFeature kCli{
    .add_stack_commands = &add_outdated,
    .examples = R"(# See which services a deploy would give a newer build
skep stack outdated
)"};

}  // namespace skep::image_notices
