// Entries are split into pages by their serialized size.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/numbered_call.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <nlohmann/json.hpp>

namespace skep::drivers {
namespace {

// Leaves space for the members around the entries.
constexpr size_t kPageBytesMax = SKEP_REQUEST_MAX - 1024;
// Other handlers run after this much text, which takes a few milliseconds to write.
constexpr size_t kBytesPerTurn = 64 << 10;

int64_t read_generation(const json& document) {
  return document.at("generation").get<int64_t>();
}

// `entries` are JSON values with commas between them.
std::string page_text(const json& members, const std::string& entries) {
  std::string text = to_text(members);
  if (!entries.empty()) text.insert(text.size() - 1, R"(,"upsert":[)" + entries + "]");
  return text;
}

boost::asio::awaitable<std::vector<std::string>> pages_of(const SetName& set,
                                                          NumberedChange<LazyDocument> change) {
  const auto loop = co_await boost::asio::this_coro::executor;
  json members = {{"base_generation", change.base_generation},
                  {"generation", change.generation},
                  {"more", true}};
  if (!set.member.empty()) members[set.member] = set.id;
  std::vector<std::string> pages;
  std::string entries;
  size_t bytes_in_turn = 0;
  for (LazyDocument& document : change.upsert) {
    const std::string text = to_text(std::exchange(document, nullptr)());
    if (!entries.empty() && entries.size() + text.size() > kPageBytesMax)
      pages.push_back(page_text(members, std::exchange(entries, "")));
    entries += (entries.empty() ? "" : ",") + text;
    bytes_in_turn += text.size();
    if (bytes_in_turn < kBytesPerTurn) continue;
    bytes_in_turn = 0;
    co_await boost::asio::post(loop, boost::asio::use_awaitable);
  }
  members.erase("more");
  if (!change.remove.empty()) members["remove"] = change.remove;
  pages.push_back(page_text(members, entries));
  co_return pages;
}

}  // namespace

boost::asio::awaitable<Result<int64_t>> apply_documents(Plugin& plugin,
                                                        const host::Operation& operation,
                                                        SetName set,
                                                        NumberedChange<LazyDocument> change) {
  const bool full = change.base_generation == 0;
  std::vector<std::string> pages = co_await pages_of(set, std::move(change));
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
