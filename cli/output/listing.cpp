// Prints the output of `ls` (as a table, ids, JSON or by template) and of `inspect` commands.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/listing.hpp"

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/output/format.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr size_t kColumnCharactersMin = 10;
constexpr size_t kGapCharacters = 3;

size_t characters(const std::string& text) {
  return static_cast<size_t>(std::ranges::count_if(
      text, [](char c) { return (static_cast<unsigned char>(c) & 0xC0) != 0x80; }));
}

void put(const std::string& text) {
  std::fwrite(text.data(), 1, text.size(), stdout);
}

void print_columns(const std::vector<Column>& columns, const std::vector<Json>& rows) {
  std::vector<TableRow> table(1);
  for (const Column& column : columns) table.front().push_back(column.heading);
  for (const Json& row : rows) {
    TableRow& cells = table.emplace_back();
    for (const Column& column : columns)
      cells.push_back(model::printable(text_at(row, "/" + column.field)));
  }
  put(format_table(table));
}

}  // namespace

void sort_rows(std::vector<Json>& rows, std::string_view path) {
  std::stable_sort(rows.begin(), rows.end(), [path](const Json& a, const Json& b) {
    return natural_less(text_at(a, path), text_at(b, path));
  });
}

Status print_listing(const std::vector<Column>& columns, const std::vector<Json>& rows,
                     const ListingOptions& options) {
  constexpr std::string_view kTable = "table";
  const std::string format = options.format.value_or("table");
  if (options.quiet && (format == kTable || format == "raw")) {
    for (const Json& row : rows) put(text_at(row, "/ID") + "\n");
    return {};
  }
  if (format == kTable || format.empty()) {
    print_columns(columns, rows);
    return {};
  }
  if (format == "json") {
    // Keys are sorted by name as in docker, not in column order.
    for (const Json& row : rows) put(parse_json(compact(row)).dump() + "\n");
    return {};
  }
  const bool as_table = format.starts_with("table ");
  SKEP_TRY_ASSIGN(const Format layout,
                  Format::parse(as_table ? format.substr(kTable.size() + 1) : format));
  std::vector<TableRow> table;
  if (as_table) {
    Json names = Json::object();
    for (const Column& column : columns) names[column.field] = column.heading;
    table.push_back(model::split(layout.header(names), '\t'));
  }
  for (const Json& row : rows) {
    SKEP_TRY_ASSIGN(const std::string line, layout.print(row));
    if (as_table) {
      table.push_back(model::split(line, '\t'));
    } else {
      put(line + "\n");
    }
  }
  if (as_table) put(format_table(table));
  return {};
}

Status print_objects(const std::vector<Json>& objects, const std::optional<std::string>& format) {
  if (!format || format->empty()) {
    put(indented(Json(objects)) + "\n");
    return {};
  }
  if (*format == "json") {
    for (const Json& object : objects) put(compact(object) + "\n");
    return {};
  }
  SKEP_TRY_ASSIGN(const Format layout, Format::parse(*format));
  for (const Json& object : objects) {
    Result<std::string> line = layout.print(object);
    if (!line && object.contains("Id")) {
      // Docker's templates also read Go's struct, in which that field is ID.
      Json in_go = object;
      in_go["ID"] = object["Id"];
      line = layout.print(in_go);
    }
    SKEP_TRY(line);
    put(*line + "\n");
  }
  return {};
}

void print_warnings_of(const Json& answer) {
  for (const Json& warning : array_at(answer, "/Warnings")) {
    if (warning.is_string())
      std::fprintf(stderr, "WARNING: %s\n", model::printable(warning.get<std::string>()).c_str());
  }
}

std::string labels_text(const Json& labels) {
  std::string text;
  for (const auto& [key, value] : labels.items()) {
    model::append_item(text, ",", key + "=" + (value.is_string() ? std::string(value) : ""));
  }
  return text;
}

std::string format_table(const std::vector<TableRow>& rows) {
  std::vector<size_t> widths;
  for (const TableRow& row : rows) {
    widths.resize(std::max(widths.size(), row.size()), kColumnCharactersMin);
    for (size_t i = 0; i + 1 < row.size(); ++i) {
      widths[i] = std::max(widths[i], characters(row[i]) + kGapCharacters);
    }
  }
  std::string out;
  for (const TableRow& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) {
      out += row[i];
      if (i + 1 < row.size()) out.append(widths[i] - characters(row[i]), ' ');
    }
    out += '\n';
  }
  return out;
}

}  // namespace skep::cli
