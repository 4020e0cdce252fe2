// Implements the command-line parser (Grammar) with the CLI11 library, and prints help and errors.
//
// Our commands don't use CLI11's callbacks or messages. CLI11 only parses; this file then runs the
// selected subcommand, so no exception has to carry an exit code. Positional arguments are counted
// here too, because docker's error message depends on the command. Commands such as `run IMAGE
// [ARG...]` use CLI11's prefix_command, which returns everything from the first positional on
// unparsed. Beware: unknown options before that positional land in the same list.
// SPDX-License-Identifier: Apache-2.0
#include "cli/grammar/grammar.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/base/units.hpp"

namespace skep::cli {

struct OptionRecord {
  std::string short_name;  // "-f" or empty
  std::string long_name;   // "--filter"
  std::string kind;        // empty for a flag
  std::string about;
  std::string unbuilt;  // the feature that this option needs and skep doesn't have yet
  bool hidden = false;
};

// How many positional arguments a command takes, and how its usage line names them.
struct Positionals {
  std::string usage;  // "SERVICE [SERVICE...]"
  size_t min = 0;
  size_t max = 0;
  bool options_end_at_first = false;
};

// A Grammar's record of each command, shared by the parser and the help printer.
struct CommandRecord {
  CLI::App* app = nullptr;  // owned by its parent; the root's by `owned_app`
  std::shared_ptr<CLI::App> owned_app;
  CommandRecord* parent = nullptr;
  std::string name;
  std::string path;  // "skep service ls"
  std::string about;
  Strings aliases;
  bool is_group = false;
  bool hidden = false;
  std::map<std::string, std::string> left_out;  // what to say of each such subcommand
  Positionals takes;
  Strings given;  // positional arguments as parsed
  Action action;
  std::vector<OptionRecord> options;
  std::vector<std::unique_ptr<CommandRecord>> children;
  std::map<std::string, std::string>
      library_groups;  // the visible groups that use CLI11 directly: name and description
  std::vector<std::shared_ptr<void>> kept;
};

namespace {

// --- help
//
// The --help output: usage, description, and columns of subcommands and options.
//
// Explanations are wrapped at 80 columns under their own column, as docker's are, so that the
// option names stay readable as a list.

constexpr size_t kPageColumns = 80;
constexpr size_t kAboutColumnsMin = 30;

// Wraps `text` at spaces into lines of at most `columns`. A longer word gets its own line.
Strings wrapped(std::string_view text, size_t columns) {
  Strings lines;
  std::string line;
  while (!text.empty()) {
    const size_t space = text.find(' ');
    const std::string_view word = text.substr(0, space);
    if (!line.empty() && line.size() + 1 + word.size() > columns) {
      lines.push_back(std::move(line));
      line.clear();
    }
    if (!line.empty()) line += ' ';
    line += word;
    text = space == std::string_view::npos ? std::string_view() : text.substr(space + 1);
  }
  lines.push_back(std::move(line));
  return lines;
}

struct Row {
  std::string name;
  std::string about;
};

std::string columns_of(const std::vector<Row>& rows) {
  size_t name_columns = 0;
  for (const Row& row : rows) name_columns = std::max(name_columns, row.name.size());
  const size_t indent = name_columns + 5;
  const size_t about_columns =
      indent + kAboutColumnsMin < kPageColumns ? kPageColumns - indent : kAboutColumnsMin;
  std::string out;
  for (const Row& row : rows) {
    std::string left = "  " + row.name;
    left.resize(indent, ' ');
    for (const std::string& line : wrapped(row.about, about_columns)) {
      out += left + line + "\n";
      left.assign(indent, ' ');
    }
  }
  return out;
}

std::string option_rows(const CommandRecord& command) {
  std::vector<OptionRecord> sorted = command.options;
  std::erase_if(sorted, [](const OptionRecord& option) { return option.hidden; });
  std::ranges::sort(sorted, {}, &OptionRecord::long_name);
  std::vector<Row> rows;
  for (const OptionRecord& option : sorted) {
    std::string name = option.short_name.empty() ? "    " : option.short_name + ", ";
    name += option.long_name;
    if (!option.kind.empty()) name += " " + option.kind;
    rows.push_back({std::move(name), option.about});
  }
  return columns_of(rows);
}

std::string child_rows(const CommandRecord& command, bool groups) {
  std::vector<Row> rows;
  for (const auto& child : command.children) {
    if (child->is_group == groups && !child->hidden) rows.push_back({child->name, child->about});
  }
  if (groups) {
    for (const auto& [name, about] : command.library_groups) rows.push_back({name, about});
  }
  std::ranges::sort(rows, {}, &Row::name);
  return columns_of(rows);
}

std::string alias_line(const CommandRecord& command) {
  std::string line = "  " + command.path;
  for (const std::string& alias : command.aliases) {
    line += ", " + (command.parent == nullptr ? "" : command.parent->path + " ") + alias;
  }
  return line + "\n";
}

// A line such as "Usage:  skep service ls [OPTIONS]".
std::string usage_line(const CommandRecord& command) {
  std::string line = "Usage:  " + command.path;
  if (command.is_group) return line + (command.parent == nullptr ? " [OPTIONS]" : "") + " COMMAND";
  if (!command.options.empty()) line += " [OPTIONS]";
  if (!command.takes.usage.empty()) line += " " + command.takes.usage;
  return line;
}

// The full --help output.
std::string help_text(const CommandRecord& command) {
  std::string out = usage_line(command) + "\n\n" + command.about + "\n";
  if (!command.aliases.empty()) out += "\nAliases:\n" + alias_line(command);
  const std::string groups = child_rows(command, true);
  if (!groups.empty()) out += "\nManagement Commands:\n" + groups;
  const std::string commands = child_rows(command, false);
  if (!commands.empty()) out += "\nCommands:\n" + commands;
  if (const std::string options = option_rows(command); !options.empty()) {
    out += (command.parent == nullptr ? "\nGlobal Options:\n" : "\nOptions:\n") + options;
  }
  if (const std::string examples = command.app->get_footer(); !examples.empty()) {
    out += "\n" + examples + "\n";
  }
  if (command.is_group) {
    out += "\nRun '" + command.path + " COMMAND --help' for more information on a command.\n";
  }
  return out;
}

// Adds one example: its comment line, then the lines of its shell command. Examples are kept as
// CLI11's footer, so that they also reach the commands whose help CLI11 prints.
void add_example(CLI::App& root, const Strings& lines) {
  SKEP_ASSERT(lines.size() >= 2, "an example has a comment and a command");
  const std::string shown = "\n  " + model::join(lines, "\n  ");
  const Strings words = model::split(lines[1], ' ');
  auto word = std::find(words.begin(), words.end(), root.get_name());
  SKEP_ASSERT(word != words.end(), "an example runs this program");
  CLI::App* app = &root;
  for (++word; word != words.end(); ++word) {
    const auto named =
        app->get_subcommands([&](CLI::App* child) { return child->get_name() == *word; });
    if (named.empty()) break;
    if (app->get_footer().empty()) app->footer("Examples:" + shown);
    app = named.front();
  }
  const std::string earlier = app->get_footer();
  app->footer(earlier.empty() ? "Examples:" + shown : earlier + "\n" + shown);
}

// --- parsing

constexpr int kExitUsage = 125;  // docker's code for an unknown or malformed option
constexpr int kExitFailure = 1;

OptionRecord option_record(std::string_view names, std::string_view kind, std::string_view about) {
  OptionRecord record{.kind = std::string(kind), .about = std::string(about)};
  const size_t comma = names.find(',');
  if (comma != std::string_view::npos) record.short_name = names.substr(0, comma);
  record.long_name = comma == std::string_view::npos ? names : names.substr(comma + 1);
  return record;
}

std::string display_name(const OptionRecord& option) {
  return option.short_name.empty() ? option.long_name : option.short_name + ", " + option.long_name;
}

CLI::ValidationError wrong_value(const std::string& text, const std::string& option,
                                 const Error& error) {
  return CLI::ValidationError("invalid argument \"" + text + "\" for \"" + option +
                              "\" flag: " + error.message);
}

// Checks a flag's explicit value, as in "--tty=false". Otherwise a value that is no boolean makes
// CLI11 throw something that is not a CLI::Error.
void require_boolean(CLI::Option* flag) {
  flag->check([](const std::string& text) {
    return parse_boolean(text) ? std::string() : "\"" + text + "\" is neither true nor false";
  });
}

// Adds an option that is converted by `parse`. Errors use docker's wording.
template <class T>
void add_parsed(CommandRecord& command, OptionRecord record, std::string_view names,
                std::optional<T>& into, std::function<Result<T>(std::string_view)> parse) {
  const std::string shown = display_name(record);
  command.options.push_back(std::move(record));
  command.app
      ->add_option_function<std::string>(
          std::string(names),
          [&into, shown, parse = std::move(parse)](const std::string& text) {
            Result<T> value = parse(text);
            if (!value) throw wrong_value(text, shown, value.error());
            into = std::move(*value);
          })
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeLast);
}

template <class T>
Result<T> parse_number(std::string_view text) {
  if (const std::optional<T> value = model::parse_number<T>(text)) return *value;
  return fail(ErrorKind::invalid, "not a number that fits here");
}

Positionals positionals_of(std::string_view usage) {
  Positionals takes{.usage = std::string(usage),
                    .options_end_at_first = usage.ends_with("[ARG...]")};
  for (const std::string& name : CLI::detail::split(takes.usage, ' ')) {
    if (name.empty()) continue;
    ++takes.max;
    if (!name.starts_with('[')) ++takes.min;
  }
  if (usage.find("...") != usage.npos) takes.max = SIZE_MAX;
  return takes;
}

std::unique_ptr<CommandRecord> child_record(CommandRecord& parent, std::string_view name,
                                            std::string_view about) {
  auto child = std::make_unique<CommandRecord>();
  child->parent = &parent;
  child->name = name;
  child->path = parent.path + " " + child->name;
  child->about = about;
  child->app = parent.app->add_subcommand(child->name, child->about);
  child->app->set_help_flag("-h,--help", "");
  return child;
}

// Returns the innermost subcommand on the parsed command line, such as `ls` in `skep node ls`.
CommandRecord& deepest_named(CommandRecord& command) {
  for (const auto& child : command.children) {
    if (child->app->parsed()) return deepest_named(*child);
  }
  return command;
}

int report(const CommandRecord& command, const std::string& sentence, int exit_code) {
  std::fprintf(stderr, "%s\n\n%s\n\nSee '%s --help'.\n", sentence.c_str(),
               usage_line(command).c_str(), command.path.c_str());
  return exit_code;
}

int report_unknown_option(const CommandRecord& command, const std::string& argument) {
  const bool is_long = argument.starts_with("--");
  const std::string name = argument.substr(0, argument.find('='));
  std::string sentence = is_long ? "unknown flag: " + name
                                 : std::string("unknown shorthand flag: '") +
                                       (name.size() > 1 ? name[1] : '-') + "' in " + name;
  Strings known;
  for (const OptionRecord& option : command.options) {
    if (!option.hidden) known.push_back(option.long_name);
  }
  const CommandRecord* root = &command;
  while (root->parent != nullptr) root = root->parent;
  const auto global = std::ranges::find(root->options, name, &OptionRecord::long_name);
  if (root != &command && global != root->options.end() && !global->kind.empty()) {
    sentence += "\nGlobal options go before the command: " + root->path + " " + name + " VALUE" +
                command.path.substr(root->path.size());
  } else if (const auto near = nearest_word(name, known); is_long && near) {
    sentence += "\nDid you mean " + *near + "?";
  }
  return report(command, sentence, kExitUsage);
}

int report_unknown_command(const CommandRecord& group, const std::string& argument) {
  if (const auto reason = group.left_out.find(argument); reason != group.left_out.end()) {
    std::fprintf(stderr, "%s\n", reason->second.c_str());
    return kExitFailure;
  }
  std::string sentence = "skep: unknown command: " + group.path + " " + argument;
  Strings known;
  for (const auto& child : group.children) {
    if (child->hidden) continue;
    known.push_back(child->name);
    known.insert(known.end(), child->aliases.begin(), child->aliases.end());
  }
  for (const auto& [name, about] : group.library_groups) known.push_back(name);
  if (const auto near = nearest_word(argument, known)) {
    sentence += "\nDid you mean '" + group.path + " " + *near + "'?";
  }
  return report(group, sentence, kExitFailure);
}

// If `arguments` name an unknown command, prints an error and returns the exit code; otherwise
// returns nullopt. CLI11 alone would skip the unknown word: it would take `skep typo ps` for `skep
// ps`, and `skep typo -v` for --version.
std::optional<int> refuse_unknown_command(const CommandRecord& root, const Strings& arguments) {
  const CommandRecord* group = &root;
  for (size_t i = 0; i < arguments.size() && group->is_group; ++i) {
    const std::string& argument = arguments[i];
    if (argument.starts_with('-')) {
      const auto option = std::ranges::find_if(group->options, [&](const OptionRecord& known) {
        return argument == known.short_name ||
               argument.substr(0, argument.find('=')) == known.long_name;
      });
      if (option == group->options.end()) break;
      if (!option->kind.empty() && argument.find('=') == std::string::npos) ++i;
      continue;
    }
    const auto child = std::ranges::find_if(
        group->children, [&](const auto& known) { return known->app->check_name(argument); });
    if (child != group->children.end()) {
      group = child->get();
      continue;
    }
    if (!group->app->get_subcommands([&](CLI::App* app) { return app->check_name(argument); })
             .empty())
      break;
    return report_unknown_command(*group, argument);
  }
  return std::nullopt;
}

// The error message for a wrong number of positional arguments; empty if the number is right.
std::string wrong_count(const CommandRecord& command) {
  const size_t given = command.given.size();
  const Positionals& takes = command.takes;
  if (given >= takes.min && given <= takes.max) return {};
  const auto counted = [](size_t count) {
    return std::to_string(count) + (count == 1 ? " argument" : " arguments");
  };
  const std::string what = "skep: '" + command.path + "' ";
  if (takes.max == 0) return what + "accepts no arguments";
  if (takes.min == takes.max) return what + "requires " + counted(takes.min);
  if (given < takes.min) return what + "requires at least " + counted(takes.min);
  return what + "requires at most " + counted(takes.max);
}

bool was_given(const CommandRecord& command, const OptionRecord& option) {
  const CLI::Option* const known = command.app->get_option_no_throw(option.long_name);
  return known != nullptr && known->count() > 0;
}

// The error message for an unsupported option; empty if none was given.
std::string unbuilt_option(const CommandRecord& command) {
  for (const OptionRecord& option : command.options) {
    if (option.unbuilt.empty() || !was_given(command, option)) continue;
    return "not implemented yet: " + option.unbuilt + " (" + option.long_name + ")";
  }
  return {};
}

int run_command(CommandRecord& command) {
  if (command.is_group) {
    std::fputs(help_text(command).c_str(), stdout);
    return 0;
  }
  if (command.takes.options_end_at_first) {
    command.given = command.app->remaining();
    // Drop a "--" before the first positional.
    if (!command.given.empty() && command.given.front() == "--") {
      command.given.erase(command.given.begin());
    } else if (!command.given.empty() && command.given.front().starts_with('-')) {
      return report_unknown_option(command, command.given.front());
    }
  }
  for (std::string& word : command.given) std::erase(word, '\0');
  if (const std::string wrong = wrong_count(command); !wrong.empty()) {
    return report(command, wrong, kExitFailure);
  }
  if (const std::string missing = unbuilt_option(command); !missing.empty()) {
    std::fprintf(stderr, "%s\n", missing.c_str());
    return kExitFailure;
  }
  const Result<int> outcome = command.action(command.given);
  std::fflush(stdout);
  if (outcome) return *outcome;
  std::fprintf(stderr, "%s\n", outcome.error().message.c_str());
  return kExitFailure;
}

int report_parse_error(CommandRecord& command, const CLI::ParseError& error) {
  if (dynamic_cast<const CLI::ExtrasError*>(&error) != nullptr) {
    const Strings extra = command.app->remaining();
    if (!extra.empty() && extra.front().starts_with('-')) {
      return report_unknown_option(command, extra.front());
    }
    if (!extra.empty() && command.is_group) return report_unknown_command(command, extra.front());
  }
  if (dynamic_cast<const CLI::ArgumentMismatch*>(&error) != nullptr) {
    const std::string text = error.what();
    return report(command, "flag needs an argument: " + text.substr(0, text.find(':')), kExitUsage);
  }
  return report(command, error.what(), kExitUsage);
}

}  // namespace

