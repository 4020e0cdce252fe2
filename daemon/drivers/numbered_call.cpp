// Entries are split into pages by their serialized size.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/numbered_call.hpp"

#include <nlohmann/json.hpp>

namespace skep::drivers {
namespace {

// Leaves space for the members around the entries.
constexpr size_t kPageBytesMax = SKEP_REQUEST_MAX - 1024;

int64_t read_generation(const json& document) {
  return document.at("generation").get<int64_t>();
}

std::vector<std::string> pages_of(const SetName& set, NumberedChange<json> change) {
  json page = {{"base_generation", change.base_generation}, {"generation", change.generation}};
  if (!set.member.empty()) page[set.member] = set.id;
  std::vector<std::string> pages;
  size_t bytes = 0;
  for (json& entry : change.upsert) {
    const size_t size = to_text(entry).size() + 1;
    if (bytes > 0 && bytes + size > kPageBytesMax) {
      page["more"] = true;
      pages.push_back(to_text(page));
      page.erase("upsert");
      bytes = 0;
    }
    page["upsert"].push_back(std::move(entry));
    bytes += size;
  }
  page.erase("more");
  if (!change.remove.empty()) page["remove"] = change.remove;
  pages.push_back(to_text(page));
  return pages;
}

}  // namespace

boost::asio::awaitable<Result<int64_t>> apply_documents(Plugin& plugin,
                                                        const host::Operation& operation,
                                                        SetName set, NumberedChange<json> change) {
  const bool full = change.base_generation == 0;
  std::vector<std::string> pages = pages_of(set, std::move(change));
  if (!full && (pages.size() > 1 || pages.front().size() > SKEP_REQUEST_MAX)) {
    co_return fail(ErrorKind::precondition, "the difference is too large for one message");
  }
  CallOptions options;
  options.deadline_ms = operation.deadline_ms;
  int64_t in_force = 0;
  for (std::string& page : pages) {
    SKEP_CO_TRY_ASSIGN(in_force, co_await ask(plugin, operation, set.id, std::move(page), options,
                                              &read_generation));
  }
  co_return in_force;
}

}  // namespace skep::drivers
