// Implements ApiWorld: fakes for the parts of a node, and the call into the dispatcher.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/api/api_world.hpp"

#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/local/connect_pair.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <exception>
#include <nlohmann/json.hpp>
#include <optional>

#include "core/base/text.hpp"
#include "daemon/api/page/page.hpp"
#include "daemon/api/server/connection.hpp"
#include "daemon/base/async/signal.hpp"
#include "tests/unit/store/rows.hpp"

namespace skep::api::test {
namespace {

Error not_here() {
  return Error{ErrorKind::internal, "the test's node has no answer to this"};
}

class FakeControl final : public manager::Control {
 public:
  FakeControl(asio::io_context& loop, FakeCluster& cluster)
      : cluster_(cluster), changes_(loop.get_executor()) {}

  manager::Membership membership() const override { return cluster_.membership; }
  const store::Store* store() const override {
    return cluster_.membership.is_manager ? &cluster_.store : nullptr;
  }
  asio::awaitable<Status> fresh() override { co_return cluster_.catch_up(); }
  model::NodeId leader() const override { return cluster_.leader; }
  manager::TrustInfo trust() const override { return {}; }
  manager::NodeMetrics metrics() const override { return {}; }
  asio::awaitable<netcheck::Traffic> traffic() override { co_return netcheck::Traffic(); }
  asio::awaitable<Result<model::NodeId>> init(manager::InitRequest) override {
    co_return fail(not_here());
  }
  asio::awaitable<Status> join(manager::JoinRequest) override { co_return fail(not_here()); }
  asio::awaitable<Status> leave(bool) override { co_return fail(not_here()); }
  asio::awaitable<Status> unlock(std::string) override { co_return fail(not_here()); }
  asio::awaitable<Result<storage::NamelessFile>> save_snapshot(
      std::optional<std::string>) override {
    co_return fail(not_here());
  }
  asio::awaitable<Result<model::NodeId>> restore_snapshot(manager::RestoreRequest) override {
    co_return fail(not_here());
  }
  asio::awaitable<Status> update_cluster(uint64_t, model::ClusterSpec,
                                         manager::TokenRotation) override {
    co_return fail(not_here());
  }
  asio::awaitable<Result<std::string>> write(manager::Write write) override {
    if (auto* update = std::get_if<manager::UpdateService>(&write)) {
      cluster_.updated_service = std::move(update->spec);
      co_return "";
    }
    if (auto* create = std::get_if<manager::CreateNetwork>(&write)) {
      cluster_.created_network = std::move(create->spec);
      SKEP_CO_TRY_ASSIGN(const model::NetworkId id,
                         Result<model::NetworkId>(cluster_.next_network));
      co_return id.str();
    }
    if (!std::holds_alternative<manager::RemoveNetwork>(write)) co_return fail(not_here());
    SKEP_CO_TRY(Status(cluster_.network_removal));
    co_return "";
  }
  asio::awaitable<Result<transport::OwnedTunnel>> open_tunnel(model::NodeId node,
                                                              model::Principal) override {
    if (!cluster_.open_tunnel) co_return fail(not_here());
    co_return cluster_.open_tunnel(node);
  }
  asio::awaitable<Result<model::StoredImage>> push_image(model::StoredImage,
                                                         std::optional<manager::Digests>) override {
    co_return fail(not_here());
  }
  asio::awaitable<manager::ImageCopies> image_copies() override {
    co_return manager::ImageCopies();
  }
  asio::awaitable<std::set<std::string>> lost_images() override {
    co_return std::set<std::string>();
  }
  asio::awaitable<Result<manager::Digests>> stored_blobs(manager::Digests) override {
    co_return fail(not_here());
  }
  asio::awaitable<Result<std::string>> read_stored_blob(std::string, std::string,
                                                        uint64_t) override {
    co_return fail(not_here());
  }
  asio::awaitable<Result<data::Needs>> needed_volumes(data::Marks volumes) override {
    co_return volumes.empty() ? data::Needs() : cluster_.needed_volumes;
  }
  asio::awaitable<Result<data::Elsewhere>> find_volume(std::string) override {
    co_return cluster_.elsewhere;
  }
  void serve_tunnels(transport::TunnelHandler) override {}
  asio::awaitable<netcheck::NodeReport> audit_networks(netcheck::NodeChoice) override {
    co_return netcheck::NodeReport();
  }
  void renew_session() override {}
  uint64_t subscribe(std::function<void(const ClusterEvent&)>) override { return 1; }
  void unsubscribe(uint64_t) override {}
  async::Signal& cluster_changes() override { return changes_; }

