// The commands of transcripts about the record of volumes, backups and restores. They run on
// tests/sim/data/machines.hpp, where each task that starts writes the next token into its volumes.
//
//   nodes N                           must come first
//   deploy NAME KEY=VALUE...          creates or replaces a service, which is its own stack. Keys: a
//                                     kind of mount with the volume's name, replicas (or `global`, `job`),
//                                     constraint, restart, network, memory (GiB), cap, publish, attempts,
//                                     subpath (of the mount before it), and any label that begins with "skep.".
//                                     `stack` names its owner, which also owns a later `config`
//   key STACK                         adds a user who may deploy that stack
//   rm-config NAME                    removes a config
//   scale NAME N | remove NAME        as an administrator would
//   fail NAME                         its tasks fail
//   drain N | activate N | lose N     changes a node; also `regain N`, `destroy N`, `rename N NAME`
//   join                              adds a node
//   label N KEY=VALUE                 sets a node's only label
//   move VOLUME FROM TO               as `skep volume move`; also `rm VOLUME N` and `forget VOLUME N`
//   drop N                            the Nth request to a node from now on is lost
//   delete VOLUME N                   the volume is removed on its node, behind the managers' back
//   new-cluster N PREFIX              all machines are lost
//   record | disks | plan | status    show the rows, the true data, the moments, the problems
//                                     of the backups; `status CHECK` shows those of another check
//   backup [VOLUME]                   the reading of VOLUME fails
//   restore KEY=VALUE...              from the last backup. Keys: stack, volume, as, substitute
//                                     (OLD:NEW), allow-empty, fails (a volume that can't be filled)
//   unfinished VOLUME,...             a restore of several volumes has died
//   hold VOLUME N                     a restore asks to write there
//   write NAME                        its containers write, even on a node that is down
//   jobs [N]                          the leader runs the standbys' jobs, or stalls after N actions
//   clones fail|work                  whether the nodes can make spares
//   snapshots VOLUME N                shows how many it has
//   resume                            the stalled jobs go on
//   switch NAME N | promote NAME      as `skep standby`, for the replica NAME; also `convert NAME`
//   save | load                       the standbys, claims and records go back to how they were saved
//   standbys | wait MINUTES           shows them; lets time pass
//   managers                          all nodes become managers, which can witness
//   witness [closed|asked]            the fences' nodes obey. One that is down has been silent for long, unless `asked`
//   fences | summary CHECK            shows the fences; the summary of a check of the status
//   shut N | away N                   a node begins to shut down; says that its skepd restarts
//   force                             the first node forces a new cluster
//   timeline                          see timeline_command.hpp
//
// A command that changes something answers with the tasks that have started, and what they found.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include "core/base/text.hpp"
#include "core/data/check.hpp"
#include "core/data/fences.hpp"
#include "core/data/where.hpp"
#include "core/requests/file_requests.hpp"
#include "core/requests/recovery.hpp"
#include "core/requests/user_requests.hpp"
#include "core/status/status.hpp"
#include "features/backup/rules/state.hpp"
#include "features/fence/rules/orders.hpp"
#include "features/fence/rules/requests.hpp"
#include "features/standby/rules/standing.hpp"
#include "tests/script/timeline_command.hpp"
#include "tests/script/transcript.hpp"
#include "tests/sim/data/backups.hpp"
#include "tests/sim/data/operations.hpp"
#include "tests/sim/data/standbys.hpp"

namespace skep::script {
namespace {

using Words = std::vector<std::string>;

std::string tokens_text(const sim::Tokens& tokens) {
  std::string text;
  for (const uint64_t token : tokens) model::append_item(text, " ", std::to_string(token));
  return "[" + text + "]";
}

std::pair<std::string, std::string> key_and_value(const std::string& word) {
  const size_t sign = word.find('=');
  return {word.substr(0, sign), sign == word.npos ? "" : word.substr(sign + 1)};
}

class BackupScript {
 public:
  std::string run(const std::string& command) {
    const Words words = model::split(command, ' ');
    if (words[0] == "nodes") return begin(std::stoul(words.at(1)));
    if (!machines_) return "error: `nodes N` comes first\n";
    if (words[0] == "timeline") return timeline_.run();
    if (const Status done = act(words); !done) say("error: " + done.error().message);
    machines_->settle();
    sim::must(data::check(view()));
    return std::exchange(output_, "");
  }

