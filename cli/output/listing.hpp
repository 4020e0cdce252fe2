// Output code shared by every `ls`: prints rows of named fields as a table, as ids, as JSON lines,
// or through a --format template.
//
// A row is a JSON object whose keys are the names that templates use. The columns select the fields
// that appear in the table and give their headings.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/json.hpp"
#include "core/base/result.hpp"

namespace skep::cli {

struct Column {
  std::string heading;  // "CURRENT STATE"
  std::string field;    // "CurrentState"
};

struct ListingOptions {
  bool quiet = false;  // only the field "ID"
  std::optional<std::string> format;
};

// Sorts rows by the text at `path`, so that "web2" precedes "web10". Equal rows keep their order.
void sort_rows(std::vector<Json>& rows, std::string_view path);

// Prints `rows` to stdout.
Status print_listing(const std::vector<Column>& columns, const std::vector<Json>& rows,
                     const ListingOptions& options);

// Prints inspected objects: as one JSON array, as JSON lines ("json"), or through a template.
Status print_objects(const std::vector<Json>& objects, const std::optional<std::string>& format);

// Prints each of the answer's "Warnings" to stderr.
void print_warnings_of(const Json& answer);

// Formats labels for a row: "a=1,b=2".
std::string labels_text(const Json& labels);

// --- tables
//
// Prints columns like docker's lists: left-aligned, three spaces apart, at least ten characters
// wide, with no padding after the last one.
//
// Debian packages no C++ table printer; libsmartcols fits columns to the terminal, which docker's
// lists don't. Width is counted in code points.

using TableRow = std::vector<std::string>;

// Formats `rows` as a table, with a newline after each row. Rows may differ in length.
std::string format_table(const std::vector<TableRow>& rows);

}  // namespace skep::cli