Command Command::group(std::string_view name, std::string_view about) const {
  auto child = child_record(*record_, name, about);
  child->is_group = true;
  // At most one subcommand, so later arguments are never mistaken for commands of an outer level.
  child->app->require_subcommand(0, 1);
  record_->children.push_back(std::move(child));
  return Command(*record_->children.back());
}

Command Command::command(std::string_view name, std::string_view about,
                         std::string_view usage) const {
  auto child = child_record(*record_, name, about);
  child->takes = positionals_of(usage);
  if (child->takes.options_end_at_first) {
    child->app->prefix_command();
  } else {
    child->app->add_option("ARGUMENTS", child->given, "")
        ->expected(0, CLI::detail::expected_max_vector_size - 1);
    // CLI11 ends a subcommand at "--" unless a positional still lacks its value. This one never gets any.
    child->app->add_option("REST")->group("");
  }
  record_->children.push_back(std::move(child));
  return Command(*record_->children.back());
}

const Command& Command::alias(std::string_view name) const {
  record_->aliases.emplace_back(name);
  record_->app->alias(std::string(name));
  return *this;
}

void Command::flag(std::string_view names, bool& into, std::string_view about) const {
  record_->options.push_back(option_record(names, "", about));
  require_boolean(record_->app->add_flag(std::string(names), into, std::string(about)));
}