 private:
  test::World& world() { return machines_->world(); }
  const store::View& view() const { return machines_->view(); }
  void say(const std::string& line) { output_ += line + "\n"; }
  std::string text_of(const sim::Place& place) const {
    const store::Row<model::Node> node = view().node(place.node);
    return place.name + (node ? "@" + node->description.hostname : "");
  }

  std::string begin(size_t nodes) {
    standbys_.emplace(machines_.emplace(nodes)).trace = [this](const std::string& text) {
      say(text);
    };
    timeline_.follow(world());
    backups_.emplace(*machines_);
    machines_->on_mount = [this](const model::Task& task, const model::Mount&,
                                 const sim::Place& place) {
      say(fmt::format("{}{} starts with {} {}", task.service_name,
                      task.slot.node ? "" : "." + task.slot.str(), text_of(place),
                      tokens_text(machines_->disks[place])));
    };
    const model::Backups on{.location = "/backups", .keep = "last=1"};
    return test::message_of(world().ask(model::apply_feature_request, backup::request_for(on),
                                        world().ids(), world().now()));
  }

  Status act(const Words& words) {
    const std::string& verb = words[0];
    const auto index = [&](size_t at) { return std::stoul(words.at(at)) - 1; };
    const auto place = [&] { return sim::Place{world().node(index(2)), words[1]}; };
    const auto service = [&] { return view().service_by_name(words.at(1))->id; };
    if (verb == "deploy") return deploy(words);
    if (verb == "key") {
      const requests::NewUser user{
          {.name = "ci", .role = model::Role::deploy, .scope = {{words.at(1)}}}, "root", "key"};
      return world().ask(requests::add_user, user);
    }
    if (verb == "rm-config") {
      return world().ask([&](store::Draft& draft) {
        draft.erase(draft.by_name<model::Config>(words.at(1))->id);
        return Status();
      });
    }
    if (verb == "scale") return world().scale(service(), index(2) + 1);
    if (verb == "remove") return world().remove(service());
    if (verb == "drain") return world().set_availability(index(1), model::NodeAvailability::drain);
    if (verb == "activate")
      return world().set_availability(index(1), model::NodeAvailability::active);
    if (verb == "label") return world().set_labels(index(1), {key_and_value(words.at(2))});
    if (verb == "destroy")
      return world().ask(requests::remove_node, world().node(index(1)), /*force=*/true,
                         world().now());
    if (verb == "move")
      return sim::Operations(*machines_)
          .run({.volumes = {words.at(1)},
                .node = place().node,
                .kind = model::Operation::Kind::move,
                .to = world().node(index(3))});
    if (verb == "rm" || verb == "forget") return machines_->remove(place(), verb == "forget");
    if (verb == "unfinished")
      return hold({.volumes = model::split(words.at(1), ','), .purpose = "--all", .lasting = true});
    if (verb == "hold")
      return hold({.volumes = {words.at(1)}, .node = place().node, .writes = true});
    if (verb == "restore") return restore(words);
    if (verb == "switch") return standbys_->wish(set_named(words.at(1)), world().node(index(2)));
    if (verb == "promote")
      return standbys_->promote(set_named(words.at(1))).map([&] { run_jobs(words, 2); });
    const std::map<std::string, std::function<void()>> others = {
        {"fail", [&] { fail_tasks(service()); }},
        {"lose", [&] { world().lose(index(1)); }},
        {"regain", [&] { machines_->regain(index(1)); }},
        {"drop", [&] { drop_request(index(1) + 1); }},
        {"join", [&] { machines_->join(); }},
        {"rename", [&] { machines_->rename(index(1), words.at(2)); }},
        {"delete", [&] { machines_->disks.erase(place()); }},
        {"new-cluster", [&] { machines_->replace_cluster(index(1) + 1, words.at(2)); }},
        {"backup", [&] { back_up(words.size() > 1 ? words[1] : ""); }},
        {"save", [&] { saved_ = world().store().snapshot(); }},
        {"load", [&] { load(); }},
        {"write", [&] { write_as(words.at(1)); }},
        {"jobs", [&] { run_jobs(words, 1); }},
        {"resume", [&] { standbys_->resume(), run_jobs(words, 1); }},
        {"convert", [&] { convert(set_named(words.at(1))); }},
        {"clones", [&] { standbys_->refuses_clones = words.at(1) == "fail"; }},
        {"snapshots", [&] { say(std::to_string(machines_->extras.at(place()).snapshots.size())); }},
        {"standbys", [&] { show_standbys(); }},
        {"wait", [&] { world().pass(std::chrono::minutes(index(1) + 1)); }},
        {"record", [&] { show_record(); }},
        {"disks", [&] { show_disks(); }},
        {"plan", [&] { show_plan(); }},
        {"status", [&] { show_status(words.size() > 1 ? words[1] : "backups"); }}};
    if (!others.contains(verb)) return act_on_fences(words);
    others.at(verb)();
    return {};
  }

