// The set of tasks and three background activities: monitoring the runtime's health, sweeping
// resources without an owner, and batching the reports of each loop iteration.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/agent.hpp"

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>
#include <filesystem>
#include <map>
#include <set>
#include <system_error>
#include <utility>

#include "core/model/networks.hpp"
#include "core/model/words.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/containers/container_table.hpp"
#include "daemon/agent/containers/node_containers.hpp"
#include "daemon/agent/copies/node_copies.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/images/image_collector.hpp"
#include "daemon/agent/images/node_images.hpp"
#include "daemon/agent/lifecycle/dead_mounts.hpp"
#include "daemon/agent/lifecycle/node_access.hpp"
#include "daemon/agent/networks/network_audit.hpp"
#include "daemon/agent/networks/node_networks.hpp"
#include "daemon/agent/node_description.hpp"
#include "daemon/agent/plain/node_plain_containers.hpp"
#include "daemon/agent/task_controller.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/agent/volumes/path_probes.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "daemon/storage/file_system.hpp"
#include "daemon/storage/nameless_file.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

// A verdict takes 6 s. A manager waits 15 s for a node's check, but a join has time for a slow machine.
constexpr std::chrono::seconds kProbingLimit{10};
constexpr std::chrono::seconds kJoinProbingLimit{20};
// A restart of containerd takes less, and shouldn't change where tasks are placed.
constexpr std::chrono::seconds kRuntimeOutageMax{10};

// Errors: exhausted if the folder's disk has no room for a container's first files. Root may have
// blocks that aren't counted as free, so only a write can tell. Blocks.
Status check_room_for_a_container(const std::string& folder) {
  constexpr size_t kNeededBytes = 1 << 20;
  SKEP_TRY_ASSIGN(const uint64_t free, storage::machine_files()->free_bytes(folder));
  if (free >= kNeededBytes) return {};
  SKEP_TRY_ASSIGN(storage::NamelessFile file, storage::NamelessFile::create(folder));
  return file.append(std::string(kNeededBytes, 'x'));
}

// The volumes that these containers hold or are about to hold.
VolumeHolders holders_of(const OwnedContainers& containers) {
  VolumeHolders holders;
  for (const auto& [id, container] : containers) {
    if (!container->stored().intended) continue;
    for (const model::Mount& mount : container->config().spec.container.mounts) {
      if (mount.type != model::MountType::volume) continue;
      holders[NodeVolumes::name_of(id, mount)].insert(id);
    }
  }
  return holders;
}

}  // namespace

class Agent::Core {
 public:
  Core(asio::any_io_executor loop, drivers::RuntimeDriver& runtime, NetworkDrivers networks,
       std::vector<NamedVolumeDriver> volume_drivers, AgentOptions options, Report report)
      : loop_(loop),
        runtime_(runtime),
        network_drivers_(std::move(networks)),
        volume_drivers_(std::move(volume_drivers)),
        options_(std::move(options)),
        report_(std::move(report)),
        paths_(loop),
        events_(options_.clock),
        table_(loop, events_),
        runtime_recovered_(loop),
        tasks_changed_(loop),
        swept_(loop),
        flush_asked_(loop),
        group_(loop) {
    if (options_.cgroup_parent.empty()) options_.cgroup_parent = "/skep/" + options_.node_name;
  }
  ~Core() { runtime_.forget_source(); }

  asio::awaitable<Status> start();
  void assign(const AssignmentSet& wanted);
  void assign_nothing();
  asio::awaitable<Status> remove_all(std::chrono::seconds limit);
  asio::awaitable<void> stop();
  std::vector<TaskReport> reports() const;
  // What is wrong with the runtime, once that has lasted. Usually empty.
  std::string runtime_outage() const {
    const bool has_lasted =
        runtime_lost_at_ && base::mono_time() - *runtime_lost_at_ >= kRuntimeOutageMax;
    return has_lasted ? runtime_status_.trouble : "";
  }
  const AgentOptions& options() const { return options_; }
  NodeResources resources() {
    return {*containers_, *images_, *volumes_, *networks_, events_, *plain_, *access_, *copies_};
  }
  NodeVolumes& volumes() { return *volumes_; }
  NodeNetworks& networks() { return *networks_; }
  NetworkAudit& audit() { return *audit_; }
  TunnelProbes& probes() { return networks_->cluster.probes(); }
  bool disk_full() const { return collector_ && collector_->full(); }
  bool out_of_space() const { return out_of_space_; }

