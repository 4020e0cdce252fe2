// Formats a table in two passes: it measures each column's widest cell, and then writes the lines.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/table.hpp"

#include <algorithm>

namespace skep::cli {
namespace {

constexpr size_t kColumnCharactersMin = 10;
constexpr size_t kGapCharacters = 3;

size_t characters(const std::string& text) {
  return static_cast<size_t>(std::ranges::count_if(
      text, [](char c) { return (static_cast<unsigned char>(c) & 0xC0) != 0x80; }));
}

}  // namespace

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