void Command::flag(std::string_view names, std::optional<bool>& into,
                   std::string_view about) const {
  record_->options.push_back(option_record(names, "", about));
  require_boolean(record_->app->add_flag_function(std::string(names),
                                                  [&into](int64_t count) { into = count > 0; }));
}

void Command::text(std::string_view names, std::optional<std::string>& into, std::string_view kind,
                   std::string_view about) const {
  add_parsed<std::string>(
      *record_, option_record(names, kind, about), names, into,
      [](std::string_view text) -> Result<std::string> { return std::string(text); });
}

void Command::list(std::string_view names, Strings& into, std::string_view kind,
                   std::string_view about, Check check) const {
  OptionRecord record = option_record(names, kind, about);
  const std::string shown = display_name(record);
  record_->options.push_back(std::move(record));
  // The option takes exactly one value each time it is given. If it took several, it would consume
  // the positional arguments that follow it.
  record_->app
      ->add_option_function<Strings>(
          std::string(names),
          [&into, shown, check = std::move(check)](const Strings& given) {
            for (const std::string& value : given) {
              const Status status = check ? check(value) : Status();
              if (!status) throw wrong_value(value, shown, status.error());
            }
            into = given;
          })
      ->type_size(1)
      ->expected(1)
      ->take_all()
      ->allow_extra_args(false);
}

