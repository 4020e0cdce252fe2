// Tests the engine of Go's templates: what it prints, what it refuses, and its limits.
// SPDX-License-Identifier: Apache-2.0
#include "core/templates/template.hpp"

#include <catch2/catch.hpp>

namespace skep::templates {
namespace {

Value sample() {
  const Object labels{Object::Kind::strict_map, {{"a.b", "1"}, {"tier", "web"}}};
  const Object platform{Object::Kind::record, {{"Architecture", "x86_64"}, {"OS", "linux"}}};
  const List ports = {Value(int64_t{80}), Value(int64_t{443})};
  return Value(Object{Object::Kind::record,
                      {{"Name", "app"},
                       {"Labels", Value(labels)},
                       {"Platform", Value(platform)},
                       {"Ports", Value(ports)}}});
}

// The output, or the error.
std::string expanded(std::string_view text, Budget budget = {}) {
  Functions functions = spec_functions();
  functions["secret"] = text_function([](const std::string& name) -> Result<std::string> {
    if (name == "pw") return "hunter2";
    return fail(ErrorKind::not_found, "no such secret");
  });
  const Result<std::string> out = expand(text, sample(), functions, budget);
  return out ? *out : out.error().message;
}

std::string repeated(std::string_view text, int times) {
  std::string out;
  while (times-- > 0) out += text;
  return out;
}

using Rows = std::vector<std::pair<std::string, std::string>>;

TEST_CASE("templates print what Go's print") {
  const Rows rows = {
      {"a }} b { {", "a }} b { {"},
      {"{{.Name}}-{{ .Platform.OS }}{{$.Name}}", "app-linuxapp"},
      {"{{.Platform}} {{.Labels}} {{.Ports}}", "{x86_64 linux} map[a.b:1 tier:web] [80 443]"},
      {R"({{.Labels.tier}}{{index .Labels "a.b"}}[{{index .Labels "no"}}])", "web1[]"},
      {R"({{"{{.Name}}"}} {{`{{"\n"}}`}})", R"({{.Name}} {{"\n"}})"},
      {R"({{"\t\"\x41\101\u00e9\U0001F600"}})", "\t\"AA\u00e9\U0001F600"},
      {"a \n {{- .Name -}} \n b {{-3}} {{- /* x }} */ -}} c{{/* y */}}", "aappb -3c"},
      {"{{1.5}} {{0x10}} {{010}} {{0}} {{true}}", "1.5 16 8 0 true"},
      {R"({{if eq .Name "x"}}1{{else if eq .Name "y" "app"}}2{{else}}3{{end}}.)", "2."},
      {R"({{with index .Labels "no"}}{{.}}{{else with .Platform}}{{.OS}}{{end}})", "linux"},
      {"{{range $k, $v := .Labels}}{{$k}}={{$v}},{{end}}", "a.b=1,tier=web,"},
      {"{{range $i, $p := .Ports}}{{if $i}},{{end}}{{$.Name}}:{{.}}{{end}}", "app:80,app:443"},
      {"{{range 9}}{{if eq . 1}}{{continue}}{{end}}{{if gt . 3}}{{break}}{{end}}{{.}}{{end}}!",
       "023!"},
      {"{{range 0}}a{{else}}b{{end}}", "b"},
      {"{{$a := 1}}{{if true}}{{$a = 2}}{{$a := 3}}{{$a}}{{end}}{{$a}}", "32"},
      {R"({{or (index .Labels "no") "default"}} {{and "" .Nope}}{{and 1 2}} {{not 0}})",
       "default 2 true"},
      {R"({{.Name | printf "%s-%s" "x" | len}} {{(.Platform).OS}})", "5 linux"},
      {R"({{printf "%03d|%-4s|%4v|%.2s|%q|%x|%.1f|%t|%%" -7 "a" 1 "abc" "b" "A" 0.75 true}})",
       R"(-07|a   |   1|ab|"b"|41|0.8|true|%)"},
      {R"({{print 1 2 "a" 3}}{{println "b" 4}})", "1 2a3b 4\n"},
      {"{{slice .Name 1}} {{slice .Name 0 1}} {{slice .Ports 1}} {{index .Ports 0}}",
       "pp a [443] 80"},
      {R"({{lt "a" "b"}} {{le 2 1}} {{ge 2 2}} {{ne 1 1}})", "true false true false"},
      {R"({{html "<a&'>"}} {{js "a'<"}} {{urlquery "a b/c"}})",
       R"(&lt;a&amp;&#39;&gt; a\'\u003C a+b%2Fc)"},
      {R"({{join "-" .Name "1"}} {{secret "pw"}} {{"pw" | secret}})", "app-1 hunter2 hunter2"},
  };
  for (const auto& [text, wanted] : rows) CHECK(expanded(text) == wanted);
}