 private:
  FakeCluster& cluster_;
  async::Signal changes_;
};

class NotListeningExec final : public agent::ExecStreams {
 public:
  explicit NotListeningExec(std::string output) : output_(std::move(output)) {}
  asio::awaitable<std::optional<Chunk>> read() override {
    if (output_.empty()) co_return std::nullopt;
    co_return Chunk{false, std::exchange(output_, {})};
  }
  asio::awaitable<Status> write(std::string) override {
    asio::steady_timer never(co_await asio::this_coro::executor,
                             asio::steady_timer::duration::max());
    co_await never.async_wait(asio::use_awaitable);
    co_return Status();
  }
  asio::awaitable<void> close_input() override { co_return; }

 private:
  std::string output_;
};

class FakeContainers final : public agent::Containers {
 public:
  using Found = std::shared_ptr<const agent::Container>;

  explicit FakeContainers(const ApiWorld& world) : world_(world) {}

  std::vector<Found> list() const override { return world_.containers; }
  Result<Found> find(std::string_view reference) const override {
    for (const Found& container : world_.containers) {
      if (container->id == reference) return container;
    }
    return fail(ErrorKind::not_found, "No such container: " + std::string(reference));
  }
  asio::awaitable<Result<bool>> stop(std::string, std::string,
                                     std::optional<model::Nanoseconds>) override {
    co_return fail(not_here());
  }
  asio::awaitable<Status> kill(std::string, std::string) override { co_return fail(not_here()); }
  asio::awaitable<Status> remove(std::string, bool) override { co_return fail(not_here()); }
  asio::awaitable<Result<int64_t>> wait(std::string, agent::WaitCondition) override {
    co_return fail(not_here());
  }
  asio::awaitable<Result<std::vector<agent::FormerLog>>> former_logs(model::ServiceId) override {
    co_return std::vector<agent::FormerLog>();
  }
  asio::awaitable<Status> read_former(agent::FormerLog, agent::LogQuery, agent::LogSink) override {
    co_return fail(not_here());
  }
  asio::awaitable<Status> logs(std::string, agent::LogQuery, agent::LogSink) override {
    co_return fail(not_here());
  }
  Result<std::string> exec_create(agent::ExecConfig) override { return fail(not_here()); }
  Result<agent::ExecState> exec_inspect(std::string_view) const override {
    agent::ExecState state;
    state.config.container_id = "c1";
    state.config.argv = {"sh"};
    state.config.attach_stdin = state.config.tty = true;
    return state;
  }
  asio::awaitable<Result<std::unique_ptr<agent::ExecStreams>>> exec_start(std::string) override {
    if (world_.exec_refusal) co_return fail(*world_.exec_refusal);
    co_return std::make_unique<NotListeningExec>(world_.exec_output);
  }
  asio::awaitable<Status> exec_resize(std::string, uint16_t, uint16_t) override {
    co_return fail(not_here());
  }
  std::string runtime_problem() const override { return ""; }
  std::string oci_runtime() const override { return "runc"; }
  std::string runtime_version() const override { return ""; }

