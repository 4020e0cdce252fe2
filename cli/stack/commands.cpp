// `skep stack` and those of its subcommands that change a stack. In a folder with a compose.yaml, the stack's name is optional.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/client/registry_login.hpp"
#include "cli/client/volume_data.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/features.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/builds.hpp"
#include "cli/stack/folders.hpp"
#include "cli/stack/listings.hpp"
#include "cli/stack/project_files.hpp"
#include "cli/stack/watch.hpp"
#include "cli/values.hpp"
#include "compose/translate.hpp"
#include "core/base/printable.hpp"
#include "core/model/stack.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/process.hpp"

namespace skep::cli {
namespace {

// The manager may have to pull an image, to read its VOLUME lines.
constexpr std::chrono::minutes kDeployAnswerWait{15};

// A deploy loads and translates the Compose file, builds images, sends the request, and shows
// what the leader makes of it.

struct DeployOptions {
  ProjectOptions project;
  WaitOptions wait;
  Strings refill, keep;
  bool prune = false, with_login = false, build = false, no_rollback = false, backup = false;
  std::optional<std::string> resolve_image, builder, message;
};

// Prints a changed field's old and new value. For a list, prints only the entries that differ.
void print_field(const Json& field) {
  const std::string path = model::replace_all(
      model::replace_all(text_at(field, "/Path"), "TaskTemplate.", ""), "ContainerSpec.", "");
  const Json &before = value_at(field, "/Before"), &after = value_at(field, "/After");
  const auto shown = [&](const Json& value) {
    const bool is_time = model::is_among(
        model::split(path, '.').back(),
        "Interval Timeout StartPeriod StartInterval Delay Monitor Window StopGracePeriod");
    if (value.contains("File"))
      return text_at(value, "/ConfigName") + text_at(value, "/SecretName") + " at " +
             text_at(value, "/File/Name");
    if (is_time && value.is_number()) return format_duration(value.get<int64_t>());
    return value.is_null()     ? "(none)"
           : value.is_string() ? value.get<std::string>()
                               : compact(value);
  };
  if ((!before.is_array() && !after.is_array()) ||
      model::is_among(path, "Args Command Healthcheck.Test") ||
      std::is_permutation(before.begin(), before.end(), after.begin(), after.end()))
    return say("    " + path + ": " + shown(before) + " -> " + shown(after));
  for (const Json& entry : before) {
    if (std::count(after.begin(), after.end(), entry) == 0)
      say("    " + path + ": - " + shown(entry));
  }
  for (const Json& entry : after) {
    if (std::count(before.begin(), before.end(), entry) == 0)
      say("    " + path + ": + " + shown(entry));
  }
}

// Sends one command's requests for a stack, and watches their effect.
class StackClient {
 public:
  StackClient(const Daemon& daemon, std::string name, const WaitOptions& options)
      : daemon_(daemon), name_(std::move(name)), options_(options) {}

  // Warnings come last, where they are seen.
  ~StackClient() {
    for (const std::string& text : warnings_) say("WARNING: " + text, stderr);
  }
  void warn(const std::string& text) {
    if (std::ranges::count(warnings_, text) == 0) warnings_.push_back(text);
  }
  // Prints a line, unless the user wants only warnings.
  void tell(const std::string& text, FILE* file = stdout) const {
    if (!options_.quiet || options_.dry_run) say(text, file);
  }

  const Json& services_before() const { return services_before_; }
  int64_t rollback_to() const { return integer_at(answer_, "/RollbackTo"); }
  // Prints the notes that no earlier deploy of this stack has printed. A dry run prints all, and so
  // does a deploy that was refused, since one of them may be the reason.
  void print_notes(const compose::Translation& translation) const {
    const Json& known = array_at(answer_, "/KnownNotes");
    for (const std::string& note : translation.notes) {
      if (options_.dry_run || std::count(known.begin(), known.end(), compose::note_hash(note)) == 0)
        tell("note: " + note, stderr);
    }
    for (const std::string& detail : options_.dry_run ? translation.details : Strings())
      tell("note: " + detail, stderr);
  }