TEST_CASE("a mistake in a template is one sentence with its line") {
  const Rows rows = {
      {"{{.Platform.Os}}", "can't evaluate field Os; the fields are Architecture, OS"},
      {"{{.Labels.no}}", "can't evaluate field no"},
      {"{{.Name.Length}}", "can't evaluate field Length"},
      {"{{.Name", "unclosed action"},
      {"{{", "unclosed action"},
      {"{{}}", "a value is missing"},
      {"{{.Name | }}", "a value is missing"},
      {"{{.Name.}}", "a field's name is missing"},
      {"{{.Name)}}", "expected }}"},
      {"{{(.Name}}", "unclosed parenthesis"},
      {"{{\"a}}", "unclosed string"},
      {"{{\"\\", "bad escape in a string"},
      {R"({{"\q"}})", "bad escape in a string"},
      {"{{/* a}}", "unclosed comment"},
      {"{{1x}}", "bad number"},
      {"{{#}}", "unexpected character in an action"},
      {"{{if 1}}a", "{{end}} is missing"},
      {"{{if 1}}{{else}}{{else}}{{end}}", "{{end}} is missing"},
      {"a{{end}}", "unexpected {{end}}"},
      {"{{break}}", "break or continue outside of a range"},
      {"{{if false}}{{upper .Name}}{{end}}", "function \"upper\" not defined"},
      {"{{if 1}}{{$a := 1}}{{end}}{{$a}}", "undefined variable $a"},
      {"{{.Name 1}}", "only a function takes arguments"},
      {"{{.Name | \"x\"}}", "only a function can follow |"},
      {"{{define \"a\"}}{{end}}", "define, template and block are not supported"},
      {"{{range .Name}}{{end}}", "range needs a list, a map or a whole number"},
      {"{{or}}", "or: expected arguments"},
      {"{{eq .Name 1}}", "eq: expected values of one simple type"},
      {"{{index .Ports 2}}", "index: expected a map and a key, or a list and a position in it"},
      {"{{slice .Name 2 9}}", "slice: expected positions within the text or list"},
      {R"({{printf "%d" (secret "pw")}})",
       "printf: expected a verb that fits the type of its argument"},
      {R"({{printf "%" 1}})", "printf: expected a verb that fits the type of its argument"},
      {R"({{printf "%s"}})", "printf: expected an argument for each verb"},
      {R"({{printf "" 1}})", "printf: expected a verb for each argument"},
      {"{{secret 1}}", "secret: expected one text"},
      {R"({{secret "x"}})", "secret: no such secret"},
  };
  for (const auto& [text, wanted] : rows) {
    CHECK(expanded("one\ntwo " + text) == "template: line 2: " + wanted);
  }
}

TEST_CASE("a template can't take unbounded time, memory or stack") {
  const Rows rows = {
      {"{{range 9000000000000}}{{end}}", "it takes too many steps"},
      {R"({{$a := "x"}}{{range 99}}{{$a = print $a $a}}{{end}})", "it takes too many steps"},
      {"{{range 9999}}" + repeated("x", 1000) + "{{end}}", "the result is too long"},
      {R"({{printf "%999999999d" 1}})", "printf: expected a width up to 1024"},
      {repeated("{{if 1}}", 1000), "nested too deeply"},
      {"{{if 0}}" + repeated("{{else if 0}}", 1000), "nested too deeply"},
      {"{{" + repeated("(", 1000), "nested too deeply"},
      {"{{1" + repeated("|not", 1000) + "}}", "nested too deeply"},
      {"{{" + repeated("(", 20) + "1" + repeated(repeated("|not", 20) + ")", 20) + "}}",
       "nested too deeply"},
      {repeated("{{1}}", 20'000), "more than 20000 actions and operands"},
      {repeated("{{$a := 1}}", 300), "more than 256 variables"},
      {"{{print" + repeated(" 1", 100) + "}}", "more than 64 arguments"},
  };
  for (const auto& [text, wanted] : rows) CHECK(expanded(text) == "template: line 1: " + wanted);
}

TEST_CASE("a template pays for text that it only parses, and for a map that it only formats") {
  CHECK(expanded("{{if 0}}" + repeated("x", 10'000) + "{{end}}", {.steps = 100}) ==
        "template: line 1: it takes too many steps");
  const Value labels(Object{Object::Kind::strict_map, {{"a", "1"}, {"b", repeated("x", 10'000)}}});
  Budget budget{.steps = 100};
  CHECK(expand(R"({{index . "a"}})", labels, {}, budget).value() == "1");
  CHECK_FALSE(expand(R"({{printf "%.0v" .}})", labels, {}, budget).has_value());
}

TEST_CASE("templates that share a budget use it up together") {
  Budget budget{.output_bytes = 5};
  CHECK(expand("{{.Name}}", sample(), {}, budget).has_value());
  CHECK_FALSE(expand("{{.Name}}", sample(), {}, budget).has_value());
}

TEST_CASE("a list's JSON has commas and no spaces") {
  CHECK(sample().find("Ports")->json() == "[80,443]");
}

}  // namespace
}  // namespace skep::templates
