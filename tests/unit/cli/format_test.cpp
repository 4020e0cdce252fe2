// Tests the output of lists: --format templates, the layout of tables, and the order of tasks.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands/task_rows.hpp"
#include "cli/output/format.hpp"
#include "cli/output/listing.hpp"

using namespace skep::cli;

namespace {

const char* const kObject =
    R"({"ID":"abc","Spec":{"Name":"web","Labels":{"a.b":"c"},"Ports":[80,443]},
  "Networks":{"x":{"Address":"10.0.0.1"},"y":{"Address":"10.0.0.2"}},"Empty":[]})";

std::string printed(std::string_view text) {
  const auto made = Format::parse(text);
  if (!made) return "refused: " + made.error().message;
  const auto out = made->print(Json::parse(kObject));
  return out ? *out : "failed: " + out.error().message;
}

}  // namespace

TEST_CASE("fields, JSON, index, and escaped tabs") {
  CHECK(printed("{{.ID}}\\t{{ .Spec.Name }}") == "abc\tweb");
  CHECK(printed("{{json .Spec.Labels}}") == R"({"a.b":"c"})");
  CHECK(printed("{{index .Spec.Labels \"a.b\"}}") == "c");
  CHECK(printed("{{.Spec.Ports}}") == "[80 443]");
  CHECK(printed("{{.Spec.Labels}}") == "map[a.b:c]");
  CHECK(printed("{{upper .Spec.Name}}{{len .Spec.Ports}}") == "WEB2");
}

TEST_CASE("docker's functions for output") {
  CHECK(printed(R"({{join (split "a.b.c" ".") "-"}} {{join .Spec.Ports ","}})") == "a-b-c 80,443");
  CHECK(printed(R"({{truncate .ID 2}}{{pad .ID 1 2}}{{title "a bC" }} {{lower "A"}})") ==
        "ab abc  A BC a");
  CHECK(printed(R"({{json "a\"\x01"}} {{json .Empty}} {{json .Spec.Nope}})") ==
        R"("a\"\u0001" [] null)");
}

TEST_CASE("range and if print their bodies") {
  CHECK(printed("{{range .Networks}}{{.Address}} {{end}}") == "10.0.0.1 10.0.0.2 ");
  CHECK(printed("{{range .Empty}}x{{else}}none{{end}}") == "none");
  CHECK(printed("{{if .Empty}}yes{{else}}no{{end}}") == "no");
}

TEST_CASE("a missing field is an error at the top level and no value below it") {
  CHECK(printed("{{.Nope}}").starts_with("failed: "));
  CHECK(printed("{{.Spec.Nope}}") == "<no value>");
}

TEST_CASE("bad syntax is rejected") {
  CHECK(printed("{{.ID | nope}}").starts_with("refused: "));
  CHECK(printed("{{if .ID}}x").starts_with("refused: "));
  CHECK(printed("{{.ID").starts_with("refused: "));
  CHECK(printed("x{{end}}").starts_with("refused: "));
}

TEST_CASE("a table heading is the column's, or the upper-case field name as in docker") {
  const Json names = Json::parse(R"({"Name":"VOLUME NAME"})");
  CHECK(Format::parse("{{.Name}}\\t{{.Size}}\\t{{.CreatedAt}}\\t{{.ID}}")->header(names) ==
        "VOLUME NAME\tSIZE\tCREATED AT\tID");
}

TEST_CASE("columns are as wide as their widest cell plus three spaces, and at least ten") {
  CHECK(format_table({{"ID", "A LONG HEADING", "PORTS"}, {"abcdefghijkl", "x", ""}}) ==
        "ID             A LONG HEADING   PORTS\n"
        "abcdefghijkl   x                \n");
  CHECK(format_table({{"ID", "NAME"}}) == "ID        NAME\n");
}

TEST_CASE("width is counted in characters, not bytes") {
  CHECK(format_table({{"0123456789…", "B"}, {"01234567890", "C"}}) ==
        "0123456789…   B\n01234567890   C\n");
}

TEST_CASE("a slot's earlier tasks are listed below its current one") {
  std::vector<TaskLine> lines = {{"web.10", "2026-01-01T00:00:00Z", 0},
                                 {"web.2", "2026-01-01T00:00:00Z", 1},
                                 {"web.2", "2026-01-01T00:00:09.5Z", 2},
                                 {"web.2", "2026-01-01T00:00:09.45Z", 3}};
  arrange(lines, skep::cli::HistoryMark::branch);
  std::vector<size_t> order;
  std::vector<std::string> names;
  for (const TaskLine& line : lines) {
    order.push_back(line.index);
    names.push_back(line.name);
  }
  CHECK(order == std::vector<size_t>{2, 3, 1, 0});
  CHECK(names == std::vector<std::string>{"web.2", " \\_ web.2", " \\_ web.2", "web.10"});
}
