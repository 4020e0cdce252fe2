// `skep plugin install`, `set`, `balancer`, `resume`, `rollback` and `rm`. Each but the last begins a rollout and
// follows it. The rollout goes on if the command is interrupted.
// SPDX-License-Identifier: Apache-2.0
#include "features/plugins/feature.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <unistd.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "cli/client/user_files.hpp"
#include "cli/clock.hpp"
#include "cli/commands/image_files.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/features.hpp"
#include "cli/output/terminal.hpp"
#include "core/rules/plugins.hpp"
#include "lib/host/note.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::plugins {
namespace {

using cli::Command, cli::Daemon, cli::Json, cli::Strings, cli::text_at;

const std::string kPath = "/skep/v1/installed-plugins";
constexpr std::chrono::milliseconds kPollPause{200};
constexpr std::chrono::seconds kOutageMax{
    60};  // of the manager or the leader, while a rollout is followed

struct Options {
  std::optional<std::string> config;
  std::optional<int64_t> monitor_ns;
  Strings skip;
  bool force = false, detach = false;
};

std::string path_of(const std::string& name) {
  return kPath + "/" + cli::url_escape(name);
}

// Follows the rollout with this revision until it is over.
Result<int> follow(const Daemon& daemon, const std::string& name, const std::string& revision) {
  std::string turn;
  for (model::WallTime heard_at = cli::now();; std::this_thread::sleep_for(kPollPause)) {
    const Result<Json> answer = daemon.get(path_of(name));
    if (!answer && answer.error().kind == ErrorKind::not_found) {
      cli::say(name == model::kBalancerChoice ? "The nodes use their default balancer."
                                              : "Plugin " + name + " is removed.");
      return 0;
    }
    if (!answer && cli::now() - heard_at < kOutageMax) continue;
    if (!answer)
      return fail(answer.error().within(
          "the rollout goes on once there is a leader, as `skep status` will show"));
    heard_at = cli::now();
    const std::string title = text_at(*answer, "/Title"), failure = text_at(*answer, "/Failure");
    if (text_at(*answer, "/Revision") != revision)
      return fail(ErrorKind::conflict,
                  "another command has replaced this rollout with one of " + title);
    if (!failure.empty()) {
      return fail(
          ErrorKind::conflict,
          fmt::format("{0} has failed on {1}: {2}. The rollout has stopped: {4}, and `skep plugin "
                      "resume [--skip {1}] {3}` tries again",
                      title, text_at(*answer, "/Turn"), failure, name, text_at(*answer, "/Undo")));
    }
    if (cli::flag_at(*answer, "/IsOver")) {
      const int64_t nodes = cli::integer_at(*answer, "/Loaded");
      cli::say(fmt::format("{} {} {}.", nodes, nodes == 1 ? "node runs" : "nodes run", title));
      for (const Json& other : cli::array_at(*answer, "/Others"))
        cli::say(text_at(other, "") + ".");
      return 0;
    }
    if (std::exchange(turn, text_at(*answer, "/Turn")) != text_at(*answer, "/Turn") &&
        !turn.empty())
      cli::say(turn + ": trying " + title);
  }
}

// A request's body from the options, and from the words KEY=VALUE. A value that isn't JSON is a text.
Result<Json> body_of(const Options& options, const Strings& settings = {}) {
  Json body = {{"Skip", options.skip}, {"Force", options.force}};
  if (options.monitor_ns) body["Monitor"] = *options.monitor_ns;
  if (options.config) {
    const std::string& path = *options.config;
    SKEP_TRY_ASSIGN(const std::string text, cli::read_text_file(path));
    body["Settings"] = parse_json<Json>(text);
    if (!body["Settings"].is_object())
      return fail(ErrorKind::invalid, path + " must hold one JSON object");
  }
  for (const std::string& word : settings) {
    const size_t equals = word.find('=');
    if (equals == 0 || equals == word.npos)
      return fail(ErrorKind::invalid, "write a setting as KEY=VALUE");
    const Json value = parse_json<Json>(word.substr(equals + 1));
    body["Set"][word.substr(0, equals)] =
        value.is_discarded() ? Json(word.substr(equals + 1)) : value;
  }
  return body;
}

Result<int> roll_out(const Daemon& daemon, const Options& options, const std::string& name,
                     const Result<Json>& begun) {
  if (!begun) return fail(begun.error());
  if (const std::string change = text_at(*begun, "/Change"); !change.empty())
    cli::say("Changing " + change + ".");
  return options.detach ? 0 : follow(daemon, name, text_at(*begun, "/Revision"));
}

// The builds of one driver, each as an image whose one layer is the file.
struct Builds {
  Status add(const std::string& path) {
    const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file && errno == ENOENT && !path.ends_with(".so"))
      return fail(ErrorKind::invalid,
                  "there is no file " + path +
                      "; this command takes a driver's .so file, not a Docker plugin");
    if (!file) return fail_errno("can't read " + path);
    SKEP_TRY_ASSIGN(const host::PluginBuild build, host::read_build(file.get(), path));
    if (platforms.empty()) identity = build.identity;
    if (std::tie(identity.id, identity.version, identity.interfaces) !=
        std::tie(build.identity.id, build.identity.version, build.identity.interfaces))
      return fail(
          ErrorKind::invalid,
          path + " is another driver or version than the first file; install one at a time");
    if (std::ranges::count(platforms, build.architecture, &cli::PlatformImage::architecture) > 0)
      return fail(ErrorKind::invalid,
                  "two files are for " + build.architecture + "; name one for each architecture");
    const auto next = [&] {
      return or_error(ErrorKind::invalid, os::read_up_to(file.get(), 256 << 10, path));
    };
    SKEP_TRY_ASSIGN(const std::string layer, files.add_blob(next));
    SKEP_TRY_ASSIGN(const std::string config,
                    files.add_document({{"architecture", build.architecture}, {"os", "linux"}}));
    SKEP_TRY_ASSIGN(platforms.emplace_back(), files.add_image(config, {layer}));
    return {};
  }

