// `skep standby`, and its part in `volume ls`, `volume move` and `skep machine`.
//
// The leader does a switch or a conversion, and this only waits. So they go on if the command is interrupted.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/feature.hpp"

#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "cli/client/volume_operations.hpp"
#include "cli/features.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/time_text.hpp"
#include "core/base/units.hpp"
#include "core/rules/mounts.hpp"

namespace skep::standby {
namespace {

using cli::array_at, cli::Command, cli::Daemon, cli::Json, cli::Strings, cli::text_at;

const std::string kPath = "/skep/v1/standbys";
constexpr std::chrono::milliseconds kPollPeriod{200};
constexpr int kFailedPollsMax = 150;  // enough for the election of a leader

std::string seconds_at(const Json& set, const char* path) {
  return model::format_duration(
      std::chrono::ceil<std::chrono::seconds>(model::Nanoseconds(cli::integer_at(set, path))));
}

Strings texts_at(const Json& set, const char* path) {
  Strings all;
  for (const Json& one : array_at(set, path)) all.push_back(text_at(one, ""));
  return all;
}

bool has(const Json& set, const char* path, const std::string& text) {
  return std::ranges::count(texts_at(set, path), text) > 0;
}
bool has_copy(const Json& set) {
  return !text_at(set, "/Copy/Node").empty();
}
std::string path_of(const Json& set, const std::string& action) {
  return kPath + "/" + cli::url_escape(text_at(set, "/ID")) + "/" + action;
}

// Finds a set by the name of its replica, service or volume. If several fit, prefers those in one of `states`.
Result<Json> find_set(const Daemon& daemon, const std::string& name, std::string_view states = "") {
  SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
  std::vector<Json> found, preferred;
  Strings names;
  for (const Json& set : all) {
    const std::string placed = text_at(set, "/Name") + "@" + text_at(set, "/Hostname");
    if (!has(set, "/IDs", name) && text_at(set, "/Name") != name && placed != name &&
        !has(set, "/Services", name) && !has(set, "/Volumes", name))
      continue;
    found.push_back(set);
    names.push_back(placed);
    if (model::is_among(text_at(set, "/State"), states)) preferred.push_back(set);
  }
  if (preferred.size() == 1 || found.size() == 1)
    return (preferred.empty() ? found : preferred).front();
  if (found.empty())
    return fail(ErrorKind::not_found, name +
                                          " has no standby; a running service with a volume gets "
                                          "one by the label skep.standby=1m");
  return fail(ErrorKind::invalid, name + " stands for several replicas; name one of " +
                                      cli::ellipsis(model::join(names, ", "), 200));
}

// Polls the set until `is_over`, and returns it.
Result<Json> wait_for(const Daemon& daemon, const Json& set,
                      const std::function<bool(const Json&)>& is_over) {
  for (int failures = 0;; std::this_thread::sleep_for(kPollPeriod)) {
    Result<Json> seen = find_set(daemon, text_at(set, "/ID"));
    failures = seen ? 0 : failures + 1;
    if (seen ? is_over(*seen)
             : seen.error().kind == ErrorKind::not_found || failures == kFailedPollsMax)
      return seen;
  }
}

// An empty `to` lets the managers choose.
Status switch_over(const Daemon& daemon, const Json& set, const std::string& to) {
  const std::string name = text_at(set, "/Name"), from = text_at(set, "/Hostname");
  const Result<Json> begun = daemon.post(path_of(set, "move?to=" + cli::url_escape(to)));
  if (!begun) return fail(begun.error().within(name + " stays on " + from));
  const std::string target = text_at(*begun, "/To");
  if (target != text_at(set, "/Node") && target != text_at(set, "/Copy/Node"))
    cli::say("Copying all data of " + name + " first. It runs meanwhile.");
  const auto has_ended = [&](const Json& now) {
    return text_at(now, "/MoveTo") != target || cli::flag_at(now, "/IsStuck");
  };
  SKEP_TRY_ASSIGN(const Json after, wait_for(daemon, set, has_ended));
  if (text_at(after, "/Node") == target) {
    cli::say(name + (target == text_at(set, "/Node") ? " stays on " : " has switched to ") +
             text_at(after, "/Hostname") +
             (has_copy(after) ? ", and its standby copy is on " + text_at(after, "/Copy/Hostname")
                              : "") +
             ".");
    return {};
  }
  if (cli::flag_at(after, "/IsStuck"))
    SKEP_TRY(daemon.post(path_of(set, "move?to=" + text_at(after, "/Node"))));
  const std::string why =
      text_at(after, text_at(after, "/Failure").empty() ? "/Problem" : "/Failure");
  return fail(ErrorKind::conflict,
              name + " stays on " + from + ": " +
                  (why.empty() ? "the switch was called off" : model::printable(why)));
}

Status promote(const Daemon& daemon, const std::string& argument, bool force) {
  SKEP_TRY_ASSIGN(const Json set, find_set(daemon, argument, "down replaced disputed"));
  const std::string name = text_at(set, "/Name"), from = text_at(set, "/Hostname"),
                    to = text_at(set, "/Copy/Hostname");
  const bool can_promote = cli::flag_at(set, "/CanPromote");
  if (can_promote) {
    std::string warning = fmt::format(
        "{} will start on {}, from its copy of {} UTC. All that it wrote later will be missing",
        name, to, text_at(set, "/Copy/TakenAt").substr(0, 19).replace(10, 1, " "));
    if (text_at(set, "/State") == "down" && !cli::flag_at(set, "/HasLeft")) {
      warning += fmt::format(
          ": the last {0} before {1} fell silent. If {1} is only cut off, {2} may still run and "
          "write there. When {1} returns, it keeps its data as the volume {3}.spare-DATE",
          seconds_at(set, "/Copy/Age"), from, name, texts_at(set, "/Volumes").front());
    }
    if (text_at(set, "/State") == "disputed")
      warning = fmt::format(
          "{} will start on {}, with the data that it had there. Its present data on {} becomes a "
          "spare volume",
          name, to, from);
    warning = model::printable(warning) + ".";
    if (force) cli::say("WARNING: " + warning);
    if (!force && !cli::confirmed(warning.c_str()))
      return fail(ErrorKind::cancelled, "nothing was promoted; to skip the question, pass --force");
  }
  // Without a node, the manager only says why it can't be done.
  SKEP_TRY(daemon.post_without_timeout(
      path_of(set, "promote?to=" + (can_promote ? text_at(set, "/Copy/Node") : ""))));
  cli::say(name + " is starting on " + to + ". A new standby copy follows; see `skep standby ls`.");
  for (const std::string& service : texts_at(set, "/Edited"))
    cli::say("The copy may lack the last edits of the folders of " + service +
             "; `skep service restart " + service + "` brings those.");
  return {};
}

// The volumes of the set to convert. Only their node knows whether another driver sends snapshots. So such
// volumes count only if nothing else explains the set's state, and the node then says what to do.
Result<Strings> unconverted_volumes(const Daemon& daemon, const Json& set) {
  const std::string node = text_at(set, "/Node");
  // An unwritten folder isn't in the set yet, and would end the standby with its first write.
  Strings volumes = texts_at(set, "/Unchecked");
  const Strings services = texts_at(set, "/Services");
  SKEP_TRY_ASSIGN(const Json records, daemon.get("/skep/v1/volume-records?node=" + node));
  for (const Json& record : records) {
    const Strings users = texts_at(record, "/Services");
    if (cli::flag_at(record, "/Unwritten") &&
        std::ranges::find_first_of(users, services) != users.end())
      volumes.push_back(text_at(record, "/Name"));
  }
  Strings local, others;
  for (const std::string& volume : volumes) {
    SKEP_TRY_ASSIGN(const Json shown,
                    daemon.on_node(node).get("/volumes/" + cli::url_escape(volume)));
    const std::string driver = text_at(shown, "/Driver");
    if (driver != model::kSnapshotVolumeDriver)
      (driver == model::kLocalVolumeDriver ? local : others).push_back(volume);
  }
  return local.empty() && text_at(set, "/State") == "unconverted" ? others : local;
}

Result<int> convert(const Daemon& daemon, const std::string& argument) {
  SKEP_TRY_ASSIGN(const Json set, find_set(daemon, argument, "unconverted"));
  const std::string name = text_at(set, "/Name"), node = text_at(set, "/Node");
  SKEP_TRY_ASSIGN(const Strings volumes, unconverted_volumes(daemon, set));
  if (volumes.empty()) {
    cli::say(name + " needs no conversion.");
    return 0;
  }
  SKEP_TRY_ASSIGN(const auto running, cli::running_operations(daemon, "convert", volumes[0], node));
  std::string id = running.empty() ? "" : running.front().id;
  if (id.empty()) {
    SKEP_TRY_ASSIGN(const Json begun, cli::begin_operation(daemon, "convert", volumes, node));
    id = text_at(begun, "/ID");
  }
  SKEP_TRY_ASSIGN(
      const cli::VolumeOperation ended,
      cli::watch_operation(daemon, id, "Stopping " + name + " while its files are copied."));
  if (!ended.failure.empty()) return fail(ErrorKind::conflict, ended.failure);
  cli::say("Converted " + model::join(ended.volumes, ", ") + ". " + name +
           " is starting again, and its first standby copy follows.");
  return 0;
}

Result<int> resume(const Daemon& daemon, bool force) {
  constexpr char kWarning[] =
      "This node's replicas will go on without their witnesses. If the other nodes are only cut "
      "off, they may have "
      "replaced them, and two would write.";
  if (!force && !cli::confirmed(kWarning))
    return fail(ErrorKind::cancelled, "nothing was resumed; to skip the question, pass --force");
  SKEP_TRY_ASSIGN(const Json answer, daemon.post("/skep/v1/fences-lift"));
  if (cli::integer_at(answer, "/Lifted") == 0)
    return fail(ErrorKind::not_found,
                "nothing on this node depends on witnesses; run this on the replica's node");
  cli::say("This node's replicas go on.");
  return 0;
}

Result<int> list(const Daemon& daemon, const cli::ListingOptions& options) {
  SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
  std::vector<Json> rows;
  for (const Json& set : all) {
    rows.push_back({{"ID", text_at(set, "/Name")},
                    {"Name", text_at(set, "/Name")},
                    {"Volumes", model::join(texts_at(set, "/Volumes"), ",")},
                    {"Node", text_at(set, "/Hostname")},
                    {"Standby", text_at(set, "/Copy/Hostname")},
                    {"Age", has_copy(set) ? seconds_at(set, "/Copy/Age") : ""},
                    {"Period", seconds_at(set, "/Period")},
                    {"State", text_at(set, "/State")},
                    {"Auto", text_at(set, "/Auto")},
                    {"Promotion", model::printable(text_at(set, "/Promotion"))},
                    {"Problem", model::printable(text_at(set, "/Problem"))}});
  }
  SKEP_TRY(cli::print_listing({{"NAME", "Name"},
                               {"VOLUMES", "Volumes"},
                               {"NODE", "Node"},
                               {"STANDBY", "Standby"},
                               {"AGE", "Age"},
                               {"PERIOD", "Period"},
                               {"STATE", "State"},
                               {"AUTO", "Auto"}},
                              rows, options));
  std::fflush(stdout);
  for (const Json& row : rows) {
    for (const char* text : {"/Problem", "/Promotion"}) {
      if (!options.quiet && !options.format && !text_at(row, text).empty())
        cli::say(text_at(row, text), stderr);
    }
  }
  return 0;
}

void add_standby_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("standby", "Keep a service's data on a second node");
  const Command ls =
      group.command("ls", "List the standby copies, and how far they are behind").alias("list");
  cli::ListingOptions& listing = ls.own<cli::ListingOptions>();
  ls.flag("-q,--quiet", listing.quiet, "Only display names");
  ls.list_format(listing.format);
  ls.run([&](const Strings&) { return list(daemon, listing); });