  Status act_on_fences(const Words& words) {
    const auto index = [&](size_t at) { return std::stoul(words.at(at)) - 1; };
    const std::map<std::string, std::function<void()>> all = {
        {"managers", [&] { sim::make_managers(world()); }},
        {"witness", [&] { witness(words.back()); }},
        {"fences", [&] { show_fences(); }},
        {"summary", [&] { show_summary(words.at(1)); }},
        {"shut",
         [&] {
           world().edit(world().node(index(1)),
                        [](auto& node) { node.description.shutting_down = true; });
         }},
        {"away", [&] { world().ask(requests::node_away, world().node(index(1)), world().now()); }},
        {"force",
         [&] { sim::must(world().ask(requests::recover_as_sole_manager, *machines_->node(0))); }},
    };
    if (!all.contains(words[0])) return fail(ErrorKind::invalid, "no such command");
    all.at(words[0])();
    return {};
  }

  Status hold(const model::Operation& wanted) {
    return machines_->write(data::take_hold, wanted, world().ids(), world().now()).map([](auto) {});
  }

  Status deploy(const Words& words) {
    model::ServiceSpec spec = test::World::spec(words.at(1), 1);
    spec.labels = {{model::kStackLabel, spec.name}};
    for (size_t at = 2; at < words.size(); ++at) {
      const auto [key, value] = key_and_value(words[at]);
      if (key == "replicas" && value == "job") {
        spec.mode = model::ReplicatedJob();
      } else if (key == "subpath") {
        spec.task.container.mounts.back().volume->subpath = value;
      } else if (key == "attempts") {
        spec.task.restart.emplace().max_attempts = std::stoul(value);
      } else if (key == "replicas") {
        spec.mode =
            value == "global" ? model::Mode(model::Global()) : model::Replicated{std::stoul(value)};
      } else if (key == "constraint") {
        const std::string id = "node.id==";
        spec.task.placement.emplace().constraints = {
            value.starts_with(id) ? id + world().node(std::stoul(value.substr(id.size())) - 1).str()
                                  : value};
      } else if (key == "memory") {
        spec.task.reservations.emplace().memory_bytes = std::stoll(value) << 30;
      } else if (key == "publish") {
        spec.endpoint.emplace().ports.emplace_back().target =
            static_cast<uint16_t>(std::stoul(value));
      } else if (key == "cap") {
        spec.task.container.capability_add = {value};
      } else if (key == "restart") {
        spec.task.restart.emplace().condition = model::RestartCondition::none;
      } else if (key == "stack") {
        spec.owner = spec.labels[model::kStackLabel] = value;
      } else if (key == "config") {
        const model::FileSpec file{.name = value, .data = spec.owner, .owner = spec.owner};
        SKEP_TRY(world().ask([&](store::Draft& draft) {
          return requests::create_file<model::Config>(draft, file, world().ids()).map([](auto) {});
        }));
        spec.task.container.configs.push_back(
            {view().by_name<model::Config>(value)->id.str(), value, "/" + value});
      } else if (key == "network") {
        if (!view().network_by_name(value)) SKEP_TRY(world().add_network({.name = value}));
        spec.task.networks.push_back({view().network_by_name(value)->id.str()});
      } else if (key.starts_with("skep.")) {
        spec.labels[key] = value;
      } else {
        spec.task.container.mounts.push_back(sim::mount_of_kind(key, value));
      }
    }
    for (model::Mount& mount : spec.task.container.mounts) {
      if (spec.owner.empty()) break;
      if (!mount.volume) mount.volume.emplace();
      mount.volume->labels[model::kStackLabel] = spec.owner;
    }
    if (const auto old = view().service_by_name(spec.name)) return world().update(old->id, spec);
    return world().add_service(spec).map([](auto) {});
  }

