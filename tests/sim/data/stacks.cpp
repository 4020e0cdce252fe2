// Does for each command what daemon/api/skep/stacks.cpp, stack_volumes.cpp or features/one_off/daemon does.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/stacks.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "core/requests/stack_requests.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/requests/user_requests.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "features/one_off/rules/copy.hpp"

namespace skep::sim {
namespace {

constexpr std::array kStacks = {"shop", "shop_test", "blog"};
constexpr std::array kKinds = {"named",  "named",  "anonymous", "by-slot", "by-node", "bind",
                               "device", "plugin", "nfs",       "cloud",   "folder",  "folder"};
constexpr std::array kStandbyKinds = {"named", "named", "by-slot", "anonymous"};
constexpr std::array kKindsWithoutGrant = {"named", "named", "anonymous", "folder"};
constexpr std::array kMethods = {"", "pause", "stop", "live"};  // empty: no label
constexpr std::array kPolicies = {"", "", "", "pin", "pin", "share", "move"};

template <size_t Size>
std::string one_of(const std::array<const char*, Size>& words, Random& random) {
  return words[random.below(Size)];
}

bool shares_named_volume(const model::ServiceSpec& spec) {
  return model::shares_volumes(spec) &&
         std::ranges::count(spec.task.container.mounts, "/named", &model::Mount::target) > 0;
}

// A service that shares only the named volume of `main`.
model::ServiceSpec companion_of(const model::ServiceSpec& main, const std::string& name,
                                uint64_t replicas) {
  model::ServiceSpec spec = test::World::spec(name, replicas);
  for (const char* label : {"skep.volumes", "skep.backup"}) {
    if (main.labels.contains(label)) spec.labels[label] = main.labels.at(label);
  }
  spec.task.container.mounts = {
      *std::ranges::find(main.task.container.mounts, "/named", &model::Mount::target)};
  return spec;
}

}  // namespace

Stacks::Stacks(Machines& machines, Ledger& ledger, Operations& operations, Random& random,
               bool has_standbys)
    : machines_(machines),
      ledger_(ledger),
      operations_(operations),
      random_(random),
      has_standbys_(has_standbys) {
  for (const char* stack : kStacks) files_[stack] = new_file(stack);
}

std::string Stacks::some_stack() {
  return files_.contains(focus) ? focus : one_of(kStacks, random_);
}

std::string Stacks::name_for_main(const std::string& stack, bool has_key) {
  const bool is_namesake = stack == "shop" && has_key && random_.per_mille(400);
  return (is_namesake ? "shop_test" : stack) + (random_.per_mille(600) ? "_db" : "_store");
}

Stacks::File Stacks::new_file(const std::string& stack) {
  File file{.has_key = random_.per_mille(stack == "shop" ? 500 : 250)};
  model::ServiceSpec& spec = file.main;
  spec = test::World::spec("", random_.per_mille(600) ? 1 : random_.between(2, 3));
  spec.labels = {{"skep.anonymous-volumes", "keep"},
                 {"skep.backup", one_of(kMethods, random_)},
                 {"skep.volumes", one_of(kPolicies, random_)}};
  spec.task.container.labels[kMainLabel] = "";
  std::set<std::string> kinds;
  if (has_standbys_ && random_.per_mille(800)) {
    kinds.insert(one_of(kStandbyKinds, random_));
    spec.labels["skep.standby"] = "1m";
    if (spec.labels["skep.volumes"] == "move") spec.labels["skep.volumes"] = "pin";
  } else if (random_.per_mille(120)) {
    spec.mode = model::Global();
    spec.labels.erase("skep.volumes");
  }
  std::erase_if(spec.labels, [](const auto& label) { return label.second.empty(); });
  for (uint64_t left = random_.between(1, 2) - kinds.size(); left > 0; --left)
    kinds.insert(file.has_key ? one_of(kKindsWithoutGrant, random_) : one_of(kKinds, random_));
  file.has_key &= !kinds.contains("by-slot");
  if (kinds.contains("nfs") || kinds.contains("cloud"))
    spec.labels.emplace("skep.backup", "pause");  // a share is saved only by its label
  const bool squats = stack == "shop" && file.has_key && random_.per_mille(250);
  for (const std::string& kind : kinds) {
    model::Mount mount = mount_of_kind(kind, (squats ? "shop_test" : stack) + "_" + kind);
    if (mount.is_volume() && !mount.volume) mount.volume.emplace();
    if (mount.is_volume()) mount.volume->labels[model::kStackLabel] = stack;
    spec.task.container.mounts.push_back(mount);
  }
  spec.name = name_for_main(stack, file.has_key);
  file.has_worker = shares_named_volume(spec) && random_.per_mille(400);
  return file;
}

Status Stacks::deploy_file(const std::string& stack, const File& file) {
  const store::View& view = machines_.view();
  model::StackChange change{.stack = stack, .services = {file.main}};
  if (file.has_worker) change.services.push_back(companion_of(file.main, stack + "_worker", 1));
  for (const auto& present : requests::read_stack(view, stack).services) {
    if (std::ranges::count(change.services, present.first, &model::ServiceSpec::name) == 0)
      change.removed.push_back(present.first);
  }
  SKEP_TRY(requests::plan_deploy(view, change));
  if (file.has_key) {
    const model::UserScope scope{{stack}};
    if (std::ranges::count(view.cluster()->users, stack, &model::User::name) == 0) {
      const requests::NewUser user{
          {.name = stack, .role = model::Role::deploy, .scope = scope}, "root", stack};
      must(machines_.write(requests::add_user, user));
    }
    const model::Principal principal{stack, model::Role::deploy,
                                     std::make_shared<model::UserScope>(scope)};
    SKEP_TRY(requests::admit_change(view, principal, change, nullptr));
  }
  const std::string former = ledger_.main_service_of(stack);
  const bool is_new = !view.service_by_name(file.main.name);
  SKEP_TRY(machines_.write(requests::change_stack, change, machines_.world().ids(),
                           machines_.world().now()));
  if (is_new) ledger_.follow_rename(stack, former, file.main.name);
  return {};
}

void Stacks::deploy_with(const std::function<void(File&)>& change) {
  const std::string stack = some_stack();
  File file = files_.at(stack);
  file.main.owner = stack;
  change(file);
  const Status done = deploy_file(stack, file);
  if (done) files_[stack] = file;
  const model::ServiceSpec& spec = file.main;
  const auto* replicated = std::get_if<model::Replicated>(&spec.mode);
  std::string text = fmt::format("deploy {}{}: {}{} x{}", stack, file.has_key ? " by key" : "",
                                 file.has_worker ? "a worker and " : "", spec.name,
                                 replicated ? std::to_string(replicated->replicas) : "global");
  for (const char* label : {"skep.volumes", "skep.backup", "skep.standby"})
    text += " " + model::label_value(spec.labels, label);
  for (const model::Mount& mount : spec.task.container.mounts)
    text += " " + mount.source + ":" + mount.target;
  machines_.trace(text + ": " + test::outcome(done));
}

void Stacks::deploy() {
  deploy_with([](File&) {});
}

void Stacks::rename_service() {
  deploy_with([&](File& file) { file.main.name = name_for_main(file.main.owner, file.has_key); });
}

void Stacks::edit() {
  deploy_with([&](File& file) {
    file.main.task.container.env = {fmt::format("EDIT={}", ++serial_)};
    for (model::Mount& mount : file.main.task.container.mounts) {
      if (model::is_observed(mount))
        mount.volume->labels[model::kStackFilesLabel] = fmt::format("files:{}", serial_);
    }
  });
}

void Stacks::scale() {
  deploy_with([&](File& file) {
    if (!model::is_global(file.main.mode)) file.main.mode = model::Replicated{random_.below(4)};
  });
}

void Stacks::toggle_standby() {
  deploy_with([](File& file) {
    if (file.main.labels.erase("skep.standby") == 0) file.main.labels["skep.standby"] = "1m";
  });
}

void Stacks::roll_back() {
  const std::string name = files_.at(some_stack()).main.name;
  if (const store::Row<model::Service> service = machines_.view().service_by_name(name))
    machines_.trace("roll back " + name + ": " +
                    test::outcome(machines_.write(requests::rollback_service, service->id,
                                                  service->meta.version)));
}

void Stacks::remove_stack(const std::string& stack) {
  machines_.trace("remove stack " + stack);
  ledger_.main_service_of(stack);
  for (const auto& one : requests::read_stack(machines_.view(), stack).services)
    must(machines_.world().remove(one.second->id));
}

void Stacks::remove() {
  remove_stack(some_stack());
}

void Stacks::remove_with_volumes() {
  const std::string stack = some_stack();
  remove_stack(stack);
  if (random_.per_mille(700)) machines_.obey();
  std::vector<data::DataRow> rows;
  data::each(machines_.view(), [&](const data::DataRow& row) {
    if (row->owner == stack && !row->shared && row->state != model::Data::State::expected)
      rows.push_back(row);
  });
  for (const data::DataRow& row : rows) {
    const Place place{row->node, row->name};
    const bool is_anonymous = std::ranges::count(row->mounts, "", &model::ServiceMount::source) > 0;
    if (!is_anonymous && machines_.disks.contains(place) &&
        model::stack_name(machines_.extras[place].labels) != stack)
      continue;
    const auto begun = operations_.begin({.volumes = {row->name},
                                          .node = row->node,
                                          .kind = model::Operation::Kind::remove,
                                          .data = {row->id}});
    machines_.trace("  and " + ledger_.text_of(place) + ": " + test::outcome(begun));
    if (begun) ledger_.order_removal(stack, place);
  }
}

void Stacks::toggle_guest() {
  if (machines_.view().service_by_name(kGuestService)) return remove_stack("guest");
  const File& host = files_.at(some_stack());
  if (!shares_named_volume(host.main)) return;
  File guest{companion_of(host.main, kGuestService, random_.below(2))};
  model::Mount& mount = guest.main.task.container.mounts[0];
  mount.volume.reset();
  if (data::named(machines_.view(), mount.source).empty()) return;
  const Status done = deploy_file("guest", guest);
  machines_.trace(fmt::format("deploy a guest x{} on {}: {}",
                              std::get<model::Replicated>(guest.main.mode).replicas, mount.source,
                              test::outcome(done)));
}

void Stacks::run_command() {
  const std::string name = files_.at(some_stack()).main.name;
  const store::Row<model::Service> service = machines_.view().service_by_name(name);
  if (!service) return;
  const auto made = one_off::copy_for(machines_.view(), *service, {.args = {"migrate"}},
                                      fmt::format("-run-{}", ++serial_))
                        .and_then([&](const model::ServiceSpec& copy) {
                          return machines_.world().add_service(copy);
                        });
  machines_.trace("run a command of " + name + ": " + test::outcome(made));
}

void Stacks::end_command() {
  for (const auto& [id, container] : machines_.containers) {
    const store::Row<model::Task> task = machines_.view().task(id);
    if (!is_one_off(*container.spec) || !ledger_.is_heard(container)) continue;
    machines_.trace("end " + task->service_name);
    machines_.obey(id);  // its node's last look at its folders
    model::TaskStatus status = machines_.view().task(id)->status;
    status.state = model::TaskState::complete;
    machines_.world().report_status(*task, status);
    machines_.containers.erase(task->id);
    if (machines_.view().service(task->service)) must(machines_.world().remove(task->service));
    return;
  }
}

}  // namespace skep::sim