 private:
  void add_task(const StoredTask& stored, bool adopted);
  void begin(StoredTask stored, bool adopted);
  void reconcile(const AssignmentSet& wanted);
  std::set<model::TaskId> lost_tasks() const;
  bool has_files_without_row(const std::vector<StoredSandbox>& rows) const;
  // Whether the container belongs to no task and no user, and may be removed.
  bool is_orphan(const std::string& id) const;
  asio::awaitable<void> adopt_existing();
  asio::awaitable<void> run(model::TaskId id);
  asio::awaitable<void> restore();
  asio::awaitable<void> restore_volumes(VolumeHolders holders);
  drivers::RestorePlan known_containers() const;
  asio::awaitable<void> follow_health();
  asio::awaitable<void> watch_free_space();
  asio::awaitable<void> follow_events();
  asio::awaitable<void> sweep_forever();
  asio::awaitable<void> sweep();
  asio::awaitable<void> sweep_volumes_forever();
  asio::awaitable<void> flush_when_asked();
  // Calls `remove` for each entry of `folder` that is named by a container without an owner.
  void sweep_folders(const std::string& folder, Status (*remove)(const std::string&)) const;
  std::string database_path() const { return options_.data_dir + "/agent.db"; }
  void note_health(const drivers::RuntimeHealth& health);
  bool has_container_of(const std::string& image_id) const;
  void collect(TaskReport report);

  asio::any_io_executor loop_;
  drivers::RuntimeDriver& runtime_;
  NetworkDrivers network_drivers_;
  std::vector<NamedVolumeDriver> volume_drivers_;
  AgentOptions options_;
  Report report_;
  std::unique_ptr<AgentDb> db_;
  async::BlockingWork disk_;
  PathProbes paths_;
  NodeEvents events_;
  ContainerTable table_;
  Attachments attachments_{runtime_, table_, options_};
  async::Signal runtime_recovered_;
  async::Signal tasks_changed_;
  async::Signal swept_;
  async::Signal flush_asked_;
  bool out_of_space_ = false;  // data_dir has no room for a new container
  bool flush_due_ = false;
  bool sweep_due_ = false;  // the runtime has recovered since the last sweep began
  std::optional<NodeNetworks> networks_;
  std::optional<NetworkAudit> audit_;
  std::unique_ptr<NodeVolumes> volumes_;
  OwnedContainers owned_;
  std::optional<TaskContext> context_;
  std::unique_ptr<NodeContainers> containers_;
  std::optional<NodeImages> images_;
  std::optional<TaskImages> task_images_;
  std::optional<ImageCollector> collector_;
  std::optional<NodePlainContainers> plain_;
  std::optional<NodeAccess> access_;
  std::optional<NodeCopies> copies_;
  std::map<model::TaskId, std::unique_ptr<TaskController>> tasks_;
  std::map<model::TaskId, AssignedTask> wanted_again_;  // reassigned while being removed
  std::set<model::TaskId> leaving_;
  // The database may have lost tasks. The local state is unknown until the first
  // assignment has arrived and the agent has taken inventory.
  bool adoption_pending_ = false;
  std::optional<AssignmentSet> first_wanted_;  // while adoption_pending_
  // Containers that have no owner and could not be removed. They remain, and so do their
  // volumes. Unset until the runtime is first queried. The last listing is recent enough, because
  // any later container has an owner.
  std::optional<std::set<std::string>> strays_;
  std::vector<TaskReport> collected_;
  RuntimeStatus runtime_status_;
  std::optional<base::MonoTime> runtime_lost_at_;
  async::CoroutineGroup group_;
};

