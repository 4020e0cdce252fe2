// The command line of `skep-plugin-test`, the test suite for drivers that `skep plugin test` runs.
//
// Each driver library in the arguments gets its own report; the worst result sets the exit code.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <ostream>

#include "lib/conformance/kit.hpp"
#include "sdk/os/text.hpp"

namespace skep::conformance {
namespace {

struct Asked {
  KitOptions options;  // without the file
  std::vector<std::string> files;
  bool list = false;
  bool help = false;
};

Result<Asked> parse(const std::vector<std::string>& words) {
  Asked asked;
  KitOptions& options = asked.options;
  std::string timeout;
  const std::map<std::string, std::string*, std::less<>> with_value{
      {"--filter", &options.filter},     {"--junit", &options.junit},
      {"--config", &options.config},     {"--profile", &options.profile},
      {"--host", &options.host_program}, {"--scratch", &options.scratch},
      {"--timeout-ms", &timeout}};
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    const size_t equals = word.starts_with("--") ? word.find('=') : std::string::npos;
    const auto option = with_value.find(word.substr(0, equals));
    if (option != with_value.end()) {
      if (equals == std::string::npos && i + 1 == words.size()) {
        return fail(ErrorKind::invalid, fmt::format("{} needs a value", word));
      }
      *option->second = equals == std::string::npos ? words[++i] : word.substr(equals + 1);
    } else if (word == "--in-process") {
      options.mode = Mode::in_process;
    } else if (word == "--list") {
      asked.list = true;
    } else if (word == "--help" || word == "-h") {
      asked.help = true;
    } else if (word.starts_with("-")) {
      return fail(ErrorKind::invalid, fmt::format("there is no option {}", word));
    } else {
      asked.files.push_back(word);
    }
  }
  if (!timeout.empty()) {
    options.timeout_ms = os::parse_number<int32_t>(timeout).value_or(0);
    if (options.timeout_ms <= 0) {
      return fail(ErrorKind::invalid, fmt::format("{} is not a number of milliseconds", timeout));
    }
  }
  if (asked.files.empty() && !asked.help) {
    return fail(ErrorKind::invalid, "the driver's file is missing");
  }
  if (asked.files.size() > 1 && !options.junit.empty()) {
    return fail(ErrorKind::invalid, "--junit takes the report of one file");
  }
  return asked;
}

// Runs the cases for one driver library, or only lists them with --list. Returns the exit code.
Result<int> test_file(const Asked& asked, const std::string& file, std::ostream& out) {
  KitOptions options = asked.options;
  options.file = file;
  if (asked.list) {
    SKEP_TRY_ASSIGN(const std::vector<std::string> lines, list_cases(options));
    for (const std::string& line : lines) out << line << "\n";
    return 0;
  }
  SKEP_TRY_ASSIGN(const KitReport report, run_kit(options, out));
  return report.exit_code();
}

constexpr const char* kUsage =
    "Usage: skep-plugin-test FILE... [OPTIONS]\n\n"
    "Runs a volume, network or balancer driver through the cases of its kind.\n\n"
    "  --in-process     load the driver into the test's process instead of a helper\n"
    "  --filter GLOBS   only cases whose name matches one of them (\"volume.life.*,*.fuzz.*\");\n"
    "                   one case in-process is not forked\n"
    "  --list           print the cases instead of running them\n"
    "  --config JSON    the driver's configuration\n"
    "  --profile FILE   facts about the driver: options to create with, cases to skip\n"
    "  --junit FILE     write a JUnit report\n"
    "  --host PROGRAM   the skep-plugin-host to use\n"
    "  --scratch DIR    folder for scratch files\n"
    "  --timeout-ms N   wait at most this long for a reply, whatever its deadline\n\n"
    "Exit code: 0 all passed or skipped, 1 a case failed, 2 the cases can't run.\n";

}  // namespace

int kit_main(const std::vector<std::string>& words, std::ostream& out, std::ostream& err) {
  const Result<Asked> asked = parse(words);
  if (!asked) {
    err << asked.error().message << "; see --help\n";
    return kExitCannotRun;
  }
  if (asked->help) {
    out << kUsage;
    return 0;
  }
  int worst = 0;
  for (const std::string& file : asked->files) {
    if (asked->files.size() > 1) out << file << "\n";
    const Result<int> outcome = test_file(*asked, file, out);
    out.flush();
    if (!outcome) err << outcome.error().message << "\n";
    worst = std::max(worst, outcome.value_or(kExitCannotRun));
  }
  return worst;
}

}  // namespace skep::conformance
