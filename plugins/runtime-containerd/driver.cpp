// The entry point of the driver runtime-containerd: the plugin descriptor, the operation tables,
// and the class that wires the modules together. Nothing happens before configure(). Afterwards one
// thread handles containerd's replies, and a timer on it checks whether the plugin host has
// cancelled any pending operation.
//
// Shutdown order: pending operations, then the connection and its callbacks, then the objects that
// the callbacks use.
// SPDX-License-Identifier: Apache-2.0
#include <atomic>
#include <memory>

#include "runtime-containerd/config.hpp"
#include "runtime-containerd/containers.hpp"
#include "runtime-containerd/exec.hpp"
#include "runtime-containerd/image_store.hpp"
#include "runtime-containerd/images.hpp"
#include "runtime-containerd/leases.hpp"
#include "runtime-containerd/monitor.hpp"
#include "runtime-containerd/pending.hpp"
#include "runtime-containerd/registries.hpp"
#include "runtime-containerd/rpc.hpp"
#include "runtime-containerd/sweep.hpp"
#include "runtime-containerd/transfers.hpp"
#include "skep/cpp/driver.hpp"
#include "skep/runtime.h"

namespace skep::containerd {

using sdk::Call;
using sdk::Failure;
using sdk::json;

namespace {

// A check reads all pending calls, so the cancellations within this time share one check.
constexpr int kCheckDelayMs = 100;

// The state that exists once the driver is configured.
struct Session {
  Session(Config settings, std::function<void(int, std::string)> log)
      : config(std::move(settings)),
        rpc(config.address, config.space,
            [log](const std::string& line) { log(SKEP_LOG_ERROR, line); }),
        monitor(rpc, config, log),
        leases(rpc, config),
        store(rpc),
        containers(rpc, config, leases, store, monitor),
        execs(rpc, containers),
        images(rpc, config, leases, store),
        registries(rpc, config, store),
        transfers(rpc, config, leases, store),
        sweep([this](bool may_wait) { containers.clean_up(may_wait); },
              [this] { return monitor.health().healthy; }, std::move(log)) {}
  // Stop the RPC callbacks first, because they use all the members below. Closing the connection
  // also ends any cleanup that `sweep` is running.
  ~Session() {
    sweep.stop();
    rpc.stop();
  }
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // Soon ends the pending calls that were cancelled or timed out. The timer may fire while the
  // Session is being destroyed, when the driver's `session_` is already null. So its callback uses
  // `this` instead. [any-thread]
  void schedule_check() {
    if (check_scheduled.exchange(true)) return;
    rpc.after(kCheckDelayMs, [this] {
      check_scheduled = false;
      held.check_all();
    });
  }

  Config config;
  PendingCalls held;
  std::atomic<bool> check_scheduled = false;
  Rpc rpc;
  Monitor monitor;
  Leases leases;
  ImageStore store;
  Containers containers;
  Execs execs;
  Images images;
  Registries registries;
  Transfers transfers;
  Sweep sweep;  // last: its thread uses the other members
};

class ContainerdDriver final : public sdk::Driver {
 public:
  explicit ContainerdDriver(const skep_host* host) : Driver(host) {}
  ~ContainerdDriver() override {
    if (session_) session_->held.abandon_all("the driver is ending");
    session_.reset();
  }
  const void* interface(std::string_view id) noexcept override;
  void on_cancel() noexcept override {
    if (configured_) session_->schedule_check();
  }

  json capabilities(const json&) { return {{"init", true}, {"confinement", true}}; }
  json configure(const json& request);
  json probe(const json&);
  json restore(const json& request) {
    session().containers.restore(id_of(request));
    return json::object();
  }
  json restore_done(const json& request) {
    if (!request.value("ids", json()).is_array()) {
      throw Failure(SKEP_E_INVALID, "ids: not a list");
    }
    session().sweep.run();
    return json::object();
  }
  json shutdown(const json&) {
    shutting_down_ = true;
    if (session_) session_->held.abandon_all("the driver is shutting down");
    return json::object();
  }

