// A test node: an agent on its own loop, with an in-memory runtime and network.
//
// The fake runtime outlives the agent, as containers do, so a test can restart the agent on the
// same folder. Tests wait for conditions (`until`), never for fixed times.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/agent/agent.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/drivers/network_driver.hpp"
#include "daemon/drivers/runtime_driver.hpp"
#include "tests/unit/agent/fake_volume_driver.hpp"

namespace skep::agent::test {

using model::TaskState;

class FakeRuntime final : public drivers::RuntimeDriver {
 public:
  struct Made {
    drivers::ContainerRequest request;
    drivers::ContainerState::State state = drivers::ContainerState::State::created;
    int64_t exit_code = 0;
    bool oom_killed = false;
    std::string lost;
  };

  explicit FakeRuntime(boost::asio::io_context& loop)
      : loop_(loop.get_executor()), changed(loop.get_executor()) {}

  Reply<void> fingerprint(std::function<void(drivers::RuntimeHealth)> on_item) override;
  Reply<void> events(std::function<void(drivers::RuntimeEvent)>) override {
    while (true) co_await changed.changed();
  }
  Reply<drivers::CreatedContainer> create(drivers::ContainerRequest request) override;
  Reply<drivers::StartedContainer> start(std::string id) override;
  Reply<drivers::ContainerExit> wait(std::string id) override;
  Reply<void> stop(std::string id, std::string signal, int64_t grace_ms) override;
  Reply<void> signal(std::string id, std::string signal) override;
  Reply<void> remove(std::string id, bool force) override;
  Reply<int64_t> process_count(std::string) override { co_return processes; }
  Reply<void> release(std::string id) override;
  Reply<drivers::ContainerState> inspect(std::string id) override;
  Reply<std::vector<drivers::ContainerState>> list() override;
  Reply<drivers::ImageInfo> image_pull(std::string reference,
                                       std::optional<drivers::RegistryAuth> auth,
                                       std::function<void(drivers::PullProgress)> p) override;
  Reply<drivers::ImageInfo> image_inspect(std::string reference) override;
  Reply<std::vector<drivers::ImageInfo>> image_list() override;
  Reply<void> exec_create(drivers::ExecRequest request) override;
  Reply<int64_t> exec_start(std::string id, std::string exec_id) override;
  Reply<int64_t> exec_wait(std::string id, std::string exec_id) override;
  Reply<void> exec_kill(std::string id, std::string exec_id) override;
  Reply<drivers::AttachPoints> attach_open(std::string id) override;
  Reply<void> attach_close_stdin(std::string id) override;
  Reply<void> restore_from(drivers::RestoreSource from) override;
  void forget_source() override { source = nullptr; }
  Reply<void> restore_done(std::vector<std::string> ids) override;

  void end(const std::string& id, int64_t exit_code);
  void set_away(bool is_away);

  std::map<std::string, Made> containers;
  std::set<std::string> images;    // here
  std::set<std::string> registry;  // to be pulled
  bool away = false;
  bool registry_away = false;
  bool registry_hangs = false;
  std::string image_config = "{}";  // of every image
  std::string pull_user;            // of the last pull
  std::string start_error;          // about a missing command; empty: starts work
  std::string exec_output;
  int exec_file = -1;  // what the process writes to, when `exec_keeps_running`; the test closes it
  bool exec_keeps_running = false;
  int64_t exec_exit = 0;
  bool execs_hang = false;        // those started from now on, until they are killed
  Result<int64_t> processes = 1;  // of every container
  Status exec_start_outcome;
  int exec_starts = 0;
  std::set<std::string> hung_execs;
  bool stop_hangs = false;
  bool list_hangs = false;
  drivers::AttachPoints attach_points;  // of every container; the test makes them
  std::set<std::string> closed_inputs;  // container ids
  int exec_waits_lost = 0;              // waits lost with the driver before one succeeds
  drivers::RestoreSource source;        // as registered; empty once unregistered
  int starts = 0;
  int pulls = 0;
  int restores_done = 0;
  std::map<std::string, int> busy;  // busy replies before an operation succeeds
  bool fills = false;               // creates hang until they are cancelled
  std::set<std::string> lost;       // operations that take effect, but whose reply is lost
  std::string stop_signal;
  int64_t stop_grace_ms = -1;

 private:
  drivers::ContainerState state_of(const std::string& id) const;
  Error away_error() const { return {ErrorKind::unavailable, "no answer"}; }
  // The injected unavailable or busy error for this operation, if any.
  Status hindered(const std::string& operation);
  Status told(const std::string& operation);

  boost::asio::any_io_executor loop_;
  drivers::ExecRequest exec_;