  standby::Set set_named(const std::string& name) const {
    return standby::set_of(view(), view().first<model::Standby>([&](const auto& row) {
      return row.set == name && !row.retired;
    }));
  }

  template <class T>
  void load_table(store::Draft& draft) {
    view().each<T>([&](const auto& row) { draft.erase_data(row->id); });
    saved_->each<T>([&](const auto& row) { draft.put_data(*row); });
  }

  // Requires: no task runs.
  void load() {
    world().ask([&](store::Draft& draft) {
      load_table<model::Data>(draft);
      load_table<model::VolumeClaim>(draft);
      load_table<model::Standby>(draft);
    });
  }

  void drop_request(size_t number) {
    machines_->next_fault = [number]() mutable {
      return number > 0 && --number == 0 ? sim::Fault::lost : sim::Fault::none;
    };
  }

  void write_as(const std::string& service) {
    for (const auto& [id, container] : machines_->containers) {
      if (container.task.service_name == service) machines_->write_data(id);
    }
  }

  // `words` may have the number of actions at `at`.
  void run_jobs(const Words& words, size_t at) {
    for (size_t left = words.size() > at ? std::stoul(words[at]) : 100;
         left > 0 && standbys_->step(); --left)
      machines_->obey();
    standbys_->abandon();
  }

  void convert(const standby::Set& set) {
    for (const auto& row : set.rows) machines_->extras[{row->node, row->name}].can_send = true;
  }

  void show_standbys() {
    for (const standby::Set& set : standby::sets_in(view())) {
      if (set.latest().retired) continue;
      const standby::Standing standing = standby::standing_of(view(), set, world().now());
      say(fmt::format("{} ({}) on {}{}: {}{}", set.latest().set, model::join(set.names(), " "),
                      set.latest().hostname,
                      standing.copy ? ", standby on " + standing.copy->hostname : "",
                      standby::kStateNames[static_cast<size_t>(standing.state)],
                      standing.automatic == "off" ? "" : "; auto: " + standing.automatic));
    }
    show_status("standbys");
  }

  std::vector<data::FenceRow> fences() const {
    std::vector<data::FenceRow> all;
    view().each<model::Fence>([&](const data::FenceRow& row) { all.push_back(row); });
    return all;
  }

  // With `closed`, no datagram passes.
  void witness(const std::string& how) {
    for (uint64_t entries = 0; std::exchange(entries, world().entries()) != world().entries();) {
      for (const data::FenceRow& row : fences()) {
        fence::Answers answers;
        for (const auto& [node, duty] : fence::orders_for(view(), *row)) {
          fence::Report report{duty.step == fence::Step::lift ? fence::Step::done : duty.step,
                               std::chrono::hours(how == "asked" ? 0 : 1)};
          if (how == "closed" && duty.step == fence::Step::guard)
            report = {.step = fence::Step::ask, .unheard = {0, 1}};
          answers.emplace(node, report);
        }
        if (const auto change =
                fence::conclude(view(), *row, answers, fence::Lateness::overdue, world().now()))
          sim::must(world().ask(model::apply_feature_request, fence::request_for(*change),
                                world().ids(), world().now()));
      }
    }
  }

  void show_fences() {
    constexpr std::array kPhases = {"arming", "armed", "revoking", "released", "lifting", "over"};
    for (const data::FenceRow& row : fences()) {
      say(fmt::format("{} on node{}: {}", row->task ? "a task" : model::join(row->volumes, " "),
                      world().index_of(row->node) + 1, kPhases[static_cast<size_t>(row->phase)]));
    }
    view().each_node([&](const auto& node) {
      if (node->is_handing_over) say(node->shown_name() + " waits with its shutdown");
    });
  }