 private:
  const ApiWorld& world_;
};

class FakeCopies final : public agent::VolumeCopies {
 public:
  asio::awaitable<Status> run(agent::VolumeCopy) override { co_return fail(not_here()); }
  std::unique_ptr<agent::VolumeCapture> capture() override { return nullptr; }
  agent::VolumeSnapshots& snapshots() override {
    SKEP_ASSERT(false, "no test of the API has snapshots");
  }
  asio::awaitable<Result<std::string>> conflicts(std::string, std::string, std::string) override {
    co_return fail(not_here());
  }
  asio::awaitable<Status> mark(std::string, data::Order) override { co_return fail(not_here()); }
  asio::awaitable<Status> remove(std::string, data::Order) override { co_return fail(not_here()); }
};

class FakeAccess final : public agent::ContainerAccess {
 public:
  asio::awaitable<Result<std::unique_ptr<agent::ExecStreams>>> attach(std::string,
                                                                      agent::WithInput) override {
    co_return fail(not_here());
  }
  asio::awaitable<Status> resize(std::string, uint16_t, uint16_t) override {
    co_return fail(not_here());
  }
  asio::awaitable<Result<int64_t>> size(std::string) override { co_return fail(not_here()); }
  // Every archive is "tar". After it, the path "/throws" throws and "/fails" fails.
  asio::awaitable<Status> copy(std::string, agent::FileCopy wanted) override {
    if (!wanted.sink) co_return fail(not_here());
    co_await wanted.sink("tar");
    if (wanted.path == "/throws") throw std::runtime_error("a library has thrown");
    if (wanted.path == "/fails") co_return fail(not_here());
    co_return Status();
  }
};

class FakeStandaloneContainers final : public agent::StandaloneContainers {
 public:
  asio::awaitable<Result<agent::CreatedStandalone>> create(agent::StandaloneRequest) override {
    co_return fail(not_here());
  }
  Result<agent::StandaloneContainer*> owner(const std::string&) override {
    return fail(not_here());
  }
  Status rename(const std::string&, std::string) override { return fail(not_here()); }
};

class FakeImages final : public agent::Images {
  drivers::ContentDriver content_{nullptr, ""};
  drivers::ContentDriver& content() override { return content_; }
  void publish(std::string_view, const std::string&) override {}

 public:
  asio::awaitable<Result<std::vector<agent::Image>>> list() override { co_return fail(not_here()); }
  size_t count() const override { return 0; }
  asio::awaitable<Result<agent::Image>> find(std::string) override { co_return fail(not_here()); }
  asio::awaitable<Result<agent::Image>> pull(
      std::string, std::optional<agent::RegistryAuth>,
      std::function<void(const agent::PullProgress&)>) override {
    co_return fail(not_here());
  }
  asio::awaitable<Result<agent::ImageRemoval>> remove(std::string, bool) override {
    co_return fail(not_here());
  }
  // A private registry that has one digest for everything, and knows the user "u".
  asio::awaitable<Result<agent::RemoteImage>> resolve(
      std::string image, std::optional<agent::RegistryAuth> auth) override {
    if (image == "anywhere")
      co_return agent::RemoteImage{"sha256:" + std::string(64, 'c'), "", 1, {}};
    const ErrorKind refusal =
        image.starts_with("hidden") ? ErrorKind::not_found : ErrorKind::denied;
    if (!auth || auth->username != "u") co_return fail(refusal, "denied");
    co_return agent::RemoteImage{"sha256:" + std::string(64, 'b'), "", 1, {{"linux", "arm64", ""}}};
  }
  asio::awaitable<Status> login(agent::RegistryAuth auth) override {
    if (auth.username != "u") co_return fail(ErrorKind::denied, "denied");
    co_return Status();
  }
};

class FakeNetworks final : public agent::Networks {
 public:
  explicit FakeNetworks(const ApiWorld& world) : world_(world) {}

  std::vector<Local> local_networks() const override { return world_.networks; }
  std::vector<model::Network> cluster_networks() const override { return world_.cluster_networks; }
  bool leads_to(model::NetworkId, model::TaskId) const override { return true; }
  bool publishes(model::Port) const override { return true; }
  std::vector<Driver> drivers() const override {
    return {{"bridge", false}, {"macvlan", false}, {"mesh", true}};
  }
  asio::awaitable<Result<std::string>> create_local(model::NetworkSpec) override {
    co_return fail(ErrorKind::unavailable, "this world creates no local networks");
  }
  asio::awaitable<Status> remove_local(std::string) override { co_return Status(); }
  asio::awaitable<Result<Firewall>> firewall(std::vector<model::Port>) override {
    co_return Firewall();
  }