 public:
  async::Signal changed;
};

class FakeNetwork : public drivers::NetworkDriver {
 public:
  FakeNetwork() = default;
  Reply<drivers::CreatedNetwork> create(drivers::CreateNetwork request) override;
  Reply<drivers::CreatedEndpoint> endpoint_create(drivers::CreateEndpoint request) override;
  Reply<void> endpoint_remove(std::string network, std::string endpoint) override;
  Reply<std::string> join(drivers::JoinEndpoint request) override;
  Reply<void> leave(std::string network, std::string endpoint, std::string netns) override;
  Reply<std::vector<std::string>> check(std::string, std::string) override {
    co_return drift ? drift() : std::vector<std::string>();
  }
  Reply<drivers::NetworkList> list() override;
  Reply<std::vector<drivers::Reached>> reach(drivers::Reach request) override {
    if (!reached) co_return fail(ErrorKind::unimplemented, "it can't probe");
    co_return reached(request);
  }
  Reply<void> restore_from(drivers::RestoreSource source) override;
  void forget_source() override {}
  Reply<void> restore_done(std::vector<std::string> ids) override;
  std::string identity() const override { return plugin_name; }

  std::string plugin_name;
  drivers::JoinEndpoint last_join;
  std::map<std::string, std::string> endpoints;  // endpoint -> network
  std::set<std::string> networks;
  std::set<std::string> restored;
  std::function<Result<std::vector<std::string>>()> drift;  // unset: no drift
  std::function<Result<std::vector<drivers::Reached>>(const drivers::Reach&)> reached;
  int next_address = 2;
  int busy_joins = 0;  // before a join succeeds
};

class World {
 public:
  World();
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  void start_agent();
  void stop_agent();
  void restart_agent() {
    stop_agent();
    start_agent();
  }
  // Runs the loop until `fact` holds; false after ten seconds.
  bool until(const std::function<bool()>& fact);
  // Runs one coroutine to completion.
  template <class T>
  T run(boost::asio::awaitable<T> body) {
    std::optional<T> result;
    std::exception_ptr failure;
    boost::asio::co_spawn(loop, std::move(body), [&](std::exception_ptr error, T value) {
      result.emplace(std::move(value));
      failure = error;
    });
    until([&] { return result.has_value(); });
    if (failure) std::rethrow_exception(failure);
    return std::move(result.value());
  }
  void run(boost::asio::awaitable<void> body);

  static AssignedTask task(uint64_t number, const std::string& image = "httpd");
  // Skips the test without root, which a task's network namespace needs.
  void assign(std::vector<AssignedTask> tasks);
  // Assigns only these tasks, and requires that each reaches `state`.
  void bring_up(const std::vector<AssignedTask>& tasks,
                model::TaskState state = model::TaskState::running);
  // Brings up this task alone, and returns it.
  AssignedTask with_state(model::TaskState state, AssignedTask task);
  // Changes the only task's desired state, and requires that the task reaches that state.
  void advance(AssignedTask& task, model::TaskState desired);
  // Assigns nothing, and waits until the agent has forgotten all tasks.
  bool unassign_all();
  model::TaskStatus last(const AssignedTask& task) const;
  bool is(const AssignedTask& task, model::TaskState state) {
    return until([&] { return last(task).state == state; });
  }
  bool shows(const AssignedTask& task, const std::string& error) {
    return until([&] { return last(task).error() == error; });
  }
  // Waits until the API shows the task's container in this state.
  bool has_container(const AssignedTask& task, ContainerState state);
  bool has_namespace(const AssignedTask& task) const;
  static std::string id(const AssignedTask& task);

  boost::asio::io_context loop{1};
  std::string folder;
  FakeRuntime runtime{loop};
  FakeNetwork network;
  NetworkDrivers network_drivers{network};
  std::chrono::milliseconds pull_silence_max{60'000};
  std::chrono::milliseconds listen_wait_max{60'000};
  std::chrono::milliseconds linger_max{60'000};
  FakeVolumeDriver local{loop, "/volumes/local"};
  FakeVolumeDriver nfs{loop, "/volumes/nfs"};
  bool nfs_configured = true;
  std::chrono::milliseconds sweep_period{60'000};
  std::function<model::Ipv4(model::Ipv4)> local_address;
  std::chrono::milliseconds audit_period{60'000};
  std::vector<TaskReport> reports;
  std::vector<model::VolumeReport> volume_reports;
  std::function<Status()> volume_report_answer = [] { return Status(); };
  std::vector<NodeEvent> events;
  std::unique_ptr<Agent> agent;
};

struct StartedWorld : World {
  StartedWorld() { start_agent(); }
};

// Gives the task a private copy of its spec, and returns that copy.
inline model::TaskSpec& edit_spec(AssignedTask& task) {
  const auto copy = std::make_shared<model::TaskSpec>(*task.spec);
  task.spec = copy;
  return *copy;
}

}  // namespace skep::agent::test