  // Records which services run, so that watch() waits for those that this command takes down without
  // changing them, such as the sidecar of a service whose volume is refilled.
  Status note_running() {
    SKEP_TRY_ASSIGN(services_before_, stack_objects(daemon_, name_, "services"));
    return {};
  }

  // Sends `request` ("deploy?..." or "rollback?...") and prints what it changes in the stack. Field
  // values are shown only in a dry run, because a deploy's output often goes to a CI log.
  Status send(std::string request, const Json& body) {
    if (name_.empty()) return fail(ErrorKind::invalid, "a stack's name can't be empty");
    if (!options_.detach && !options_.dry_run) {
      SKEP_TRY_ASSIGN(progress_before_, read_progress(daemon_, name_));
    }
    if (options_.timeout_ns)
      request += "&timeout=" + std::to_string(options_.timeout().count()) + "ns";
    const std::string path = "/skep/v1/stacks/" + url_escape(name_) + "/" + request +
                             (options_.dry_run ? "&dry-run=1" : "");
    SKEP_TRY_ASSIGN(answer_, daemon_.exchange(Method::post, path, compact(body),
                                              {.timeout = kDeployAnswerWait}));
    for (const Json& warning : array_at(answer_, "/Warnings")) warn(text_at(warning, ""));
    for (const Json& note : array_at(answer_, "/Notes")) tell("note: " + text_at(note, ""), stderr);
    bool any = false;
    for (const Json& change : array_at(answer_, "/Changes")) {
      if (text_at(change, "/Action") == "keep") continue;
      any = true;
      tell(text_at(change, "/Action") + " " + text_at(change, "/Kind") + " " +
           text_at(change, "/Name") + (flag_at(change, "/Restarts") ? ", with new tasks" : ""));
      if (options_.dry_run) std::ranges::for_each(array_at(change, "/Fields"), &print_field);
    }
    if (!any || options_.dry_run)
      tell(any ? "This was a dry run: nothing was changed." : "Nothing to change.");
    return {};
  }

  // Waits for the outcome of what send() began. Returns the exit code. Errors: conflict if it fails.
  enum class Kind : uint8_t { deploy, rollback };
  Result<int> watch(Kind kind) {
    if (options_.detach || options_.dry_run) return 0;
    const Awaited first = awaited();
    SKEP_TRY_ASSIGN(const Watched watched, watch_services(daemon_, first, options_));
    if (watched.end == Watched::End::interrupted) return leave();
    if (watched.end == Watched::End::failed) return explain(watched, first);
    for (const std::string& warning : watched.warnings) warn(model::printable(warning));
    SKEP_TRY(warn_of_lacking_files());
    const Strings& down = watched.passed_over;
    tell("Stack " + name_ + (kind == Kind::deploy ? " is up, at" : " is rolled back, as") +
         " revision " + compact(answer_["Revision"]) +
         (down.empty() ? "."
                       : ", except for what wasn't up before: " + model::join(down, ", ") + "."));
    return 0;
  }

  // Whether this command has created the stack, and the leader says that it has failed.
  bool has_failed_as_new() const { return has_failed_ && answer_["Before"] == 0; }

  // Removes what the deploy has created.
  Status discard() {
    const Json& changes = answer_["Changes"];
    Strings paths;
    for (auto change = changes.rbegin(); change != changes.rend(); ++change)
      paths.push_back("/" + text_at(*change, "/Kind") + "s/" +
                      url_escape(text_at(*change, "/Name")));
    for (const Result<Json>& removed : daemon_.exchange_all(Method::del, paths)) SKEP_TRY(removed);
    SKEP_TRY(wait_until_gone());
    remove_unused_folders(daemon_, name_);
    return {};
  }