void Command::filters(Strings& into) const {
  list("-f,--filter", into, "filter", "Filter output based on conditions provided",
       [](const std::string& filter) -> Status {
         if (filter.find('=') != std::string::npos && !filter.starts_with('=')) return {};
         return fail(ErrorKind::invalid, "bad format of filter (expected name=value)");
       });
}

void Command::list_format(std::optional<std::string>& into) const {
  text("--format", into, "string",
       "Format output: 'table', 'table TEMPLATE', 'json', or a Go template");
}

void Command::number(std::string_view names, std::optional<uint64_t>& into,
                     std::string_view about) const {
  add_parsed<uint64_t>(*record_, option_record(names, "uint", about), names, into,
                       parse_number<uint64_t>);
}

void Command::integer(std::string_view names, std::optional<int64_t>& into,
                      std::string_view about) const {
  add_parsed<int64_t>(*record_, option_record(names, "int", about), names, into,
                      parse_number<int64_t>);
}

void Command::ratio(std::string_view names, std::optional<double>& into,
                    std::string_view about) const {
  add_parsed<double>(*record_, option_record(names, "float", about), names, into,
                     parse_number<double>);
}

void Command::duration(std::string_view names, std::optional<int64_t>& into,
                       std::string_view about) const {
  add_parsed<int64_t>(*record_, option_record(names, "duration", about), names, into,
                      parse_duration_ns);
}

