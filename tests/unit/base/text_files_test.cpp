// A file as an editor or a web page leaves it reads like a clean one, or is refused with its line and cause.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/base/text_file.hpp"
#include "core/base/variables_file.hpp"

namespace skep::model {
namespace {

using namespace std::string_literals;

// The assignments as "NAME=VALUE|", or the error.
std::string variables_in(const std::string& bytes, Dialect dialect) {
  const Result<std::vector<Assignment>> all = parse_variables_file("f", bytes, dialect);
  if (!all) return all.error().message;
  std::string shown;
  for (const Assignment& one : *all) shown += one.name + (one.value ? "=" + *one.value : "") + "|";
  return shown;
}

TEST_CASE("each dialect reads an ordinary file like a clean one") {
  const Dialect dialect = GENERATE(Dialect::compose, Dialect::keys, Dialect::docker);
  const std::string bytes = GENERATE(as<std::string>(), "A=1\nB=2", "\ufeffA=1\r\nB=2\r\n",
                                     "A=1\n\ufeffB=2\n", "A=1\rB=2\r", "export A=1\nexport\tB=2\n",
                                     "\u00a0A=1\n\n \t\n  B=2\n", "# f\xfcr\nA=1\n #\nB=2\n");
  CHECK(variables_in(bytes, dialect) == "A=1|B=2|");
}

TEST_CASE("each dialect refuses an ambiguous file with its line and cause, and shows no value") {
  const std::string wrapped = "A=" + std::string(62, 'Q') + "xy\n";
  const Dialect dialect = GENERATE(Dialect::compose, Dialect::keys, Dialect::docker);
  const auto [bytes, start] = GENERATE_COPY(table<std::string, std::string>({
      {"\xff\xfe"
       "A\0=\0"s,
       "f:1: this isn't UTF-8 text, but UTF-16"},
      {"A\0=\0"s, "f:1: this isn't UTF-8 text, but UTF-16"},
      {"A=1\nB=sesam\xe9\n", "f:2: this isn't UTF-8 text; save"},
      {"A=1\n\u200bB=sesame\n", "f:2: expected NAME=VALUE"},
      {"set A=sesame\n", "f:1: expected NAME=VALUE"},
      {"=sesame\n", "f:1: expected NAME=VALUE"},
      {wrapped + "sesameV0+w==\n", "f:2: this looks like the rest of the value above"},
      {wrapped + "sesameV0Aw==\n", "f:2: this looks like the rest of the value above"},
  }));
  CHECK_THAT(variables_in(bytes, dialect), Catch::StartsWith(start) && !Catch::Contains("sesam"));
  CHECK(variables_in(wrapped + "FOO=", dialect).ends_with("xy|FOO=|"));
}

TEST_CASE("the dialects differ in quotes, comments and dollars") {
  const std::string bytes = "A='$x' # why\nB=\"\\$y\\t\"\nC= $z \n";
  CHECK(variables_in(bytes, Dialect::compose) == "A=$$x|B=$$y\t|C=$z|");
  CHECK(variables_in(bytes, Dialect::keys) == "A=$x|B=$y\t|C=$z|");
  CHECK(variables_in(bytes, Dialect::docker) == "A='$x' # why|B=\"\\$y\\t\"|C= $z |");
  CHECK(variables_in("A\nexported=1", Dialect::compose) == "A|exported=1|");
  CHECK(variables_in("A\n", Dialect::keys).starts_with("f:1: expected NAME=VALUE"));
  CHECK(variables_in("A=\"1\r\n2\" B='3'#\r\nC:\u00a04\u00a0", Dialect::compose) ==
        "A=1\n2|B=3|C=4|");
}

TEST_CASE("quotes that would cut a value short, or stay in it, are refused") {
  CHECK(variables_in("\nA=\"1\nB=2\n", Dialect::compose) == "f:2: a quote isn't closed");
  CHECK(variables_in("A='it's'", Dialect::compose).starts_with("f:1: text follows the closing"));
  CHECK(variables_in("A=\"a\" b", Dialect::keys).starts_with("f:1: text follows the closing"));
  CHECK(variables_in("A=\u201ca\u201d", Dialect::compose).starts_with("f:1: this value has curly"));
}

}  // namespace
}  // namespace skep::model