asio::awaitable<Status> Agent::Core::start() {
  static constexpr std::array kDataFolders = {"/containers", "/copies", "/logs"};
  static constexpr std::array kRunFolders = {"/balancers", "/copies", "/exec", "/images", "/netns"};
  SKEP_CO_TRY(remove_folder(options_.run_dir + "/images"));  // FIFOs of interrupted transfers
  for (const char* name : kDataFolders) {
    SKEP_CO_TRY(base::make_folder(options_.data_dir + name, base::FolderMode::closed));
  }
  for (const char* name : kRunFolders) {
    SKEP_CO_TRY(base::make_folder(options_.run_dir + name, base::FolderMode::closed));
  }
  SKEP_CO_TRY_ASSIGN(db_, AgentDb::open_and_repair(database_path()));
  SKEP_CO_TRY_ASSIGN(std::vector<StoredTask> tasks, db_->tasks());
  networks_.emplace(loop_, options_, *db_, network_drivers_, group_);
  audit_.emplace(loop_, options_, *networks_);
  probes().watch_tasks([this] { return lost_tasks(); });
  volumes_ =
      std::make_unique<NodeVolumes>(loop_, volume_drivers_, *db_, disk_, events_, options_, group_);
  SKEP_CO_TRY(volumes_->load());
  images_.emplace(runtime_, events_, group_, options_.run_dir + "/images");
  images_->try_first(options_.pull_from_managers);
  task_images_.emplace(loop_, *images_, options_);
  const NodeContext node{
      loop_,  options_, runtime_, *task_images_, *networks_,         *volumes_,   disk_,
      paths_, table_,   owned_,   group_,        runtime_recovered_, attachments_};
  access_.emplace(node, options_.run_dir + "/images");  // one folder has all transfers' FIFOs
  context_.emplace(TaskContext{node, *db_, [this] { return runtime_status_.trouble; },
                               [this](TaskReport report) { collect(report); }});
  containers_ =
      std::make_unique<NodeContainers>(loop_, runtime_, table_, options_, runtime_status_, group_);
  containers_->release_old_execs();
  collector_.emplace(*images_, std::bind_front(&Core::has_container_of, this), options_);
  SKEP_CO_TRY_ASSIGN(std::vector<StoredPlain> plain, db_->plain_containers());
  std::vector<StoredSandbox> sandboxes;
  for (const StoredTask& task : tasks) sandboxes.push_back(stored_sandbox_of(task));
  for (const StoredPlain& one : plain) sandboxes.push_back(stored_sandbox_of(one));
  adoption_pending_ = sandboxes.empty() || has_files_without_row(sandboxes);
  SKEP_CO_TRY(co_await networks_->start(sandboxes, !adoption_pending_));
  const auto flush = [this] {
    flush_due_ = true;
    flush_asked_.notify();
  };
  plain_.emplace(PlainContext{node, *db_, flush, async::NameLocks(loop_)}, *images_,
                 std::move(plain));
  for (const StoredTask& task : tasks) add_task(task, /*adopted=*/true);
  co_await restore();
  SKEP_CO_TRY(copies_.emplace(node, *plain_).load());
  group_.start(restore_volumes(holders_of(owned_)));
  for (const auto& [id, task] : tasks_) group_.start(run(id));
  plain_->begin();
  copies_->begin();
  group_.start(flush_when_asked());
  group_.start(follow_health());
  group_.start(follow_events());
  group_.start(watch_for_dead_mounts(context_->node, *containers_));
  group_.start(sweep_forever());
  group_.start(audit_->run());
  group_.start(sweep_volumes_forever());
  group_.start(collector_->run());
  group_.start(watch_free_space());
  co_return Status();
}

// A container's folder is made after its row, and removed before it.
bool Agent::Core::has_files_without_row(const std::vector<StoredSandbox>& rows) const {
  std::set<std::string> known;
  for (const Sandbox& row : rows)
    known.insert(row.plain ? row.plain->id : container_id_of(model::TaskId{row.id.bits}));
  const auto found = storage::machine_files()->list(options_.data_dir + "/containers");
  return !found || !std::ranges::includes(known, *found);
}

// Nothing can describe a plain container whose row and copy are both damaged, but it has a user's files.
bool Agent::Core::is_orphan(const std::string& id) const {
  std::error_code unreadable;
  return !owned_.contains(id) && !std::filesystem::exists(db_->plain_copy_path(id), unreadable) &&
         !unreadable;
}

// Runs at startup. The same restore is repeated whenever a driver process restarts.
asio::awaitable<void> Agent::Core::restore() {
  drivers::RestoreSource containers = [this] { return known_containers(); };
  warn_on_error(co_await runtime_.restore_from(std::move(containers)),
                "containers are not restored yet");
}

