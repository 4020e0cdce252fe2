// Runs the transcripts' commands for cluster volumes and volume leases.
// SPDX-License-Identifier: Apache-2.0
#include "tests/script/volume_commands.hpp"

#include <set>

#include "core/data/operations.hpp"
#include "core/requests/volume_requests.hpp"
#include "core/rules/volume_steps.hpp"
#include "core/store/volumes.hpp"

namespace skep::script {
namespace {

constexpr std::string_view kActions[] = {
    "create", "expand",       "remove", "snapshot",        "remove-snapshot", "attach",  "detach",
    "fence",  "force-detach", "stage",  "confirm-unmount", "unstage",         "discard", "unfence"};

std::string next_word(std::istream& words) {
  std::string word;
  words >> word;
  return word;
}

template <class Enum, class Names = std::initializer_list<std::string_view>>
void read_enum(Enum& value, std::string_view word, const Names& names) {
  const auto found = std::ranges::find(names, word);
  SKEP_ASSERT(found != std::end(names), "a transcript has an unknown word");
  value = static_cast<Enum>(found - std::begin(names));
}

std::string name_in(const auto& names, auto value) {
  return std::string(names[static_cast<size_t>(value)]);
}

std::string in_quotes(const std::string& text) {
  return text.empty() ? "" : " \"" + text + "\"";
}

}  // namespace

std::optional<Result<std::string>> VolumeScript::act(const std::string& verb, std::istream& words) {
  if (verb == "steps") return steps(words);
  const std::map<std::string, decltype(&VolumeScript::change)> requests = {
      {"driver", &VolumeScript::add_drivers},   {"volume", &VolumeScript::change},
      {"refused", &VolumeScript::refuse_mount}, {"late", &VolumeScript::call_late},
      {"lease", &VolumeScript::lease},          {"end_lease", &VolumeScript::end_lease}};
  if (!requests.contains(verb)) return std::nullopt;
  return world_.ask([&](store::Draft& draft) { return (this->*requests.at(verb))(draft, words); })
      .map([] { return std::string(); });
}

model::NodeId VolumeScript::node(std::istream& words) const {
  size_t number = 0;
  words >> number;
  return number == 0 ? model::NodeId() : world_.node(number - 1);
}

Status VolumeScript::add_drivers(store::Draft& draft, std::istream& words) {
  model::VolumeFence fence{};
  const std::string kind = next_word(words);
  if (kind != "plain" && kind != "zoned" && kind != "csi")
    read_enum(fence, kind, {"none", "volume", "node"});
  for (size_t index = 0; index < world_.nodes(); ++index) {
    model::Node row = *draft.node(world_.node(index));
    for (const std::string name : {"disk", "share"}) {
      row.description.plugins.push_back({"Volume", name});
      if (kind != "plain")
        row.description.cluster_drivers.push_back({name, name, "", name == "disk", fence});
      if (kind == "csi") row.description.cluster_drivers.back().attaches = true;
      if (kind != "zoned") continue;
      row.description.cluster_drivers.back().topology["zone"] = row.description.hostname;
    }
    draft.put(std::move(row));
  }
  return {};
}

Status VolumeScript::change(store::Draft& draft, std::istream& words) {
  const std::string verb = next_word(words);
  model::VolumeChange asked{.spec = {next_word(words), "disk"}, .force = verb == "forget"};
  read_enum(asked.kind, asked.force ? "rm" : verb,
            {"create", "update", "rm", "release", "snapshot", "rm-snapshot"});
  model::ClusterVolumeSpec& spec = asked.spec;
  if (const auto row = store::volume_named(draft, spec.name); row && verb != "create") {
    asked.volume = row->id;
    asked.version = row->meta.version;
    spec = row->spec;
  }
  for (std::string word; words >> word;) {
    const std::string key = word.substr(0, word.find('='));
    const std::string value = word.substr(word.find('=') + 1);
    if (key == word) asked.snapshot = word;
    if (key == "driver") spec.driver = value;
    if (key == "group") spec.group = value;
    if (key == "bytes") spec.required_bytes = std::stoll(value);
    if (key == "scope") read_enum(spec.scope, value, model::kVolumeScopes);
    if (key == "sharing") read_enum(spec.sharing, value, model::kVolumeSharings);
    if (key == "availability") read_enum(spec.availability, value, {"active", "pause", "drain"});
  }
  SKEP_TRY(requests::change_volume(draft, asked, world_.ids(), world_.now()));
  return {};
}

Status VolumeScript::refuse_mount(store::Draft& draft, std::istream& words) {
  const store::Row<model::ClusterVolume> volume = store::volume_named(draft, next_word(words));
  const model::VolumeAttachment& own = *attachment_of(*volume, node(words));
  const model::VolumeStep step{volume->id, model::VolumeAction::stage, own.node, own.epoch,
                               own.capacity_bytes};
  return requests::report_volume(draft, own.node, {step, model::StepOutcome::refused},
                                 world_.now());
}

Status VolumeScript::call_late(store::Draft& draft, std::istream& words) {
  model::VolumeReport report;
  const model::NodeId caller = node(words);
  report.outcome = next_word(words) == "begins" ? model::StepOutcome::about_to_call
                                                : model::StepOutcome::has_called;
  report.step.action =
      next_word(words) == "attach" ? model::VolumeAction::attach : model::VolumeAction::detach;
  report.step.volume = store::volume_named(draft, next_word(words))->id;
  report.step.node = node(words);
  return requests::report_volume(draft, caller, report, world_.now());
}

Status VolumeScript::lease(store::Draft& draft, std::istream& words) {
  model::Operation asked{.volumes = {next_word(words)}, .node = node(words), .purpose = "a test"};
  const std::string how = next_word(words);
  asked.stops_users = how == "stop";
  asked.writes = how == "write";
  SKEP_TRY_ASSIGN(lease_, data::take_hold(draft, asked, world_.ids(), world_.now()));
  return {};
}

Status VolumeScript::end_lease(store::Draft& draft, std::istream&) {
  return data::end_hold(draft, lease_);
}

std::string VolumeScript::steps(std::istream& words) {
  const std::string odd = next_word(words);
  model::StepOutcome outcome{};
  if (!odd.empty()) read_enum(outcome, next_word(words), {"done", "failed", "invalid", "refused"});
  const store::View& view = world_.store();
  std::set<model::VolumeId> has_failed;
  std::string text;
  while (true) {
    std::optional<model::DueStep> next;
    view.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
      for (const model::DueStep& due : model::due_steps(*volume)) {
        if (!next && !has_failed.contains(volume->id) && !store::is_silent(view, due.worker))
          next = due;
      }
    });
    if (!next) return text;
    const model::VolumeStep& step = next->step;
    const std::string action = name_in(kActions, step.action);
    const store::Row<model::ClusterVolume> volume = view.get(step.volume);
    text += view.node(next->worker)->description.hostname + ": " + action + " " + volume->spec.name;
    if (step.node && next->is_for_controller())
      text += " " + attachment_of(*volume, step.node)->hostname;
    text += "\n";
    model::VolumeReport report{step};
    const auto* driver = model::cluster_driver_of(*view.node(next->worker), volume->spec.driver);
    if (driver && !driver->topology.empty())
      report.accessible.emplace_back().segments["zone"] = "node2";
    if (action == odd && has_failed.insert(step.volume).second) report = {step, outcome, "no luck"};
    const Status taken = world_.ask(requests::report_volume, next->worker, report, world_.now());
    SKEP_ASSERT(taken.has_value(), "a result is never refused");
  }
}