  void fingerprint(Call call) { hold(call, &Session::monitor, &Monitor::add_fingerprint); }
  json create(const json& request) { return accepting().containers.create(request); }
  json start(const json& request) { return accepting().containers.start(request); }
  void wait(Call call) { hold(call, &Session::containers, &Containers::wait); }
  void stop(Call call) { hold(call, &Session::containers, &Containers::stop); }
  json signal(const json& request) { return session().containers.signal(request); }
  json remove(const json& request) { return session().containers.remove(request); }
  json inspect(const json& request) { return session().containers.inspect(request); }
  json list(const json&) { return session().containers.list(); }
  void events(Call call) { hold(call, &Session::monitor, &Monitor::add_events); }
  json stats(const json& request) { return session().containers.stats(request); }
  json release(const json& request) { return session().containers.release(request); }
  json pause(const json& request) { return session().containers.pause(request); }
  json update(const json& request) { return session().containers.update(request); }

  json exec_create(const json& request) { return accepting().execs.create(request); }
  json exec_start(const json& request) { return accepting().execs.start(request); }
  json exec_resize(const json& request) { return session().execs.resize(request); }
  void exec_wait(Call call) { hold(call, &Session::execs, &Execs::wait); }
  json exec_close_stdin(const json& request) { return session().execs.close_stdin(request); }
  json exec_signal(const json& request) { return session().execs.signal(request); }

  json attach_open(const json& request) { return session().containers.attach(request); }
  json attach_resize(const json& request) { return session().containers.resize(request); }
  json attach_close_stdin(const json& request) { return session().containers.close_stdin(request); }

  void files_stat(Call call) { copy(call, "stat"); }
  void files_read(Call call) { copy(call, "read"); }
  void files_write(Call call) { copy(call, "write"); }

  void image_pull(Call call) { hold(call, &Session::images, &Images::pull); }
  json image_inspect(const json& request) { return session().images.inspect(request); }
  json image_list(const json&) { return session().images.list(); }
  json image_remove(const json& request) { return accepting().images.remove(request); }
  void image_resolve(Call call) { hold(call, &Session::registries, &Registries::resolve); }
  void image_login(Call call) { hold(call, &Session::registries, &Registries::login); }

  json content_stat(const json& request) { return session().transfers.stat(request); }
  json content_manifest(const json& request) { return session().transfers.manifest(request); }
  json content_space(const json&) { return session().transfers.space(); }
  template <json (Transfers::*Transfer)(const PendingCall&)>
  void transfer(Call call) {
    hold(call, [this](PendingCallPtr held) { accepting().transfers.start(held, Transfer); });
  }
  void content_push(Call call) { hold(call, &Session::registries, &Registries::push); }

 private:
  Session& session() {
    if (!session_) throw Failure(SKEP_E_PRECONDITION, "the driver is not configured");
    return *session_;
  }
  Session& accepting() {
    if (shutting_down_) throw Failure(SKEP_E_UNAVAILABLE, "the driver takes no new operations");
    return session();
  }
  // Takes over `call` as a pending operation. `begin` starts the work that will complete it. If
  // `begin` throws, the call fails with the same code and message.
  void hold(Call& call, const std::function<void(PendingCallPtr)>& begin) {
    if (!session_) return call.fail(SKEP_E_PRECONDITION, "the driver is not configured");
    const PendingCallPtr held = session_->held.add(std::move(call));
    session_->schedule_check();  // the call may have been cancelled before it was added
    held->fail_if_throws([&] { begin(held); });
  }
  template <class Part>
  void hold(Call& call, Part Session::*part, void (Part::*begin)(PendingCallPtr)) {
    hold(call, [&](PendingCallPtr held) { ((session().*part).*begin)(held); });
  }
  void copy(Call& call, const char* action) {
    hold(call, [&](PendingCallPtr held) { session().containers.copy(held, action); });
  }