// Includes containers whose creation was requested but not confirmed, since they may exist.
drivers::RestorePlan Agent::Core::known_containers() const {
  drivers::RestorePlan plan;
  std::vector<std::string> ids;
  for (const auto& [id, container] : owned_) {
    const StoredContainer& stored = container->stored();
    if (!stored.intended) continue;
    ids.push_back(id);
    if (!stored.handle.empty()) plan.objects.push_back({id, stored.handle});
  }
  if (!adoption_pending_) plan.ids = std::move(ids);
  plan.told = [](const std::string& id, const Status& back) {
    // The container is gone or the runtime is unavailable. The task's coroutine detects and reports
    // that.
    if (!back) base::log_info("agent", "container " + id + ": " + back.error().message);
  };
  return plan;
}

// Adds the actual state to the stored one: an existing container holds its volumes even if the
// database was lost. In that case only the runtime knows about it, so we wait for the runtime.
asio::awaitable<void> Agent::Core::restore_volumes(VolumeHolders holders) {
  const bool lost = adoption_pending_ && volumes_->driver_set().inventory_incomplete();
  Result<std::vector<drivers::ContainerState>> all = co_await runtime_.list();
  while (!all && lost) {
    volumes_->driver_set().set_wait_reason("can't find out which containers use which volumes: " +
                                           all.error().message);
    co_await runtime_recovered_.changed_within(options_.retry_max);
    all = co_await runtime_.list();
  }
  if (all) {
    for (const drivers::ContainerState& container : *all) {
      for (const drivers::ContainerMount& mount : container.mounts) {
        if (!mount.volume.empty()) holders[mount.volume].insert(container.id);
      }
    }
  }
  volumes_->driver_set().begin_restore(std::move(holders));
}

void Agent::Core::begin(StoredTask stored, bool adopted) {
  const model::TaskId id = stored.assigned.task.id;
  add_task(stored, adopted);
  group_.start(run(id));
}

void Agent::Core::add_task(const StoredTask& stored, bool adopted) {
  const model::TaskId id = stored.assigned.task.id;
  auto task = std::make_unique<TaskController>(*context_, stored, adopted);
  if (!adopted && task->stored().container.intended) {
    // Adopted because the managers assigned it. Persist it for the next start.
    const Status kept = db_->put(task->stored());
    if (!kept) base::log_error("agent", kept.error().message);
  }
  tasks_[id] = std::move(task);
}

asio::awaitable<void> Agent::Core::adopt_existing() {
  std::vector<AssignedTask> first = first_wanted_->tasks;
  std::erase_if(first, [this](const AssignedTask& one) { return tasks_.contains(one.task.id); });
  std::vector<std::string> containers;
  for (const AssignedTask& task : first) containers.push_back(container_id_of(task.task.id));
  for (const auto& [id, container] : owned_) containers.push_back(id);
  // From here on the drivers may remove anything that was not listed.
  const Status done = co_await runtime_.restore_done(std::move(containers));
  if (!done && done.error().kind != ErrorKind::unimplemented) {
    base::log_warning("agent",
                      "the runtime driver did not finish its restore: " + done.error().message);
  }
  std::vector<StoredSandbox> lost;
  for (const AssignedTask& task : first) {
    lost.push_back(stored_sandbox_of(StoredTask{task, task.task.status}));
    if (task.task.ended()) lost.back().open_ports.clear();
  }
  co_await networks_->sandboxes.adopt_existing(std::move(lost));
  adoption_pending_ = false;
  const AssignmentSet wanted = std::move(*first_wanted_);  // the latest: it may have changed
  first_wanted_.reset();
  // An adopted task needs a controller to remove it, even if it is no longer assigned.
  for (const AssignedTask& task : first) {
    if (networks_->sandboxes.knows(sandbox_of(task).id))
      begin({.assigned = task}, /*adopted=*/false);
  }
  reconcile(wanted);
  tasks_changed_.notify();
  co_await sweep();
}

asio::awaitable<void> Agent::Core::run(model::TaskId id) {
  co_await tasks_.at(id)->run();
  tasks_.erase(id);
  leaving_.erase(id);
  tasks_changed_.notify();
  const auto again = wanted_again_.find(id);
  if (again == wanted_again_.end()) co_return;
  StoredTask stored;
  stored.assigned = std::move(again->second);
  wanted_again_.erase(again);
  begin(std::move(stored), /*adopted=*/false);
}

void Agent::Core::assign(const AssignmentSet& wanted) {
  if (group_.cancelled()) return;
  collector_->in_cluster = true;
  volumes_->cluster().assigned().assign(wanted);
  if (!adoption_pending_) return reconcile(wanted);
  const bool first = !first_wanted_;
  first_wanted_ = wanted;
  if (first) group_.start(adopt_existing());
}

