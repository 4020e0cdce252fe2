// Selects and runs a driver's conformance cases. Prints a line for each, and writes a JUnit file.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/kit.hpp"

#include <fmt/format.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <ostream>
#include <set>
#include <sstream>
#include <utility>

#include "lib/conformance/child.hpp"
#include "lib/conformance/engine.hpp"
#include "lib/conformance/lb/lb_kind.hpp"
#include "lib/conformance/network/network_kind.hpp"
#include "lib/conformance/volume/volume_kind.hpp"

namespace skep::conformance {
namespace {

constexpr size_t kObservationsShown = 3;  // per rule

struct Selection {
  Plugin plugin;
  std::vector<Case> cases;
  std::map<std::string, std::string> skips;  // glob over names -> reason, from the profile
};

// The driver kinds (such as "volume") of the interfaces that the library's ELF note declares.
std::set<std::string_view> kind_names(const host::PluginIdentity& identity) {
  std::set<std::string_view> names;
  for (const std::string& id : identity.interfaces) {
    if (const host::Interface* const known = host::find_interface(id)) names.insert(known->kind);
  }
  return names;
}

// Whether `name` matches one of the filter's comma-separated globs.
bool chosen(const std::string& filter, const std::string& name) {
  if (filter.empty()) return true;
  std::istringstream globs(filter);
  for (std::string glob; std::getline(globs, glob, ',');) {
    if (fnmatch(glob.c_str(), name.c_str(), 0) == 0) return true;
  }
  return false;
}

// Returns the kinds of driver to test: those that the plugin file declares in its ELF note.
Result<std::vector<const Kind*>> kinds_of(const Plugin& plugin) {
  std::vector<const Kind*> found;
  const std::set<std::string_view> named = kind_names(plugin.identity);
  for (const Kind* const kind : kinds()) {
    if (named.contains(kind->name())) found.push_back(kind);
  }
  if (!found.empty()) return found;
  return fail(
      ErrorKind::invalid,
      fmt::format("the kit checks only volume, network and balancer drivers, and {} is {}",
                  plugin.path, named.contains("runtime") ? "a runtime driver" : "none of these"));
}

Result<Selection> select(const KitOptions& options) {
  Selection selection;
  SKEP_TRY_ASSIGN(selection.plugin, plugin_of(options));
  SKEP_TRY_ASSIGN(const std::vector<const Kind*> kinds, kinds_of(selection.plugin));
  std::vector<Case> all = generic_cases();
  for (const Kind* const kind : kinds) {
    for (std::vector<Case> more : {life_cases(*kind), kind->cases()}) {
      for (Case& one : more) {
        one.kind = kind;
        all.push_back(std::move(one));
      }
    }
  }
  for (Case& one : all) {
    if (chosen(options.filter, one.name)) selection.cases.push_back(std::move(one));
  }
  if (selection.cases.empty()) {
    return fail(ErrorKind::not_found, fmt::format("no case matches \"{}\"", options.filter));
  }
  const auto skips = selection.plugin.facts.find("skip");
  if (skips != selection.plugin.facts.end() && skips->is_object()) {
    for (const auto& [glob, reason] : skips->items()) {
      selection.skips[glob] =
          reason.is_string() ? reason.get<std::string>() : "the profile says so";
    }
  }
  return selection;
}

Result<std::string> scratch_root(const KitOptions& options) {
  std::error_code error;
  std::filesystem::path under = options.scratch.empty()
                                    ? std::filesystem::temp_directory_path(error)
                                    : std::filesystem::path(options.scratch);
  if (!error) under = std::filesystem::canonical(under, error);
  std::string pattern = (under / "skep-plugin-test-XXXXXX").string();
  if (error || mkdtemp(pattern.data()) == nullptr) {
    return fail(ErrorKind::denied,
                fmt::format("no folder for scratch files can be made in {}", under.string()));
  }
  return pattern;
}

std::optional<std::string> skip_reason(const Selection& selection, const Case& one) {
  for (const auto& [glob, reason] : selection.skips) {
    if (fnmatch(glob.c_str(), one.name.c_str(), 0) == 0) return reason;
  }
  if (one.process_only && selection.plugin.mode == Mode::in_process) {
    return "it kills the driver's process; run it without --in-process";
  }
  return std::nullopt;
}

std::string sentence_of(const Rule& rule) {
  const bool numbered = rule.id.find_first_not_of("0123456789") == std::string_view::npos;
  return fmt::format("{}{}: {}", numbered ? "rule " : "", rule.id, rule.sentence);
}

// Some contract rules are checked on every driver call, in all test cases. This collects the
// violations of one such rule: description -> name of the first case in which it occurred.
using Violations = std::map<std::string, std::string>;

CaseResult failure_of(int number, const Violations& seen) {
  std::vector<std::string> lines;
  for (const auto& [text, name] : seen)
    lines.push_back(fmt::format("came:      {} (during {})", text, name));
  if (lines.size() > kObservationsShown) {
    lines.resize(kObservationsShown);
    lines.push_back(fmt::format("and {} more", seen.size() - kObservationsShown));
  }
  return {fmt::format("generic.seen.rule-{}", number), sentence_of(rule(number)), Verdict::failed,
          fmt::format("{}", fmt::join(lines, "\n"))};
}

int64_t ms_since(Clock::time_point begun) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begun).count();
}

std::string escaped(std::string_view text) {
  const std::map<char, const char*> entities{
      {'&', "&amp;"}, {'<', "&lt;"}, {'>', "&gt;"}, {'"', "&quot;"}};
  std::string safe;
  for (const char c : text) {
    // XML allows no control characters but white space, not even escaped.
    const bool is_control = static_cast<unsigned char>(c) < 0x20 && c != '\n' && c != '\t';
    safe += entities.contains(c) ? entities.at(c) : std::string(1, is_control ? '?' : c);
  }
  return safe;
}