  std::unique_ptr<Session> session_;
  std::atomic<bool> configured_ = false;  // for on_cancel(), which may overlap configure()
  std::atomic<bool> shutting_down_ = false;
};

json ContainerdDriver::configure(const json& request) {
  Config config = Config::parse(request);
  if (session_) {
    if (session_->config == config) return json::object();
    throw Failure(SKEP_E_EXISTS, "the driver is already configured with other settings");
  }
  if (!config.oci_runtime.note.empty()) log(SKEP_LOG_INFO, config.oci_runtime.note);
  if (apparmor_lacks_parser()) {
    log(SKEP_LOG_WARNING, "containers run without AppArmor: apparmor_parser is not installed");
  }
  session_ = std::make_unique<Session>(std::move(config),
                                       [this](int level, std::string text) { log(level, text); });
  session_->monitor.begin([&sweep = session_->sweep] { sweep.repeat(); });
  configured_ = true;
  return json::object();
}

json ContainerdDriver::probe(const json&) {
  Session& now = session();
  const Monitor::Health health = now.monitor.health();
  if (!health.healthy) return {{"state", "not_ready"}, {"reason", health.reason}};
  if (now.config.log_program.empty()) {
    return {{"state", "broken"},
            {"reason", "skep-log was not found beside the driver; set config.log_program"}};
  }
  if (!now.images.cri_answers()) {
    return {{"state", "broken"}, {"reason", "CRI is disabled in containerd's config.toml"}};
  }
  return {{"state", "ready"}, {"reason", ""}};
}

using Me = ContainerdDriver;
using sdk::op;

const void* ContainerdDriver::interface(std::string_view id) noexcept {
  static const skep_base_1 base = {sizeof base,           0,
                                   op<&Me::capabilities>, op<&Me::configure>,
                                   op<&Me::probe>,        op<&Me::restore>,
                                   op<&Me::restore_done>, op<&Me::shutdown>};
  static const skep_runtime_1 runtime = {sizeof runtime,       0,
                                         op<&Me::fingerprint>, op<&Me::create>,
                                         op<&Me::start>,       op<&Me::wait>,
                                         op<&Me::stop>,        op<&Me::signal>,
                                         op<&Me::remove>,      op<&Me::inspect>,
                                         op<&Me::list>,        op<&Me::events>,
                                         op<&Me::stats>,       op<&Me::release>,
                                         op<&Me::pause>,       op<&Me::update>};
  static const skep_runtime_exec_1 exec = {sizeof exec,
                                           0,
                                           op<&Me::exec_create>,
                                           op<&Me::exec_start>,
                                           op<&Me::exec_resize>,
                                           op<&Me::exec_wait>,
                                           op<&Me::exec_close_stdin>,
                                           op<&Me::exec_signal>};
  static const skep_runtime_images_1 images = {sizeof images,          0,
                                               op<&Me::image_pull>,    op<&Me::image_inspect>,
                                               op<&Me::image_list>,    op<&Me::image_remove>,
                                               op<&Me::image_resolve>, op<&Me::image_login>};
  static const skep_runtime_content_1 bytes = {sizeof bytes,
                                               0,
                                               op<&Me::content_stat>,
                                               op<&Me::content_manifest>,
                                               op<&Me::transfer<&Transfers::read>>,
                                               op<&Me::transfer<&Transfers::write>>,
                                               op<&Me::transfer<&Transfers::tag>>,
                                               op<&Me::transfer<&Transfers::load>>,
                                               op<&Me::transfer<&Transfers::save>>,
                                               op<&Me::content_push>,
                                               op<&Me::content_space>};
  static const skep_runtime_attach_1 attach = {sizeof attach, 0, op<&Me::attach_open>,
                                               op<&Me::attach_resize>, op<&Me::attach_close_stdin>};
  static const skep_runtime_files_1 files = {sizeof files, 0, op<&Me::files_stat>,
                                             op<&Me::files_read>, op<&Me::files_write>};
  if (id == SKEP_RUNTIME_ATTACH_1) return &attach;
  if (id == SKEP_RUNTIME_FILES_1) return &files;
  if (id == SKEP_BASE_1) return &base;
  if (id == SKEP_RUNTIME_1) return &runtime;
  if (id == SKEP_RUNTIME_EXEC_1) return &exec;
  if (id == SKEP_RUNTIME_IMAGES_1) return &images;
  if (id == SKEP_RUNTIME_CONTENT_1) return &bytes;
  return nullptr;
}

}  // namespace

}  // namespace skep::containerd

#define SKEP_CONTAINERD_INTERFACES                                        \
  "skep.base/1 skep.runtime/1 skep.runtime.exec/1 skep.runtime.images/1 " \
  "skep.runtime.content/1 skep.runtime.attach/1 skep.runtime.files/1"

SKEP_DECLARE_NOTE("runtime-containerd", SKEP_VERSION, SKEP_CONTAINERD_INTERFACES);

const skep_plugin* skep_plugin_query(void) {
  static const skep_plugin plugin = {
      sizeof plugin,
      SKEP_ABI_MAJOR,
      SKEP_ABI_MINOR,
      0,
      "runtime-containerd",
      SKEP_VERSION,
      "skep",
      SKEP_CONTAINERD_INTERFACES,
      skep::containerd::kConfigSchema,
      skep::sdk::make_instance<skep::containerd::ContainerdDriver>,
  };
  return &plugin;
}