void Agent::Core::reconcile(const AssignmentSet& wanted) {
  std::set<model::TaskId> listed;
  wanted_again_.clear();
  for (const AssignedTask& task : wanted.tasks) {
    listed.insert(task.task.id);
    const auto known = tasks_.find(task.task.id);
    if (leaving_.contains(task.task.id)) {
      wanted_again_[task.task.id] = task;
    } else if (known != tasks_.end()) {
      known->second->assign(task);
    } else {
      StoredTask stored;
      stored.assigned = task;
      begin(std::move(stored), /*adopted=*/false);
    }
  }
  for (const auto& [id, task] : tasks_) {
    if (listed.contains(id)) continue;
    leaving_.insert(id);
    task->unlist();
  }
}

void Agent::Core::assign_nothing() {
  networks_->take_nothing();
  assign(AssignmentSet{});
  collector_->in_cluster = false;
}

asio::awaitable<Status> Agent::Core::remove_all(std::chrono::seconds limit) {
  const auto deadline = base::mono_time() + limit;
  // Without a recent word from the managers, its cluster volumes may be another node's by now.
  const auto how = volumes_->cluster().assigned().is_current() ? model::VolumeAction::unstage
                                                               : model::VolumeAction::discard;
  assign_nothing();
  while (adoption_pending_ || !tasks_.empty()) {
    const auto left = deadline - base::mono_time();
    if (left <= left.zero()) {
      co_return fail(ErrorKind::unavailable,
                     std::to_string(tasks_.size()) + " tasks could not be removed yet" +
                         (runtime_status_.trouble.empty() ? "" : ": " + runtime_status_.trouble));
    }
    co_await tasks_changed_.changed_within(left);
  }
  co_await volumes_->cluster().unstage_strays(how);
  co_return co_await networks_->cluster.all_removed(deadline - base::mono_time(),
                                                    networks_->sandboxes.ports().lone_network());
}

asio::awaitable<void> Agent::Core::stop() {
  group_.cancel();
  co_await group_.done();
}

std::vector<TaskReport> Agent::Core::reports() const {
  std::vector<TaskReport> all;
  for (const auto& [id, task] : tasks_) all.push_back({id, task->stored().status});
  return all;
}

std::set<model::TaskId> Agent::Core::lost_tasks() const {
  std::set<model::TaskId> lost;
  for (const auto& [id, task] : tasks_) {
    // The managers have withdrawn the others. A probe has no room for a node's whole history.
    if (!task->stored().assigned.task.wanted()) continue;
    const model::TaskStatus& status = task->stored().status;
    if (status.state > model::TaskState::running || status.unhealthy) lost.insert(id);
  }
  return lost;
}

bool Agent::Core::has_container_of(const std::string& image_id) const {
  return std::ranges::any_of(containers_->list(),
                             [&](const auto& row) { return row->image_id == image_id; });
}

void Agent::Core::collect(TaskReport report) {
  if (group_.cancelled()) return;
  const bool first = collected_.empty();
  const auto same = std::find_if(collected_.begin(), collected_.end(),
                                 [&](const TaskReport& other) { return other.id == report.id; });
  if (same != collected_.end()) {
    *same = std::move(report);
  } else {
    collected_.push_back(std::move(report));
  }
  if (!first) return;
  asio::post(loop_, group_.guard([this] { report_(std::exchange(collected_, {})); }));
}

void Agent::Core::note_health(const drivers::RuntimeHealth& health) {
  const std::string name = health.name.empty() ? "containerd" : health.name;
  const std::string trouble =
      health.healthy ? "" : "runtime " + name + " is not reachable: " + health.reason;
  if (trouble != runtime_status_.trouble) {
    if (health.healthy) base::log_info("agent", "runtime " + name + " is back");
    if (!health.healthy) base::log_warning("agent", trouble);
    if (health.healthy) {
      for (const auto& [id, task] : tasks_) task->note_runtime_recovery();
    }
  }
  runtime_status_.trouble = trouble;
  if (!health.version.empty()) runtime_status_.version = name + " " + health.version;
  if (!health.healthy) {
    if (!runtime_lost_at_) runtime_lost_at_ = base::mono_time();
    return;
  }
  if (std::exchange(runtime_lost_at_, std::nullopt) && options_.description_changed)
    options_.description_changed();
  sweep_due_ = true;
  runtime_recovered_.notify();
}