  // Removes the stack's objects, and continues after a failure. Returns the exit code.
  enum class Volumes : uint8_t { keep, remove };
  Result<int> remove(Volumes volumes) {
    std::optional<int> code;
    bool has_volumes = false, keeps_services = false;
    const Strings kinds = {"service", "secret", "config", "network"};
    Strings lists, paths;
    for (const std::string& kind : kinds) {
      SKEP_TRY_ASSIGN(lists.emplace_back(), objects_path(name_, kind + "s"));
    }
    std::vector<std::pair<std::string, std::string>> doomed;  // kind and name
    auto kind = kinds.begin();
    for (const Result<Json>& objects : daemon_.exchange_all(Method::get, lists)) {
      SKEP_TRY(objects);
      for (const Json& object : *objects) {
        doomed.emplace_back(*kind, text_at(object, *kind == "network" ? "/Name" : "/Spec/Name"));
        paths.push_back("/" + *kind + "s/" + url_escape(doomed.back().second));
        for (const Json& mount : array_at(object, "/Spec/TaskTemplate/ContainerSpec/Mounts"))
          has_volumes |=
              text_at(mount, "/Type") == "volume" && !text_at(mount, "/Source").empty() &&
              text_at(mount, std::string("/VolumeOptions/Labels/") + model::kStackLabel) == name_;
      }
      ++kind;
    }
    auto one = doomed.begin();
    for (const Result<Json>& removed : daemon_.exchange_all(Method::del, paths)) {
      say(removed ? "remove " + one->first + " " + one->second : removed.error().message,
          removed ? stdout : stderr);
      code = removed ? code.value_or(0) : 1;
      keeps_services |= !removed && one->first == "service";
      ++one;
    }
    remove_unused_folders(daemon_, name_);
    if (!options_.detach && !keeps_services) SKEP_TRY(wait_until_gone());
    if (volumes == Volumes::remove) {
      SKEP_TRY_ASSIGN(const std::optional<int> own_code, remove_volumes());
      if (own_code) code = std::max(code.value_or(0), *own_code);
      if (has_volumes && !own_code)
        say("The managers know no volume that " + name_ +
            " owns. External, shared and cluster volumes stay, and those of `docker stack "
            "deploy`.");
    } else if (has_volumes) {
      say("The volumes of " + name_ + " stay, with their data; `skep stack rm --volumes " + name_ +
          "` removes them.");
    }
    if (!code) say("Nothing found in stack: " + name_, stderr);
    return code.value_or(0);
  }

  // Stops the stack's services, and waits until no task runs.
  Result<int> stop() {
    SKEP_TRY(send("stop?", Json::object()));
    if (options_.detach) return 0;
    SKEP_TRY(wait_for_tasks([](const Json& task) {
      return model::is_among(text_at(task, "/Status/State"), "starting running") &&
             text_at(task, "/DesiredState") != "running";
    }));
    tell("Stack " + name_ + " is stopped. `skep stack start " + name_ +
         "` or a deploy starts it again.");
    return 0;
  }

 private:
  // The leader doesn't wait for what this command has stopped without changing it, nor for anything if
  // nothing has changed.
  Awaited awaited() const {
    Awaited awaited{name_, integer_at(answer_, "/Revision"), text_at(progress_before_, "/Now")};
    std::set<std::string> all;
    for (const Json& change : array_at(answer_, "/Changes")) {
      const std::string action = text_at(change, "/Action"), name = text_at(change, "/Name");
      if (text_at(change, "/Kind") != "service" || action == "remove") continue;
      all.insert(name);
      if (action != "keep") awaited.shown.insert(name);
    }
    awaited.names = awaited.shown.empty() ? all : awaited.shown;
    awaited.excuses_others = !awaited.shown.empty();
    for (const Json& service : services_before_) {
      const int64_t running = integer_at(service, "/ServiceStatus/RunningTasks");
      if (running > 0 && running >= integer_at(service, "/ServiceStatus/DesiredTasks") &&
          !service.contains("JobStatus") &&
          !text_at(service, "/UpdateStatus/State").ends_with("paused"))
        awaited.names.insert(text_at(service, "/Spec/Name"));
    }
    return awaited;
  }

  int leave() const {
    say("It goes on, and the leader sees it through. See `skep stack history " + name_ + "`.");
    return kInterruptedCode;
  }