  host::PluginIdentity identity;
  cli::ImageFiles files;
  std::vector<cli::PlatformImage> platforms;
};

Result<int> install(const Daemon& daemon, const Options& options, const Strings& words) {
  Builds builds;
  Strings settings;
  for (const std::string& word : words) {
    const bool is_setting = word.find('=') != word.npos && ::access(word.c_str(), F_OK) != 0;
    if (is_setting) settings.push_back(word);
    if (!is_setting) SKEP_TRY(builds.add(word));
  }
  if (builds.platforms.empty())
    return fail(ErrorKind::invalid, "name the driver's file, or use `skep plugin set`");
  const std::string& name = builds.identity.id;
  SKEP_TRY_ASSIGN(Json body, body_of(options, settings));
  body["Version"] = builds.identity.version;
  body["Kind"] =
      model::kDriverKindNames[static_cast<size_t>(model::driver_kind(builds.identity.interfaces))];
  // This refuses a lesser role, and a worker, before the upload.
  if (const Result<Json> known = daemon.get(path_of(name));
      !known && known.error().kind != ErrorKind::not_found)
    return fail(known.error());
  const std::string image = model::plugin_image_name(name);
  SKEP_TRY_ASSIGN(const cli::PushedImage pushed,
                  builds.files.push(daemon, "", image, builds.platforms));
  body["Image"] = pushed.digest;
  const Result<Json> begun = daemon.put(path_of(name), body);
  if (!begun) {
    // The managers keep the image if a release has the same files.
    const Result<Json> removed =
        daemon.del(cli::kStoredImagesPath + ("/" + cli::url_escape(image + "@" + pushed.digest)));
    if (!removed && removed.error().kind != ErrorKind::conflict)
      cli::say("WARNING: " + removed.error().message, stderr);
  }
  return roll_out(daemon, options, name, begun);
}