 private:
  const ApiWorld& world_;
};

template <class T>
T run(boost::asio::io_context& loop, asio::awaitable<T> body) {
  std::optional<T> result;
  std::exception_ptr failure;
  asio::co_spawn(loop, std::move(body), [&](std::exception_ptr error, T value) {
    result.emplace(std::move(value));
    failure = error;
  });
  loop.restart();
  loop.run();
  if (failure) std::rethrow_exception(failure);
  SKEP_ASSERT(result.has_value(), "a request ends before the loop runs out of work");
  return std::move(*result);
}

Options options_of_test() {
  Options options;
  options.silence_max = std::chrono::milliseconds(500);
  options.now = [] { return model::WallTime{1'700'000'000'000'000'000}; };
  return options;
}

}  // namespace

// --- volumes

agent::Volume& FakeVolumes::add(const std::string& name, model::Labels labels) {
  agent::Volume& volume = volumes[name];
  volume.name = name;
  volume.driver = "local";
  volume.labels = std::move(labels);
  volume.created_at = model::WallTime{1'600'000'000'000'000'000};
  volume.path = "/volumes/" + name;
  volume.scope = "local";
  return volume;
}

std::vector<agent::Volume> FakeVolumes::list() const {
  std::vector<agent::Volume> all;
  for (const auto& [name, volume] : volumes) all.push_back(volume);
  return all;
}

Result<agent::Volume> FakeVolumes::find(std::string_view name) const {
  const auto at = volumes.find(std::string(name));
  if (at != volumes.end()) return at->second;
  return fail(ErrorKind::not_found, "get " + std::string(name) + ": no such volume");
}

asio::awaitable<Result<agent::Volume>> FakeVolumes::create(agent::VolumeSpec wish) {
  calls.push_back("create " + wish.name);
  wishes.push_back(wish);
  if (refusals.contains(calls.back())) co_return fail(refusals.at(calls.back()));
  agent::Volume& made = add(wish.name, wish.labels);
  made.options = wish.options;
  co_return made;
}

asio::awaitable<Status> FakeVolumes::remove(std::string name, bool force) {
  calls.push_back("remove " + name + (force ? " by force" : ""));
  if (while_removed) while_removed(name);
  if (refusals.contains(calls.back())) co_return fail(refusals.at(calls.back()));
  const Result<agent::Volume> there = find(name);
  if (!there && force) co_return Status();
  if (!there) co_return fail(there.error());
  if (!there->holders.empty()) {
    co_return fail(ErrorKind::conflict,
                   "remove " + name + ": volume is in use - [" + *there->holders.begin() + "]");
  }
  volumes.erase(name);
  co_return Status();
}

asio::awaitable<Result<int64_t>> FakeVolumes::usage(std::string name) {
  calls.push_back("usage " + name);
  if (while_counted) while_counted(name);
  if (refusals.contains(calls.back())) co_return fail(refusals.at(calls.back()));
  co_return bytes[name];
}

// --- the API

struct ApiWorld::Node {
  Node(boost::asio::io_context& loop, ApiWorld& world)
      : control(loop, world.cluster),
        containers(world),
        networks(world),
        events(options.now),
        drivers(run(loop, drivers::DriverSet::load({}, drivers::PluginEnvironment()))),
        log(loop, control, events, options.now),
        reads(loop.get_executor()),
        page(loop, control, options, dispatcher),
        shared(loop),
        context{loop,  control, containers, images, world.volumes, networks, *drivers, log,
                reads, options, standalone, access, copies,        page,     shared} {}