  void show_summary(std::string_view check) {
    for (const auto& [one, text] :
         status::assess(view(), {world().now(), world().node(0)}).summaries) {
      if (status::check_name(one) == check) say(text);
    }
  }

  void fail_tasks(model::ServiceId service) {
    for (const auto& task : world().tasks(service)) {
      if (!task->ended()) world().report(*task, model::TaskState::failed);
    }
  }

  void back_up(const std::string& failing) {
    const backup::Manifest& manifest =
        backups_->back_up([&](const std::string& name) { return name == failing; }).manifest;
    say(manifest.is_complete() ? "complete" : "partial");
    for (const backup::Entry& one : manifest.entries)
      say("has " + one.item.title() + " " + tokens_text(backups_->tokens_of(one)));
    for (const backup::Failure& one : manifest.failures) say("lacks " + one.what + ": " + one.why);
    for (const std::string& note : manifest.notes) say("note: " + note);
  }

  Status restore(const Words& words) {
    backup::RestoreWish wish;
    std::string failing;
    for (size_t at = 1; at < words.size(); ++at) {
      const auto [key, value] = key_and_value(words[at]);
      if (key == "stack") wish.stack = value;
      if (key == "volume") wish.volume = value;
      if (key == "as") wish.as = value;
      if (key == "fails") failing = value;
      if (key == "allow-empty") wish.allow_empty = true;
      if (key == "substitute")
        wish.substitutes[model::split(value, ':')[0]] = model::split(value, ':').at(1);
    }
    SKEP_TRY_ASSIGN(const backup::RestorePlan plan,
                    backups_->restore(backups_->stored.back(), wish,
                                      [&](const std::string& name) { return name == failing; }));
    for (const backup::Target& target : plan.targets) say("fills " + target.title());
    for (const model::StackChange& stack : plan.stacks) say("creates " + stack.services[0].name);
    for (const std::string& note : plan.notes) say("note: " + note);
    for (const std::string& text : plan.left_out) say("left out: " + text);
    return {};
  }

  void show_record() {
    std::set<std::string> lines;
    view().each<model::Data>([&](const store::Row<model::Data>& row) {
      std::string line = row->name + "@" + row->hostname + (row->shared ? " shared" : " local");
      if (row->state == model::Data::State::expected) line += " expected";
      if (data::is_lost(view(), *row)) line += " lost";
      if (row->given_up && !row->copies.empty()) line += " given up, with a spare";
      for (const model::ServiceMount& one : row->mounts)
        line += fmt::format(" {}.{}", one.service, one.slot);
      lines.insert(line);
    });
    for (const std::string& line : lines) say(line);
  }

  void show_disks() {
    for (const auto& [place, tokens] : machines_->disks)
      say(text_of(place) + (machines_->is_copy(place) ? " is a copy" : " " + tokens_text(tokens)));
  }

  void show_plan() {
    for (const backup::Moment& moment : backup::plan_backup(view()).moments) {
      std::string line;
      for (const backup::Step& step : moment.steps) {
        model::append_item(line, " + ", text_of({step.reader, step.item.name}));
        line += " " + std::string(backup::kMethodNames[static_cast<size_t>(step.item.method)]);
        if (step.is_unasked) line += " briefly";
        if (step.is_mounted_anew) line += " mounted anew";
        for (const backup::Command& command : step.commands) line += " after " + command.text;
      }
      say(line + (moment.services.empty() ? "" : ", holds " + model::join(moment.services, " ")));
    }
  }

  void show_status(std::string_view check) {
    for (const status::Problem& one :
         status::assess(view(), {world().now(), world().node(0)}).problems) {
      if (status::check_name(one.check) == check) say(one.what + ": " + one.why);
    }
  }

  TimelineScript timeline_;
  std::optional<sim::Machines> machines_;
  std::optional<sim::Standbys> standbys_;
  std::optional<sim::Backups> backups_;
  std::shared_ptr<const store::View> saved_;
  std::string output_;
};

}  // namespace
}  // namespace skep::script

int main(int argc, char** argv) {
  return skep::script::run_transcripts(argc, argv, [] {
    const auto script = std::make_shared<skep::script::BackupScript>();
    return [script](const std::string& command) { return script->run(command); };
  });
}