void Command::bytes(std::string_view names, std::optional<int64_t>& into,
                    std::string_view about) const {
  add_parsed<int64_t>(*record_, option_record(names, "bytes", about), names, into,
                      model::parse_size);
}

void Command::cpus(std::string_view names, std::optional<int64_t>& into,
                   std::string_view about) const {
  add_parsed<int64_t>(*record_, option_record(names, "decimal", about), names, into,
                      parse_nano_cpus);
}

void Command::unbuilt(std::string_view names, std::string_view kind,
                      std::string_view feature) const {
  if (kind.empty()) {
    flag(names, own<bool>(), "");
  } else {
    list(names, own<Strings>(), kind, "");
  }
  record_->options.back().unbuilt = feature;
  record_->options.back().hidden = true;
}

void Command::hide_options(const Strings& names) const {
  for (const std::string& name : names) {
    const auto option = std::ranges::find(record_->options, name, &OptionRecord::long_name);
    SKEP_ASSERT(option != record_->options.end(), "only a declared option can be hidden");
    option->hidden = true;
  }
}

void Command::hide() const {
  record_->hidden = true;
}

void Command::leave_out(std::string_view names, const std::string& reason) const {
  for (const std::string& name : model::split(names, ' ')) record_->left_out[name] = reason;
}