std::string_view first_line(std::string_view text) {
  return text.substr(0, text.find('\n'));
}

// The line of a failure report that shows the actual result ("came: ..."), or else its first line.
std::string_view essence(std::string_view text) {
  const size_t came = text.find("came: ");
  return first_line(came == std::string_view::npos ? text : text.substr(came));
}

void write_line(std::ostream& out, const CaseResult& result) {
  switch (result.verdict) {
    case Verdict::passed:
      out << fmt::format("ok    {:<44} {} ms\n", result.name, result.took_ms);
      break;
    case Verdict::skipped:
      out << fmt::format("skip  {:<44} {}\n", result.name, result.text);
      break;
    case Verdict::failed:
      out << fmt::format("FAIL  {:<44} {} ms\n", result.name, result.took_ms);
      out << fmt::format("      {}\n", result.sentence);
      std::istringstream lines(result.text);
      for (std::string line; std::getline(lines, line);) out << "        " << line << "\n";
      break;
  }
  out.flush();
}

void write_summary(std::ostream& out, const KitReport& report) {
  const auto all = static_cast<int>(report.cases.size());
  out << fmt::format("{} passed, {} failed, {} skipped in {:.1f} s\n",
                     all - report.failed() - report.skipped(), report.failed(), report.skipped(),
                     static_cast<double>(report.took_ms) / 1000);
  out.flush();
}

Status write_junit(const std::string& path, const std::string& plugin, const KitReport& report) {
  std::ofstream file(path);
  const auto seconds = [](int64_t ms) {
    return fmt::format("{:.3f}", static_cast<double>(ms) / 1000);
  };
  file << "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n";
  file << fmt::format(
      "<testsuite name=\"{}\" tests=\"{}\" failures=\"{}\" errors=\"0\" skipped=\"{}\" "
      "time=\"{}\">\n",
      escaped(plugin), report.cases.size(), report.failed(), report.skipped(),
      seconds(report.took_ms));
  for (const CaseResult& result : report.cases) {
    file << fmt::format("<testcase classname=\"{}\" name=\"{}\" time=\"{}\">",
                        escaped(result.name.substr(0, result.name.find('.'))), escaped(result.name),
                        seconds(result.took_ms));
    if (result.verdict == Verdict::failed) {
      file << fmt::format("<failure message=\"{}\">{}\n{}</failure>", escaped(essence(result.text)),
                          escaped(result.sentence), escaped(result.text));
    } else if (result.verdict == Verdict::skipped) {
      file << fmt::format("<skipped message=\"{}\"/>", escaped(result.text));
    }
    file << "</testcase>\n";
  }
  file << "</testsuite>\n</testsuites>\n";
  file.close();
  if (!file)
    return fail(ErrorKind::denied, fmt::format("the JUnit file {} can't be written", path));
  return {};
}

}  // namespace

std::vector<const Kind*> kinds() {
  return {&lb_kind(), &network_kind(), &volume_kind()};
}

int KitReport::failed() const {
  return static_cast<int>(std::ranges::count(cases, Verdict::failed, &CaseResult::verdict));
}

int KitReport::skipped() const {
  return static_cast<int>(std::ranges::count(cases, Verdict::skipped, &CaseResult::verdict));
}

Result<KitReport> run_kit(const KitOptions& options, std::ostream& progress) {
  documents();  // compiled before the forks, which spares every case the work
  SKEP_TRY_ASSIGN(const Selection selection, select(options));
  SKEP_TRY_ASSIGN(const std::string root, scratch_root(options));
  const auto begun = Clock::now();
  const bool apart = selection.plugin.mode == Mode::process || selection.cases.size() > 1;

  KitReport report;
  std::map<int, Violations> seen;  // by rule
  const auto keep = [&](CaseResult result) {
    write_line(progress, result);
    report.cases.push_back(std::move(result));
  };
  for (const Case& one : selection.cases) {
    CaseResult result{one.name, sentence_of(one.rule)};
    if (const std::optional<std::string> reason = skip_reason(selection, one)) {
      result.verdict = Verdict::skipped;
      result.text = *reason;
    } else {
      const auto started = Clock::now();
      const std::string scratch = root + "/" + one.name;
      progress.flush();
      Ended ended = apart ? run_in_child(selection.plugin, one, scratch)
                          : run_here(selection.plugin, one, scratch);
      result.verdict = ended.verdict;
      result.text = std::move(ended.text);
      result.took_ms = ms_since(started);
      for (const auto& [number, text] : ended.observations) seen[number].emplace(text, one.name);
    }
    keep(std::move(result));
  }
  for (const auto& [number, violations] : seen) keep(failure_of(number, violations));
  std::error_code ignored;  // a directory that is still mounted stays in the scratch area
  std::filesystem::remove(root, ignored);
  report.took_ms = ms_since(begun);
  write_summary(progress, report);
  if (!options.junit.empty()) SKEP_TRY(write_junit(options.junit, selection.plugin.path, report));
  return report;
}

Result<std::vector<std::string>> list_cases(const KitOptions& options) {
  SKEP_TRY_ASSIGN(const Selection selection, select(options));
  std::vector<std::string> lines;
  for (const Case& one : selection.cases) {
    lines.push_back(fmt::format("{:<44} [{}] {}", one.name, one.rule.id, one.about));
  }
  return lines;
}

}  // namespace skep::conformance