  // Follows the leader's rollback, if there is one. Returns the sentence about it all as an error.
  Result<int> explain(const Watched& failed, const Awaited& first) {
    has_failed_ = failed.stays_failed;
    std::string text = failed.failure;
    Strings kept = failed.kept;
    // A service that one rollback has kept goes back in a second one, if it crashes.
    Watched last = failed;
    for (Awaited undo{name_, first.revision + 1, first.since}; last.is_undone; ++undo.revision) {
      say("Rolling back.");
      kept = last.kept;
      SKEP_TRY_ASSIGN(last, watch_services(daemon_, undo, options_));
      if (last.end == Watched::End::interrupted) return leave();
      if (last.end == Watched::End::failed) {
        text += (last.is_undone ? "; " : "; the rollback failed too: ") + last.failure;
      } else {
        text += "; the stack was rolled back to revision " + std::to_string(last.rollback_to);
      }
    }
    if (!kept.empty())
      text += "; " + model::join(kept, " and ") +
              " stays on its new image, which may have converted its data (`skep stack rollback "
              "--to " +
              std::to_string(failed.base) + "` takes that back too)";
    if (!failed.backup.empty()) text += "; " + restore_advice(name_, failed.backup);
    return fail(ErrorKind::conflict, text);
  }

  // A task from an earlier deploy may run without some of its uploaded files.
  Status warn_of_lacking_files() {
    SKEP_TRY_ASSIGN(const Json tasks, folded_tasks({"desired-state=running"}));
    for (const Json& task : tasks) {
      if (const auto refusal = condition_text(task, model::ConditionKind::edit_refused))
        warn("not all files have arrived in " + *refusal +
             "; deploy from a checkout that has them");
    }
    return {};
  }

  // Returns the exit code, or nullopt if the stack has no volumes.
  Result<std::optional<int>> remove_volumes() const {
    SKEP_TRY_ASSIGN(
        const Json volumes,
        daemon_.exchange(Method::del, "/skep/v1/stacks/" + url_escape(name_) + "/volumes", {},
                         {.timeout = std::chrono::minutes(30)}));
    std::optional<int> code;
    bool is_any_kept = false;
    for (const Json& one : volumes) {
      const std::string volume =
          "volume " + text_at(one, "/Name") + " on " + text_at(one, "/Hostname");
      const std::string kept = text_at(one, "/Kept");
      say(kept.empty() ? "remove " + volume : volume + " stays: " + kept,
          kept.empty() ? stdout : stderr);
      const Json& leftovers = array_at(one, "/Leftovers");
      for (const Json& host : leftovers)
        say(fmt::format("a copy of {0} stays on {1}, where it couldn't be deleted; once that node "
                        "is back, run `skep --node {1} volume rm {0}`",
                        text_at(one, "/Name"), text_at(host, "")),
            stderr);
      // The command never deletes a share's files, so that is no failure.
      const bool has_failed = !kept.empty() && !flag_at(one, "/Shared");
      is_any_kept |= has_failed;
      code = has_failed || !leftovers.empty() ? 1 : code.value_or(0);
    }
    if (is_any_kept)
      say("Repeat this command when nothing uses these volumes, and their nodes are up.", stderr);
    return code;
  }

  // Lists the stack's tasks in a short ("folded") form. If several replicas have tasks that are
  // alike, the daemon lists only one of those replicas, and says how many it stands for
  // (docs/reference/api.md#waiting-for-tasks).
  Result<Json> folded_tasks(Strings filters = {}) const {
    filters.push_back(stack_filter(name_));
    SKEP_TRY_ASSIGN(const std::string value, filters_value(filters));
    return daemon_.get("/tasks?fold=1&filters=" + value);
  }

  // Waits until the stack has no tasks. Otherwise the next deploy could start a database while its
  // old task is still stopping.
  Status wait_until_gone() {
    return wait_for_tasks([](const Json&) { return true; });
  }

