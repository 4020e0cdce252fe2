// `skep events`: streams the timeline in sentences or, with a filter or a format, Docker's events.
// SPDX-License-Identifier: Apache-2.0
#include <array>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>

#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/format.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

struct EventsOptions {
  Strings filters;
  std::optional<std::string> since;
  std::optional<std::string> until;
  std::optional<std::string> format;
};

std::string local_time(model::WallTime time, const char* layout) {
  const std::time_t seconds = time.unix_ns / 1'000'000'000;
  std::tm parts{};
  std::array<char, 32> text{};
  localtime_r(&seconds, &parts);
  return {text.data(), std::strftime(text.data(), text.size(), layout, &parts)};
}

std::string timeline_line(const Json& event) {
  const std::string count = text_at(event, "/Actor/Attributes/count");
  const model::WallTime last = model::time_or_unset(text_at(event, "/Actor/Attributes/last"));
  std::string line = local_time({integer_at(event, "/timeNano")}, "%Y-%m-%d %H:%M:%S  ") +
                     text_at(event, "/Actor/Attributes/text");
  if (!count.empty())
    line += " (" + count + " times" + (last ? local_time(last, ", until %H:%M:%S") : "") + ")";
  return model::printable(line);
}

std::string event_line(const Json& event) {
  if (text_at(event, "/Type") == "timeline") return timeline_line(event);
  std::string attributes;
  for (const auto& [key, value] : value_at(event, "/Actor/Attributes").items()) {
    if (!value.is_string()) continue;
    model::append_item(attributes, ", ", key + "=" + value.get<std::string>());
  }
  return model::time_text_nine(model::WallTime{integer_at(event, "/timeNano")}) + " " +
         text_at(event, "/Type") + " " + text_at(event, "/Action") + " " +
         text_at(event, "/Actor/ID") + (attributes.empty() ? "" : " (" + attributes + ")");
}

// Docker's templates read Go's struct, which has these fields in every event, under other names than the JSON.
Result<std::string> formatted(const Format& layout, Json event) {
  if (Result<std::string> shown = layout.print(event)) return shown;  // as for `{{json .}}`
  for (const auto& [name, path] : {std::pair("Status", "/status"), std::pair("ID", "/id"),
                                   std::pair("From", "/from"), std::pair("Scope", "/scope")})
    event[name] = text_at(event, path);
  event["Time"] = integer_at(event, "/time");
  event["TimeNano"] = integer_at(event, "/timeNano");
  return layout.print(event);
}

Result<int> watch(const EventsOptions& options, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::string filters, filters_value(options.filters));
  std::string path = "/events?filters=" + filters;
  if (options.filters.empty() && !options.format) path += "&prefer=timeline";
  for (const auto& [name, value] :
       {std::pair("since", options.since), std::pair("until", options.until)}) {
    if (!value) continue;
    SKEP_TRY_ASSIGN(const std::string moment, parse_moment(*value, now()));
    path += std::string("&") + name + "=" + moment;
  }
  std::optional<Format> layout;
  if (options.format && *options.format != "json") {
    SKEP_TRY_ASSIGN(layout, Format::parse(*options.format));
  }
  Status printed;
  SKEP_TRY(daemon.stream_lines(Method::get, path, [&](std::string_view text) {
    const Json event = parse_json<Json>(text);
    if (event.is_discarded()) return true;
    std::string line = options.format ? compact(event) : event_line(event);
    if (layout) {
      Result<std::string> shown = formatted(*layout, event);
      if (!shown) {
        printed = fail(shown.error());
        return false;
      }
      line = std::move(*shown);
    }
    std::printf("%s\n", line.c_str());
    std::fflush(stdout);
    return true;
  }));
  SKEP_TRY(printed);
  return 0;
}

}  // namespace

void add_event_commands(Command root, const Daemon& daemon) {
  const Command command = root.command("events", "Show what has happened, and what happens next");
  EventsOptions& options = command.own<EventsOptions>();
  command.filters(options.filters);
  command.text("--since", options.since, "string", "Show all events created since timestamp");
  command.text("--until", options.until, "string", "Stream events until this timestamp");
  command.text("--format", options.format, "string", "Format output: 'json' or a Go template");
  command.run([&](const Strings&) { return watch(options, daemon); });
}

}  // namespace skep::cli