Options& declare(const Command& command, bool has_release, bool has_settings) {
  Options& options = command.own<Options>();
  command.flag("-d,--detach", options.detach, "Don't wait for the rollout");
  command.list("--skip", options.skip, "list", "A node whose failure doesn't stop the rollout");
  if (has_release)
    command.duration("--monitor", options.monitor_ns,
                     "How long it must stay healthy on each node (default 5s)");
  if (has_settings)
    command.text("--config", options.config, "string",
                 "A file with all its settings as a JSON object; - is standard input");
  return options;
}

void add_plugin_commands(Command group, const Daemon& daemon) {
  const Command add = group.command(
      "install", "Install or upgrade a driver on all nodes, from a file for each architecture",
      "FILE [FILE|KEY=VALUE...]");
  add.run([&daemon, &options = declare(add, /*has_release=*/true, /*has_settings=*/true)](
              const Strings& words) { return install(daemon, options, words); });
  const Command set =
      group.command("set", "Change the settings of an installed driver; the value null removes one",
                    "NAME [KEY=VALUE...]");
  set.run([&daemon, &options = declare(set, /*has_release=*/true, /*has_settings=*/true)](
              const Strings& words) -> Result<int> {
    if (words.size() == 1 && !options.config)
      return fail(ErrorKind::invalid, "name a setting as KEY=VALUE, or use --config");
    SKEP_TRY_ASSIGN(const Json body, body_of(options, {words.begin() + 1, words.end()}));
    return roll_out(daemon, options, words[0], daemon.put(path_of(words[0]), body));
  });
  const Command swap =
      group.command("balancer", "Swap the balancer of all nodes, one at a time", "NAME");
  Options& choice = declare(swap, /*has_release=*/true, /*has_settings=*/false);
  swap.flag("-f,--force", choice.force, "Swap although the two balancers have different tunnels");
  swap.run([&daemon, &choice](const Strings& words) -> Result<int> {
    SKEP_TRY_ASSIGN(Json body, body_of(choice));
    body["Version"] = words[0];
    return roll_out(daemon, choice, model::kBalancerChoice,
                    daemon.put(path_of(model::kBalancerChoice), body));
  });
  for (const auto& [verb, about] : {std::pair("resume", "Try a driver's latest rollout again"),
                                    std::pair("rollback", "Undo a driver's latest rollout")}) {
    const Command command = group.command(verb, about, "NAME");
    const Options& options = declare(command, /*has_release=*/false, /*has_settings=*/false);
    command.run([&daemon, &options, action = std::string(verb)](const Strings& words) {
      return roll_out(daemon, options, words[0],
                      daemon.post(path_of(words[0]) + "/" + action, Json{{"Skip", options.skip}}));
    });
  }
  const Command rm =
      group.command("rm", "Remove installed drivers from all nodes", "NAME [NAME...]")
          .alias("remove");
  bool& force = rm.own<bool>();
  rm.flag("-f,--force", force,
          "Remove it although a node has unused volumes of it; their data stays");
  rm.run([&](const Strings& names) {
    return cli::remove_each(daemon, kPath, names, force ? "?force=1" : "");
  });
}

constexpr char kExamples[] = R"text(
# Put a driver on every node, or upgrade it
skep plugin install my-disk.so max_volumes=100
# The same for two architectures, with a password in its settings
skep plugin install --config settings.json amd64/my-disk.so arm64/my-disk.so
# Change one setting
skep plugin set my-disk max_volumes=200
# Use IPVS in place of eBPF
skep plugin balancer ipvs
# Go on with a rollout that has stopped at node3
skep plugin resume --skip node3 my-disk
# Return to the version before
skep plugin rollback my-disk
# Remove a driver that nothing uses any more
skep plugin rm my-disk
)text";

}  // namespace

constinit const CliFeature kCli = {.add_plugin_commands = &add_plugin_commands,
                                   .examples = kExamples};

}  // namespace skep::plugins
