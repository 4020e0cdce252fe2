// Hands each changed row to its sentences, and gives the entries their ids.
// SPDX-License-Identifier: Apache-2.0
#include "features/history/rules/timeline.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"

namespace skep::history {
namespace {

constexpr size_t kTextBytesMax = 600;  // a node or a user may have chosen parts of it
constexpr size_t kNamesListedMax = 3;

std::string id_of(std::string_view text) {
  return fmt::format("{:016x}", model::fnv1a(text));
}

}  // namespace

model::Labels Entry::attributes() const {
  constexpr const char* kLevels[] = {"info", "ok", "warning", "critical"};
  model::Labels all = {{"kind", kind},
                       {"level", kLevels[static_cast<size_t>(level)]},
                       {"text", text},
                       {"service", service},
                       {"stack", stack},
                       {"node", node},
                       {"task", task ? task.str() : ""},
                       {"count", count > 1 ? std::to_string(count) : ""}};
  std::erase_if(all, [](const auto& one) { return one.second.empty(); });
  return all;
}

void Story::add(Entry entry) {
  entry.text = model::printable(entry.text);
  if (entry.text.size() > kTextBytesMax)
    entry.text = model::printable(entry.text.substr(0, kTextBytesMax)) + "...";
  if (!entry.text.ends_with('.')) entry.text += '.';
  const bool repeats = !entry.id.empty();
  entry.id = id_of(repeats ? entry.id
                           : fmt::format("{} {}", applied.time.unix_ns, entry.stack + entry.text));
  const auto [place, is_new] = places_.try_emplace(entry.id, entries_.size());
  if (is_new) {
    entries_.push_back(std::move(entry));
  } else if (repeats) {
    ++entries_[place->second].count;
  }
}

std::string Story::node_name(model::NodeId id) const {
  const store::Row<model::Node> node = view.node(id);
  return node ? node->shown_name() : "a removed node";
}

std::vector<Entry> tell(const store::Applied& applied, const store::View& view) {
  Story story(applied, view);
  for (const store::RowChange& change : applied.changes) {
    std::visit(
        [&](const auto& replaced) {
          if constexpr (requires { tell(story, replaced); }) tell(story, replaced);
        },
        change);
  }
  // The rows come in the order of their types, but a cause should precede what follows from it.
  std::vector<Entry> entries = story.take();
  std::ranges::stable_sort(entries, {}, [](const Entry& one) {
    return std::tuple(one.kind != "node", one.kind != "crash", one.level != Entry::Level::critical);
  });
  return entries;
}

Entry tell_sudden_stop(const std::string& node, model::WallTime time, model::WallTime now) {
  return {.kind = "node",
          .level = Entry::Level::warning,
          .text = fmt::format("Some time after this, skepd on {} stopped without warning, as in a "
                              "power cut. It was away for up to {}.",
                              model::printable(node), span_text(now - time)),
          .name = node,
          .node = node,
          .id = id_of(fmt::format("{} {}", time.unix_ns, node))};
}

std::string listed(const std::set<std::string>& names) {
  std::vector<std::string> shown(names.begin(), names.end());
  if (shown.size() > kNamesListedMax + 1) {
    shown.resize(kNamesListedMax);
    shown.push_back(fmt::format("{} more", names.size() - kNamesListedMax));
  }
  if (shown.size() < 2) return model::join(shown, "");
  const std::string last = shown.back();
  shown.pop_back();
  return model::join(shown, ", ") + " and " + last;
}

std::string span_text(model::Nanoseconds span) {
  using std::chrono::ceil;
  span = std::max(span, model::Nanoseconds());
  if (span < std::chrono::minutes(2))
    return fmt::format("{} s", ceil<std::chrono::seconds>(span).count());
  if (span < std::chrono::hours(2))
    return fmt::format("{} min", ceil<std::chrono::minutes>(span).count());
  if (span < std::chrono::days(2))
    return fmt::format("{} h", ceil<std::chrono::hours>(span).count());
  return fmt::format("{} days", ceil<std::chrono::days>(span).count());
}

}  // namespace skep::history