asio::awaitable<void> Agent::Core::follow_health() {
  while (true) {
    std::function<void(drivers::RuntimeHealth)> note = [this](drivers::RuntimeHealth health) {
      note_health(health);
    };
    const Status end = co_await runtime_.fingerprint(std::move(note));
    if (!end) runtime_status_.trouble = "runtime driver: " + end.error().message;
    async::Signal never(loop_);
    co_await never.changed_within(options_.retry_first);
  }
}

// Tasks that fail over and over would use up the databases' reserves, which are meant for the cure.
asio::awaitable<void> Agent::Core::watch_free_space() {
  async::Signal never(loop_);
  while (true) {
    std::function<Status()> check = std::bind_front(check_room_for_a_container, options_.data_dir);
    const Status room = co_await disk_.run(std::move(check));
    const bool lacks_room = !room && room.error().kind == ErrorKind::exhausted;
    if (std::exchange(out_of_space_, lacks_room) != lacks_room && options_.description_changed)
      options_.description_changed();
    co_await never.changed_within(options_.disk_period);
  }
}

// The controllers learn of all other events from their own calls.
asio::awaitable<void> Agent::Core::follow_events() {
  const std::function<void(drivers::RuntimeEvent)> note = [this](drivers::RuntimeEvent event) {
    const auto container = owned_.find(event.id);
    if (event.type == "oom" && container != owned_.end()) container->second->note_oom();
  };
  while (true) {
    const Status end = co_await runtime_.events(note);
    if (!end) base::log_debug("agent", "the runtime's events have ended: " + end.error().message);
    co_await async::sleep_for(options_.retry_first);
  }
}

asio::awaitable<void> Agent::Core::sweep_forever() {
  while (true) {
    sweep_due_ = false;
    co_await sweep();
    co_await images_->recount();
    co_await db_->checkpoint(disk_);
    // Also wake when the runtime recovers, to check what it could not list before.
    if (!sweep_due_) co_await runtime_recovered_.changed_within(options_.sweep_period);
  }
}

// No manager remembers a plain container, so its row must soon be safe from a power loss.
asio::awaitable<void> Agent::Core::flush_when_asked() {
  while (true) {
    while (!std::exchange(flush_due_, false)) co_await flush_asked_.changed();
    co_await db_->checkpoint(disk_);
  }
}

asio::awaitable<void> Agent::Core::sweep() {
  if (adoption_pending_) co_return;
  const Result<std::vector<drivers::ContainerState>> all = co_await runtime_.list();
  sweep_folders(options_.data_dir + "/containers", remove_folder);
  sweep_folders(secrets_folder(options_), remove_secret_files);
  if (all) {
    std::set<std::string> strays;
    for (const drivers::ContainerState& container : *all) {
      if (owned_.contains(container.id)) continue;
      if (!is_orphan(container.id)) {
        base::log_warning("agent",
                          "a container is hidden because its record is damaged; to remove the "
                          "container, delete " +
                              db_->plain_copy_path(container.id));
        strays.insert(container.id);
        continue;
      }
      base::log_info("agent", "container " + container.id + " has no owner and is removed");
      const Status gone = co_await runtime_.remove(container.id, /*force=*/true);
      if (gone || gone.error().kind == ErrorKind::not_found) continue;
      base::log_warning("agent", gone.error().message);
      strays.insert(container.id);
    }
    strays_ = std::move(strays);
    sweep_folders(options_.data_dir + "/logs", remove_folder);
  }
  co_await networks_->sandboxes.sweep();
  swept_.notify();
}

// Separate from the main sweep, because volume drivers may take minutes to respond.
asio::awaitable<void> Agent::Core::sweep_volumes_forever() {
  while (true) {
    co_await volumes_->settle();
    std::function<std::set<std::string>()> existing = [this] {
      std::set<std::string> ids = strays_.value();
      for (const auto& [id, container] : owned_) ids.insert(id);
      ids.insert(access_->holders().begin(), access_->holders().end());
      ids.merge(copies_->holders());
      return ids;
    };
    bool complete = true;
    if (strays_) complete = co_await volumes_->sweep(std::move(existing));
    if (leaving_.empty()) co_await volumes_->cluster().unstage_strays(model::VolumeAction::discard);
    co_await swept_.changed_within(complete ? options_.sweep_period : options_.retry_max);
  }
}