  // Waits until `is_awaited` holds for none of the stack's tasks.
  Status wait_for_tasks(bool (*is_awaited)(const Json& task)) {
    const model::WallTime deadline = options_.deadline();
    const auto poll = [&]() -> Result<ProgressStep> {
      SKEP_TRY_ASSIGN(const Json tasks, folded_tasks());
      if (now() > deadline)
        return fail(ErrorKind::deadline, "tasks of " + name_ +
                                             " are still stopping; see `skep node ls` for a node "
                                             "that is down, or allow more time with --timeout");
      if (std::none_of(tasks.begin(), tasks.end(), is_awaited))
        return ProgressStep{.end = ProgressEnd::succeeded};
      return ProgressStep{{{name_, "waiting for its tasks to stop", {}}}};
    };
    SKEP_TRY(show_progress(poll, {options_.quiet}));
    return {};
  }

  const Daemon& daemon_;
  const std::string name_;
  const WaitOptions& options_;
  Json services_before_, progress_before_, answer_;
  bool has_failed_ = false;
  Strings warnings_;
};

Result<std::string> login_for(const DeployOptions& options, const std::string& image) {
  if (!options.with_login) return std::string();
  return stored_login(image);
}

// As in Compose, an image is built if it can't be found, or with --build.
Status build_missing_images(const Daemon& daemon, const DeployOptions& options,
                            const std::string& stack, const std::vector<compose::Build>& builds,
                            const Json& services) {
  BuildRequest request{stack, builds, services, options.builder, options.wait.dry_run};
  for (const compose::Build& build : builds) {
    SKEP_TRY_ASSIGN(const std::string login, login_for(options, build.image));
    if (!options.build && !build.always &&
        daemon.exchange(
            Method::get,
            "/distribution/" + url_escape(build.image) + "/json?stack=" + url_escape(stack), {},
            {{{"X-Registry-Auth", login}}})) {
      if (!options.wait.quiet) say("keep image " + build.image + "; --build builds it again");
    } else {
      request.images.insert(build.image);
    }
  }
  return build_images(daemon, request);
}

// The commit that is checked out in `folder`, such as "1a2b3c4 Fix the cart". Empty outside a repository.
std::string commit_in(const std::string& folder) {
  constexpr size_t kCharactersMax = 60;  // so it fits a message in any script
  const auto git = [&](Strings words) {
    words.insert(words.begin(), {"git", "--no-optional-locks", "-C", folder});
    const auto ran = os::run({.arguments = words,
                              .input = os::kNullDevice,
                              .output = os::kCaptured,
                              .errors = os::kNullDevice},
                             {.timeout = std::chrono::seconds(5)});
    return ran && ran->status == 0 ? ran->output.substr(0, ran->output.find('\n')) : "";
  };
  const std::string commit = git({"log", "-1", "--no-show-signature", "--format=%h %s"});
  if (commit.empty()) return "";
  const bool is_edited = !git({"status", "--porcelain", "--untracked-files=no", "."}).empty();
  return ellipsis(model::printable(commit), kCharactersMax) + (is_edited ? " (edited)" : "");
}

// Begins the managers' refusal with the place in the file of the first service that it names.
Error at_its_line(const compose::Project& project, Error error) {
  if (error.kind != ErrorKind::conflict && error.kind != ErrorKind::invalid) return error;
  for (const std::string& word : model::split(error.message, ' ')) {
    if (!word.starts_with(project.name + "_")) continue;
    const std::string name = word.substr(0, word.find_first_of(":,;'"));
    const compose::Node* service =
        project.tree["services"].find(name.substr(project.name.size() + 1));
    if (!service) continue;
    error.message = service->at.say(error.message);
    break;
  }
  return error;
}

// Builds the images, uploads the folders, and sends the deploy. Returns the specs.
Result<Json> send_project(const DeployOptions& options, const compose::Project& project,
                          const compose::Translation& translation, const Daemon& daemon,
                          StackClient& stack) {
  Json body = parse_json<Json>(translation.deploy), logins;
  for (const Json& spec : body["Services"]) {
    SKEP_TRY_ASSIGN(logins[text_at(spec, "/Name")],
                    login_for(options, text_at(spec, "/TaskTemplate/ContainerSpec/Image")));
  }
  body["RegistryAuth"] = logins;
  body["Prune"] = options.prune;
  body["Message"] = options.message ? options.message->substr(0, options.message->find('\n'))
                                    : commit_in(project.folder);
  body["ResolveImage"] = "never";
  for (const compose::Build& build : translation.builds) body["Built"] += build.image;
  if (options.resolve_image) body.erase("KeepsDigest");
  // A mistake should show before a long build or upload.
  if (Json trial = body; !translation.builds.empty() && !translation.uploads.empty()) {
    const FolderOptions check{options.refill, options.keep, /*dry_run=*/true, /*quiet=*/true};
    SKEP_TRY(
        send_folders(daemon, project, translation.uploads, check, stack.services_before(), trial));
  }
  const auto locate = [&](const Error& error) { return at_its_line(project, error); };
  if (!translation.builds.empty() || !translation.uploads.empty()) {
    const std::string path = "/skep/v1/stacks/" + url_escape(project.name) + "/deploy?dry-run=1";
    SKEP_TRY(daemon.exchange(Method::post, path, compact(body), {.timeout = kDeployAnswerWait})
                 .map_error(locate));
  }
  SKEP_TRY(
      build_missing_images(daemon, options, project.name, translation.builds, body["Services"]));
  body["ResolveImage"] = options.resolve_image.value_or("always");

  for (const CliFeature* feature : cli_features()) {
    if (!feature->save_stack || !options.backup || options.wait.dry_run) continue;
    SKEP_TRY_ASSIGN(body["Backup"], feature->save_stack(daemon, project.name));
    stack.tell("The data of " + project.name + " is in backup " + text_at(body, "/Backup") + ".");
  }

  SKEP_TRY(stack.note_running());  // again, because a build may take long
  FolderOptions folders{options.refill, options.keep, options.wait.dry_run, options.wait.quiet};
  const auto upload_and_send = [&](Json request) -> Status {
    SKEP_TRY_ASSIGN(const Strings warnings,
                    send_folders(daemon, project, translation.uploads, folders,
                                 stack.services_before(), request));
    folders.refill.clear();
    SKEP_TRY(
        stack
            .send(options.no_rollback || options.wait.detach ? "deploy?no-rollback=1" : "deploy?",
                  request)
            .map_error(locate));
    for (const std::string& warning : warnings) stack.warn(warning);
    return {};
  };
  // A simultaneous deploy may remove an upload before the services name it.
  for (int retries = translation.uploads.empty() ? 0 : 3;; --retries) {
    const Status sent = upload_and_send(body);
    if (sent) return body["Services"];
    if (retries == 0 || sent.error().kind != ErrorKind::not_found) return fail(sent.error());
  }
}

Result<int> deploy_project(const DeployOptions& options, const Strings& arguments,
                           const Daemon& daemon) {
  SKEP_TRY_ASSIGN(compose::Project project, options.project.load(arguments));
  StackClient stack(daemon, project.name, options.wait);
  Status reached = stack.note_running();
  if (reached) reached = find_deployed_folders(daemon, stack.services_before(), project);
  SKEP_TRY_ASSIGN(const compose::Translation translation, compose::translate(project, LocalDisk()));
  SKEP_TRY(reached);  // a mistake in the file shows even without a cluster
  const Result<Json> specs = send_project(options, project, translation, daemon, stack);
  stack.print_notes(translation);
  SKEP_TRY(specs);
  if (!options.wait.dry_run) remove_unused_folders(daemon, project.name);
  const Result<int> code = stack.watch(StackClient::Kind::deploy);
  if (code && *code == 0 && !options.wait.detach && !options.wait.dry_run) {
    const Deployed deployed{*specs, options.wait.deadline(), options.wait.quiet};
    for (const CliFeature* feature : cli_features()) {
      if (feature->after_deploy) SKEP_TRY(feature->after_deploy(daemon, deployed));
    }
  }
  if (code || !stack.has_failed_as_new() || options.no_rollback) return code;
  const Status removed = stack.discard();
  return fail(
      ErrorKind::conflict,
      code.error().message +
          (removed ? "; the new stack was removed, except for its volumes; --no-rollback keeps it"
                   : "; the new stack can't be removed: " + removed.error().message));
}

void add_deploy(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("deploy", "Deploy a Compose file, or roll it back if it fails", "[STACK]");
  command.alias("up");
  DeployOptions& options = command.own<DeployOptions>();
  options.project.declare(command);
  options.wait.declare(command, "Don't wait for the tasks, and don't roll back");
  command.flag("--dry-run", options.wait.dry_run, "Only show what would change");
  command.flag("--prune", options.prune, "Remove the services that aren't in the file");
  command.list("--refill", options.refill, "list",
               "Replace all that the program has written at this ./path with your files");
  command.list("--keep", options.keep, "list",
               "Keep the program's version of the files at this ./path that you have both changed");
  command.flag("--no-rollback", options.no_rollback, "Leave a failed deploy as it is");
  command.flag("--backup", options.backup,
               "First back up the stack's data, and deploy only if that works");
  command.flag("--with-registry-auth", options.with_login,
               "Send your registry logins to the nodes");
  command.text("--resolve-image", options.resolve_image, "string",
               "When to look tags up: always (default), changed or never");
  command.text("-m,--message", options.message, "string",
               "A note for `stack history` (default: git's commit)");
  command.flag("--build", options.build, "Build images even if they exist");
  command.text("--builder", options.builder, "string",
               "docker, podman, buildah, or a Docker daemon's address (default: the first found)");
  command.run([&](const Strings& arguments) { return deploy_project(options, arguments, daemon); });
}

void add_stack_changes(const Command& group, const Daemon& daemon) {
  add_deploy(group, daemon);
  const Command rollback =
      group.command("rollback", "Return a stack to an earlier revision", "[STACK]");
  WaitOptions& options = rollback.own<WaitOptions>();
  auto& to = rollback.own<std::optional<uint64_t>>();
  options.declare(rollback);
  rollback.flag("--dry-run", options.dry_run, "Only show what would change");
  rollback.number("--to", to, "A revision of `stack history` (default: the state before this one)");
  rollback.run([&](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(const std::string name, named_stack(arguments));
    StackClient stack(daemon, name, options);
    SKEP_TRY(stack.send("rollback?" + (to ? "to=" + std::to_string(*to) : ""), Json::object()));
    if (!to)
      stack.tell("That is the state of revision " + std::to_string(stack.rollback_to()) + ".");
    return stack.watch(StackClient::Kind::rollback);
  });

  const Command stop =
      group.command("stop", "Stop a stack's services, and keep their settings", "[STACK]");
  options.declare(stop);
  stop.run([&](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(const std::string name, named_stack(arguments));
    return StackClient(daemon, name, options).stop();
  });
  const Command start = group.command("start", "Start a stack that was stopped", "[STACK]");
  options.declare(start);
  start.run([&](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(const std::string name, named_stack(arguments));
    StackClient stack(daemon, name, options);
    SKEP_TRY(stack.send("start?", Json::object()));
    return stack.watch(StackClient::Kind::deploy);
  });

  const Command remove = group.command("rm", "Remove stacks; their volumes stay unless you say so",
                                       "STACK [STACK...]");
  remove.alias("remove").alias("down");
  options.declare(remove);
  bool& with_volumes = remove.own<bool>();
  remove.flag("--volumes", with_volumes,
              "Also delete the stack's volumes on all nodes, with their data");
  remove.run([&](const Strings& names) -> Result<int> {
    if (with_volumes && options.detach)
      return fail(ErrorKind::invalid,
                  "--volumes must wait for the tasks to stop; leave out --detach");
    const auto volumes = with_volumes ? StackClient::Volumes::remove : StackClient::Volumes::keep;
    int worst = 0;
    for (const std::string& name : names) {
      SKEP_TRY_ASSIGN(const int code, StackClient(daemon, name, options).remove(volumes));
      worst = std::max(worst, code);
    }
    return worst;
  });
}

}  // namespace

void add_stack_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("stack", "Manage stacks, from Compose files");
  add_stack_changes(group, daemon);
  for (const CliFeature* feature : cli_features()) {
    if (feature->add_stack_commands) feature->add_stack_commands(group, daemon);
  }
  add_stack_listings(group, daemon);
}

}  // namespace skep::cli