std::string VolumeScript::state() const {
  constexpr std::string_view kUserStates[] = {"waits", "has it", "leaves"};
  const store::View& view = world_.store();
  std::string text;
  view.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
    text += volume->spec.name + ": " + name_in(model::kStorageStates, volume->state) +
            in_quotes(volume->failure.error);
    for (const model::VolumeAttachment& one : volume->attachments) {
      text += "; " + one.hostname + " " + name_in(model::kAttachmentStates, one.state);
      for (const model::VolumeUser& user : one.users) {
        const store::Row<model::Task> task = view.task(user.id);
        text += ", " +
                (task              ? "slot " + task->slot.str()
                 : user.is_lease() ? "a lease"
                                   : "a task") +
                " " + name_in(kUserStates, user.state);
      }
      text += in_quotes(one.wait_reason);
    }
    for (const model::VolumeSnapshot& one : volume->snapshots)
      text += "; @" + one.name + " " + name_in(model::kStorageStates, one.state) +
              in_quotes(one.failure.error);
    text += "\n";
  });
  view.each<model::Operation>([&](const store::Row<model::Operation>& held) {
    if (held->kind != model::Operation::Kind::hold) return;
    text += "lease on " + held->volumes[0] + in_quotes(data::wait_reason(view, *held)) + "\n";
  });
  return text;
}

}  // namespace skep::script