void Command::leave_to_docker(std::string_view names) const {
  const std::string group =
      record_->path.substr(std::min(record_->path.find(' '), record_->path.size()));
  for (const std::string& name : model::split(names, ' ')) {
    std::string reason = "skep has no such command: use `docker" + group + " " + name +
                         "`, with the same context or DOCKER_HOST";
    if (name == "load")
      reason += "; for the whole cluster, use `skep image push --input FILE NAME`";
    if (name == "compose") reason += "; for the whole cluster, use `skep stack deploy`";
    leave_out(name, reason);
  }
}

Strings Command::options_given() const {
  Strings given;
  for (const OptionRecord& option : record_->options) {
    if (was_given(*record_, option)) given.push_back(option.long_name);
  }
  return given;
}

void Command::run(Action action) const {
  record_->action = std::move(action);
}

void Command::keep(std::shared_ptr<void> object) const {
  record_->kept.push_back(std::move(object));
}

Grammar::Grammar(std::string_view program, std::string_view about, std::string_view version_line)
    : root_(std::make_unique<CommandRecord>()) {
  root_->owned_app = std::make_shared<CLI::App>(std::string(about), std::string(program));
  root_->app = root_->owned_app.get();
  root_->app->require_subcommand(0, 1);
  root_->app->set_help_flag("-h,--help", "");
  root_->app->set_version_flag("-v,--version", std::string(version_line));
  root_->options.push_back(option_record("-v,--version", "", "Print version information and quit"));
  root_->is_group = true;
  root_->name = root_->path = program;
  root_->about = about;
}

Grammar::~Grammar() = default;

Command Grammar::root() {
  return Command(*root_);
}

CLI::App& Grammar::library_app() {
  return *root_->app;
}

void Grammar::add_examples(std::string_view text) {
  std::vector<Strings> examples;
  for (std::string& line : model::split(text, '\n')) {
    if (line.empty()) continue;
    if (examples.empty() || line.starts_with("# ")) examples.emplace_back();
    examples.back().push_back(std::move(line));
  }
  for (const Strings& lines : examples) add_example(*root_->app, lines);
}

int Grammar::parse_and_run(int argc, char** argv) {
  for (const CLI::App* app : root_->app->get_subcommands({})) {
    if (app->get_group().empty()) continue;  // CLI11's way to hide a command
    if (std::ranges::none_of(root_->children, [&](const auto& child) { return child->app == app; }))
      root_->library_groups[app->get_name()] = app->get_description();
  }
  if (const auto code = refuse_unknown_command(*root_, {argv + 1, argv + argc})) return *code;
  // CLI11 takes an argument in brackets for a list, so those after "--" get a mark that run_command() removes.
  Strings words(argv + 1, argv + argc);
  for (auto word = std::ranges::find(words, "--"); word != words.end(); ++word) {
    if (word->starts_with('[')) word->push_back('\0');
  }
  try {
    root_->app->parse(Strings(words.rbegin(), words.rend()));
  } catch (const CLI::RuntimeError& end) {  // a command that runs as CLI11's callback has failed
    return end.get_exit_code();
  } catch (const CLI::CallForHelp& call) {
    CommandRecord& named = deepest_named(*root_);
    if (&named == root_.get() && !root_->app->get_subcommands().empty()) {
      return root_->app->exit(call);
    }
    std::fputs(help_text(named).c_str(), stdout);
    return 0;
  } catch (const CLI::CallForVersion& call) {
    std::printf("%s\n", call.what());
    return 0;
  } catch (const CLI::ParseError& error) {
    CommandRecord& named = deepest_named(*root_);
    if (&named == root_.get() && !root_->app->get_subcommands().empty()) {
      return root_->app->exit(error);
    }
    return report_parse_error(named, error);
  }
  CommandRecord& named = deepest_named(*root_);
  // Commands registered directly with CLI11 (`skep playground`) have already run, during parsing.
  if (&named == root_.get() && !root_->app->get_subcommands().empty()) return 0;
  return run_command(named);
}

}  // namespace skep::cli