  group
      .command("convert", "Prepare a volume with data for a standby; stops its service meanwhile",
               "REPLICA")
      .run([&](const Strings& names) { return convert(daemon, names[0]); });
  group
      .command("switch", "Move a replica to its standby or to NODE, and lose nothing",
               "REPLICA [NODE]")
      .run([&](const Strings& words) -> Result<int> {
        SKEP_TRY_ASSIGN(const Json set, find_set(daemon, words[0]));
        SKEP_TRY(switch_over(daemon, set, words.size() > 1 ? words[1] : ""));
        return 0;
      });
  group.command("dismiss", "Remove the notice of a promotion", "REPLICA [REPLICA...]")
      .run([&](const Strings& names) {
        return cli::request_each(names, [&](const std::string& name) {
          return find_set(daemon, name).and_then([&](const Json& set) {
            return daemon.del(path_of(set, "promotion"));
          });
        });
      });
  const Command go_on = group.command(
      "resume", "Let this node's replicas go on although both their witnesses are lost");
  bool& is_sure = go_on.own<bool>();
  go_on.flag("-f,--force", is_sure, "Do not prompt for confirmation");
  go_on.run([&](const Strings&) { return resume(daemon, is_sure); });
  const Command take_over = group.command(
      "promote", "After a crash, start replicas from their standby copies", "REPLICA [REPLICA...]");
  bool& force = take_over.own<bool>();
  take_over.flag("-f,--force", force, "Do not prompt for confirmation");
  take_over.run([&](const Strings& names) -> Result<int> {
    std::optional<Error> failures;
    for (const std::string& name : names) {
      const Status done = promote(daemon, name, force);
      if (!done && failures) failures->message += "\n" + done.error().message;
      if (!done && !failures) failures = done.error();
    }
    return failures ? Result<int>(fail(*failures)) : 0;
  });
}

// --- for other commands

Result<VolumeKeeper::Remarks> remarks(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
  VolumeKeeper::Remarks texts;
  for (const Json& set : all) {
    for (const std::string& volume : texts_at(set, "/Volumes")) {
      for (const std::string& node : texts_at(set, "/Others"))
        texts[{node, volume}] = "incomplete standby copy";
      for (const std::string& node : texts_at(set, "/Losers"))
        texts[{node, volume}] = "data from before a promotion";
      if (has_copy(set))
        texts[{text_at(set, "/Copy/Node"), volume}] =
            "standby copy, " + seconds_at(set, "/Copy/Age") + " behind";
    }
  }
  return texts;
}

bool can_switch(const Json& set) {
  return array_at(set, "/Unchecked").empty();
}

Result<bool> move(const Daemon& daemon, const std::string& volume, const std::string& from,
                  const std::string& to) {
  SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
  for (const Json& set : all) {
    if (text_at(set, "/Node") == from && has(set, "/Volumes", volume) && can_switch(set))
      return switch_over(daemon, set, to).map([] { return true; });
  }
  return false;
}

Result<Strings> covers(const Daemon& daemon, const std::string& node) {
  SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
  Strings names;
  for (const Json& set : all) {
    const bool is_standby = text_at(set, "/Copy/Node") == node;
    if (is_standby && model::is_among(text_at(set, "/State"), "down replaced disputed"))
      return fail(ErrorKind::precondition,
                  "it may have the last copy of " + text_at(set, "/Name") +
                      ": see `skep standby ls`, or pass --abandon-volumes");
    if (is_standby || has(set, "/Others", node) ||
        (text_at(set, "/Node") == node && can_switch(set)))
      std::ranges::copy(texts_at(set, "/Volumes"), std::back_inserter(names));
  }
  return names;
}

Status vacate(const Daemon& daemon, const std::string& node, VolumeKeeper::Absence absence) {
  SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
  for (const Json& set : all) {
    if (text_at(set, "/Node") != node || !can_switch(set)) continue;
    if (absence == VolumeKeeper::Absence::for_good) {
      SKEP_TRY(switch_over(daemon, set, ""));
      continue;
    }
    // The standby may just have had its own reboot, and be a little behind.
    const Status moved =
        has_copy(set) ? switch_over(daemon, set, text_at(set, "/Copy/Node"))
                      : fail(ErrorKind::conflict, text_at(set, "/Name") + " has no standby copy");
    if (!moved)
      cli::say("WARNING: " + moved.error().message + "; it will be down during the reboot", stderr);
  }
  return {};
}

constexpr VolumeKeeper kKeeper = {&remarks, &move, &covers, &vacate};

constexpr char kExamples[] = R"text(
# See where the standby copies are, and how old
skep standby ls
# A service had data before it got the label skep.standby=1m
skep standby convert shop_db
# Take the database to its standby's node
skep standby switch shop_db
# Its node has crashed: go on from the copy
skep standby promote shop_db
# You have dealt with the writes that a promotion has left behind
skep standby dismiss shop_db
# On the last node of three, when the two others are off
skep standby resume
)text";

}  // namespace

constinit const CliFeature kCli = {
    .add_commands = &add_standby_commands, .examples = kExamples, .volume_keeper = &kKeeper};

}  // namespace skep::standby