void Agent::Core::sweep_folders(const std::string& folder,
                                Status (*remove)(const std::string&)) const {
  std::error_code error;
  std::vector<std::string> stale;
  for (std::filesystem::directory_iterator at(folder, error), end; !error && at != end;
       at.increment(error)) {
    if (is_orphan(at->path().filename().string())) stale.push_back(at->path().string());
  }
  for (const std::string& path : stale) {
    if (const Status gone = remove(path); !gone) {
      base::log_warning("agent", gone.error().message);
    }
  }
}

Agent::Agent(asio::any_io_executor loop, drivers::RuntimeDriver& runtime, NetworkDrivers networks,
             std::vector<NamedVolumeDriver> volume_drivers, AgentOptions options, Report report)
    : core_(std::make_unique<Core>(std::move(loop), runtime, std::move(networks),
                                   std::move(volume_drivers), std::move(options),
                                   std::move(report))) {}

Agent::~Agent() = default;

asio::awaitable<Status> Agent::start() {
  return core_->start();
}

void Agent::assign(const AssignmentSet& wanted) {
  core_->assign(wanted);
}

void Agent::assign_nothing() {
  core_->assign_nothing();
}

asio::awaitable<netcheck::NodeReport> Agent::check_networks(netcheck::NodeChoice peers) {
  const base::MonoTime deadline = base::mono_time() + kProbingLimit;
  netcheck::NodeReport report = co_await core_->audit().report();
  const auto faults = co_await core_->probes().examine(std::move(peers), deadline);
  report.findings.insert(report.findings.end(), faults.begin(), faults.end());
  co_return report;
}

netcheck::DriftCounts Agent::drift() const {
  return core_->audit().drift();
}

asio::awaitable<netcheck::Traffic> Agent::traffic() {
  return core_->audit().traffic();
}

asio::awaitable<void> Agent::probe_nodes() {
  const netcheck::NodeChoice sample;
  co_await core_->probes().examine(sample, base::mono_time() + kJoinProbingLimit);
  // This waits for the node's key. The guard's own coroutine reports a failure.
  std::ignore = co_await core_->networks().cluster.plane().guard_tunnels();
}

std::string Agent::tunnel_trouble() const {
  return core_->probes().trouble();
}

void Agent::set_managed(bool managed) {
  core_->probes().set_managed(managed);
  if (!managed) core_->volumes().cluster().assigned().suspend();
}

void Agent::take(const NetworkChanges& news) {
  core_->networks().take(news);
}

void Agent::take_row(const model::Node& row) {
  core_->networks().sandboxes.overlay_addresses().seen(row.guests);
  core_->networks().cluster.plane().set_seen_address(model::seen_address(row));
}

asio::awaitable<Status> Agent::swap_balancer() {
  return core_->networks().sandboxes.swap_balancer();
}

std::vector<TaskReport> Agent::reports() const {
  return core_->reports();
}

asio::awaitable<Status> Agent::remove_all(std::chrono::seconds limit) {
  return core_->remove_all(limit);
}

asio::awaitable<void> Agent::stop() {
  return core_->stop();
}

model::NodeDescription Agent::description(std::vector<model::EnginePlugin> plugins) const {
  model::NodeDescription node = describe_node(core_->options().hostname);
  node.plugins = std::move(plugins);
  node.cluster_drivers = core_->volumes().driver_set().cluster_drivers();
  node.low_on_disk = core_->disk_full();
  if (node.low_on_disk) node.trouble = "the disk that holds the images is full";
  node.takes_no_tasks = core_->out_of_space();
  if (node.takes_no_tasks)
    node.trouble =
        "the disk that holds skep's data has no space or inodes left: remove containers, volumes "
        "or files there";
  ClusterNetworks& cluster = core_->networks().cluster;
  core_->networks().sandboxes.ports().describe(node);
  if (const std::string outage = core_->runtime_outage(); !outage.empty()) {
    node.takes_no_tasks = true;
    model::append_item(node.trouble, "; ", outage);
  }
  cluster.plane().describe_key(node);
  core_->probes().describe(node);
  return node;
}

NodeResources Agent::resources() {
  return core_->resources();
}

void Agent::refresh_volume_drivers() {
  core_->volumes().driver_set().refresh_all();
}

void Agent::add_volume_driver(NamedVolumeDriver driver) {
  core_->volumes().driver_set().add(std::move(driver));
}

}  // namespace skep::agent