  Options options = options_of_test();
  FakeControl control;
  FakeContainers containers;
  FakeStandaloneContainers standalone;
  FakeAccess access;
  FakeCopies copies;
  FakeImages images;
  FakeNetworks networks;
  agent::NodeEvents events;
  std::unique_ptr<drivers::DriverSet> drivers;
  EventLog log;
  ReadPool reads;
  Dispatcher dispatcher;
  Page page;
  SharedState shared;
  Context context;
  NoExchange exchange;
};

ApiWorld::ApiWorld() : node_(std::make_unique<Node>(loop_, *this)) {}
ApiWorld::~ApiWorld() = default;

void ApiWorld::change(const std::function<void(store::Draft&)>& edit) {
  skep::test::apply(cluster.store, skep::test::at(0), edit);
}

agent::Container& ApiWorld::add_container(const std::string& name) {
  const auto made = std::make_shared<agent::Container>();
  made->id = made->name = name;
  made->state = agent::ContainerState::running;
  containers.push_back(made);
  return *made;
}

nlohmann::json ApiWorld::get(const std::string& target) {
  return nlohmann::json::parse(ask("GET", target).body);
}

Response ApiWorld::ask(const std::string& method, const std::string& target,
                       const std::string& body) {
  Request request;
  request.method = method;
  request.body = body;
  request.principal = principal;
  const Result<const Route*> route = node_->dispatcher.admit(request, target);
  if (!route) return error_response(route.error());
  return run(loop_, run_handler(**route, node_->context, request, node_->exchange));
}

Response ApiWorld::ask_filtered(const std::string& method, const std::string& path,
                                const std::string& filters) {
  std::string escaped;
  for (const char c : filters) escaped += "%" + model::to_hex(&c, 1);
  return ask(method, path + "?filters=" + escaped);
}

std::string ApiWorld::ask_over_socket(const std::string& bytes) {
  using Socket = asio::local::stream_protocol::socket;
  Socket client = connect();
  // The server may close before everything is sent.
  asio::async_write(client, asio::buffer(bytes), [&](const boost::system::error_code&, size_t) {
    boost::system::error_code gone;
    client.shutdown(Socket::shutdown_send, gone);
  });
  std::string answer;
  boost::system::error_code end;
  asio::async_read(client, asio::dynamic_buffer(answer),
                   [&](const boost::system::error_code& error, size_t) { end = error; });
  loop_.restart();
  loop_.run();
  return end == asio::error::eof ? answer : answer + end.message();
}

asio::local::stream_protocol::socket ApiWorld::connect() {
  asio::local::stream_protocol::socket client(loop_), server(loop_);
  asio::local::connect_pair(client, server);
  const std::shared_ptr<Connection> connection = Connection::make(
      Stream::over(std::move(server)), principal, node_->dispatcher, node_->context);
  asio::co_spawn(loop_, connection->run(), [connection](std::exception_ptr) {});
  return client;
}

std::vector<std::string> ApiWorld::events() const {
  std::vector<std::string> lines;
  for (const auto& event : node_->log.kept()) {
    if (event->type == kAuditEvent) continue;
    std::string line = event->type + " " + event->action + " " + event->id;
    for (const auto& [key, value] : event->attributes) line += " " + key + "=" + value;
    lines.push_back(line + " " + event->scope);
  }
  return lines;
}

ManagerWorld::ManagerWorld() {
  cluster.membership.state = manager::LocalState::active;
  cluster.membership.is_manager = true;
  cluster.leader.bits = {1, 1};
}

void ManagerWorld::start_with(model::ServiceSpec web, const model::ClusterSpec& settings) {
  web.name = "web";
  change([&](store::Draft& draft) {
    const model::Service row = skep::test::service(1, web.name);
    draft.put(model::Cluster{.id = {{1, 1}}, .spec = settings});
    draft.put_spec({row.id, 1}, web);
    draft.put(row);
  });
}

std::string ManagerWorld::update_web(const std::string& image, const std::string& in_task,
                                     const std::string& in_container,
                                     const std::string& in_service) {
  return told(ask("POST", "/services/web/update?version=1",
                  R"({"Name":"web",)" + in_service + R"("TaskTemplate":{)" + in_task +
                      R"("ContainerSpec":{)" + in_container + R"("Image":")" + image + R"("}}})"));
}

std::string told(const Response& response) {
  const std::string status = std::to_string(response.status);
  if (response.body.empty()) return status;
  const auto json = nlohmann::json::parse(response.body, nullptr, false);
  if (json.is_object() && json.contains("message")) {
    return status + " " + json["message"].get<std::string>();
  }
  return status + " " + response.body;
}

}  // namespace skep::api::test
