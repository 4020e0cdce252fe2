// skep's command-line parser: declares commands, their options and arguments, and their actions.
//
// A Command is declared in the file that implements it. Options write into variables that the
// command owns, and `run` receives the positional arguments. The CLI11 library does the parsing. It
// is hidden in grammar.cpp, because it is slow to compile. Usage, help and argument errors follow
// the docker CLI, which users already know.
//
// An option that was not given leaves its variable alone: std::optional tells "not given" from "0".
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/base/text.hpp"

namespace CLI {
class App;
}

namespace skep::cli {

using model::nearest_word, model::shell_words;
using Strings = std::vector<std::string>;

// A command's implementation. Returns the program's exit code.
using Action = std::function<Result<int>(const Strings& positionals)>;

// Validates one option value before the command runs.
using Check = std::function<Status(const std::string& value)>;

class Grammar;
struct CommandRecord;

// A cheap, copyable handle to one command of a Grammar. In the methods that declare options,
// `names` is like "-f,--filter" or "--force", `kind` is the value's placeholder in --help, and
// `into` receives the value. `into` must live as long as the Grammar: see own().
class Command {
 public:
  Command group(std::string_view name, std::string_view about) const;
  // Adds a subcommand. `usage` names the positional arguments, and so says how many there are:
  // "SERVICE [SERVICE...]". Arguments in brackets are optional, and "..." allows any number. With a
  // final "[ARG...]" the options end at the first positional: the rest belongs to the program that
  // will be run.
  Command command(std::string_view name, std::string_view about, std::string_view usage = "") const;

  // Another name for this command: "list" for "ls".
  const Command& alias(std::string_view name) const;

  void flag(std::string_view names, bool& into, std::string_view about) const;
  void flag(std::string_view names, std::optional<bool>& into, std::string_view about) const;
  void text(std::string_view names, std::optional<std::string>& into, std::string_view kind,
            std::string_view about) const;
  void list(std::string_view names, Strings& into, std::string_view kind, std::string_view about,
            Check check = nullptr) const;
  // The repeatable option that every list command has: -f, --filter NAME=VALUE.
  void filters(Strings& into) const;
  // The --format option of every list command.
  void list_format(std::optional<std::string>& into) const;
  void number(std::string_view names, std::optional<uint64_t>& into, std::string_view about) const;
  void integer(std::string_view names, std::optional<int64_t>& into, std::string_view about) const;
  void ratio(std::string_view names, std::optional<double>& into, std::string_view about) const;
  // Parses a value such as "1m30s" into nanoseconds.
  void duration(std::string_view names, std::optional<int64_t>& into, std::string_view about) const;
  // Parses a value such as "512m" into bytes.
  void bytes(std::string_view names, std::optional<int64_t>& into, std::string_view about) const;
  // Parses a value such as "0.5" into billionths of a CPU.
  void cpus(std::string_view names, std::optional<int64_t>& into, std::string_view about) const;

  // Declares a docker option that skep doesn't support yet. It is hidden but parsed, so the error
  // names `feature` instead of an unknown flag. If `kind` is empty, the option takes no value.
  void unbuilt(std::string_view names, std::string_view kind, std::string_view feature) const;

  // Hides options from --help, for features that skepd rejects as not implemented (501). They still
  // work with a daemon that has the feature. Requires: `names` are long names of declared options.
  void hide_options(const Strings& names) const;
  // Leaves this command out of its group's --help.
  void hide() const;
  // Names the subcommands of this group that docker has and skep doesn't, separated by spaces.
  // Running such a subcommand prints one line that refers the user to docker.
  void leave_to_docker(std::string_view names) const;
  // The same for subcommands that this program lacks for another `reason`, which is the whole line.
  void leave_out(std::string_view names, const std::string& reason) const;

  void run(Action action) const;

  // The long names of the options that were given, for checking mutual exclusion. Empty before
  // parsing.
  Strings options_given() const;

  // Creates a T that lives as long as the Grammar, for options to write into.
  template <class T>
  T& own() const {
    auto made = std::make_shared<T>();
    keep(made);
    return *made;
  }

 private:
  friend class Grammar;
  explicit Command(CommandRecord& record) : record_(&record) {}
  void keep(std::shared_ptr<void> object) const;

  CommandRecord* record_;
};

class Grammar {
 public:
  Grammar(std::string_view program, std::string_view about, std::string_view version_line);
  ~Grammar();
  Grammar(const Grammar&) = delete;
  Grammar& operator=(const Grammar&) = delete;

  Command root();

  // The CLI11 library's root command. `skep playground` registers its commands directly on it.
  CLI::App& library_app();

  // Adds examples to the --help of commands that are already declared. Each example in `text` is a
  // comment line that begins with "# ", followed by a shell command. It goes to the command that it
  // runs, and to each enclosing group that has no example yet.
  void add_examples(std::string_view text);

  // Reads the arguments and runs the command they name. Prints help, usage errors (exit 125 for
  // wrong options, 1 for wrong arguments) and the command's own error (exit 1); returns the exit
  // code of the process.
  int parse_and_run(int argc, char** argv);

 private:
  std::unique_ptr<CommandRecord> root_;
};

}  // namespace skep::cli
