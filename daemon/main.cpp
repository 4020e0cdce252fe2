// skepd: one process per machine. Reads its configuration, assembles the modules and runs the loop.
//
//   configuration -> data directory lock -> API socket -> Node (drivers, agent, roles) -> API
//
// One thread, the loop, does all decision-making and communication. Disk I/O has one thread, and
// drivers have their own. SIGTERM and SIGINT stop the daemon gracefully: containers keep running and
// the managers are notified. If systemd is shutting the machine down, or on SIGPWR, the containers
// are stopped first (docs/internals/failover.md#leases).
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <jemalloc/jemalloc.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <ctime>
#include <exception>
#include <filesystem>
#include <iostream>

#include "daemon/api/metrics/metrics_listener.hpp"
#include "daemon/api/server/server.hpp"
#include "daemon/api/server/tls_listener.hpp"
#include "daemon/api/socket/api_socket.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/config.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "daemon/membership/node.hpp"
#include "daemon/membership/plugin_configs.hpp"
#include "daemon/version.hpp"
#include "sdk/os/linux/systemd.hpp"
#include "sdk/os/process.hpp"

// The allocator is jemalloc: with a million rows on the heap, glibc's took a third of a leader's
// time. jemalloc returns freed memory only during later allocations, so without
// trim_memory_when_quiet() a node that once started fifty tasks would keep that peak for long.
//
// One arena is enough, since the other threads mostly wait. Huge pages would bloat a small worker.
const char* malloc_conf = "narenas:1,tcache_max:1024,thp:never";

namespace skep {
namespace {

namespace asio = boost::asio;

struct Arguments {
  std::string config_path;
  std::string data_dir;
  std::string run_dir;
  std::string log_level;
  bool shutdown = false;
  bool check = false;
};

// Takes a lock that lasts until the process exits, because a daemon assumes exclusive use of its
// data directory.
Status lock_data(const std::string& data_dir) {
  const std::string path = data_dir + "/skepd.lock";
  const int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) return fail(ErrorKind::internal, path + ": " + std::strerror(errno));
  if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
    return fail(ErrorKind::conflict, "another skepd is running on " + data_dir + "; stop it first");
  }
  return {};
}

Result<base::Config> configuration(const Arguments& arguments) {
  SKEP_TRY_ASSIGN(base::Config config, base::load_config(arguments.config_path));
  if (!arguments.data_dir.empty()) config.data_dir = arguments.data_dir;
  if (!arguments.run_dir.empty()) config.run_dir = arguments.run_dir;
  if (!arguments.log_level.empty()) config.log_level = arguments.log_level;
  for (std::string* folder : {&config.data_dir, &config.run_dir}) {
    *folder = std::filesystem::absolute(*folder).lexically_normal().string();
  }
  if (config.api_socket.empty()) config.api_socket = config.run_dir + "/skep.sock";
  config.api_socket = std::filesystem::absolute(config.api_socket).string();  // tasks bind it
  if (arguments.check) return config;  // another skepd may be running
  // Containers must be able to read skepd's files, so don't inherit the caller's umask.
  umask(022);
  // If the API socket is inside the data directory, the socket's group must be able to reach it.
  const bool holds_socket =
      config.api_socket.starts_with((std::filesystem::path(config.data_dir) / "").string());
  SKEP_TRY(base::make_folder(config.data_dir,
                             holds_socket ? base::FolderMode::passable : base::FolderMode::closed));
  SKEP_TRY(base::make_folder(config.run_dir, base::FolderMode::passable));
  // The read-only API socket is open to all users, so that any user in a container can connect. Its
  // folder has mode 0700 to keep the machine's own users out.
  SKEP_TRY(base::make_folder(std::filesystem::path(config.read_api_socket()).parent_path(),
                             base::FolderMode::closed));
  SKEP_TRY(lock_data(config.data_dir));
  return config;
}

api::Options api_options(const base::Config& config, const std::string& hostname) {
  api::Options options;
  options.version = kVersion;
  options.data_dir = config.data_dir;
  options.hostname = hostname;
  options.now = base::wall_now;
  options.listen = config.api_listen;
  options.bridge_pools = config.bridge_pools;
  options.names = config.api_names;
  options.programs_dir = membership::program_among_plugins("");
  options.run_dir = config.run_dir;
  options.admin_socket = config.api_socket;
  return options;
}

struct Listeners {
  int admin;
  int read;
};

constexpr std::chrono::seconds kTrimPeriod{15};
constexpr std::clock_t kQuietClocksMax = CLOCKS_PER_SEC * kTrimPeriod.count() / 100;  // 1 %

// Runs forever, and returns freed memory to the kernel after each period of low CPU use. Busy
// periods are skipped because returning a lot of memory is slow.
asio::awaitable<void> trim_memory_when_quiet() {
  for (;;) {
    const std::clock_t before = std::clock();
    co_await async::sleep_for(kTrimPeriod);
    if (std::clock() - before > kQuietClocksMax) continue;
    for (const char* order : {"thread.tcache.flush", "arena.0.purge"})
      mallctl(order, nullptr, nullptr, nullptr, 0);
  }
}

// Whether systemd is stopping skepd because the machine is shutting down. If systemd doesn't
// answer, skepd leaves the containers running. If the machine is shutting down after all,
// skep-shutdown.service stops them.
asio::awaitable<bool> machine_is_stopping() {
  if (!os::is_systemd_service()) co_return false;
  bool stopping = false;
  std::function<Status()> ask = [&stopping]() -> Status {
    const auto state =
        os::run({.arguments = {"systemctl", "is-system-running"}, .output = os::kCaptured},
                {.timeout = std::chrono::seconds(5)});
    if (!state) return fail(ErrorKind::unavailable, state.error().message());
    stopping = state->output == "stopping\n";
    return {};
  };
  async::BlockingWork thread;
  const Status asked = co_await thread.run(std::move(ask));
  if (!asked)
    base::log_warning("skepd",
                      "can't ask systemd whether the machine shuts down: " + asked.error().message);
  co_return stopping;
}

// Keeps extending systemd's stop timeout, so that containers get their full stop grace period,
// however long. If skepd hangs, the extensions cease and systemd still kills it.
asio::awaitable<void> extend_stop_timeout() {
  for (;;) {
    sd_notify(0, "EXTEND_TIMEOUT_USEC=30000000");
    co_await async::sleep_for(std::chrono::seconds(5));
  }
}

// This file exists if the last skepd has stopped the containers for a shutdown.
std::string shutdown_marker(const base::Config& config) {
  return config.run_dir + "/shut-down";
}

asio::awaitable<void> shut_down(membership::Node& node, std::string marker) {
  using asio::experimental::awaitable_operators::operator||;
  base::log_info("skepd", "the machine shuts down: moving tasks and stopping containers");
  co_await (node.shut_down() || extend_stop_timeout());
  if (const auto noted = os::write_file(marker, ""); !noted)
    base::log_warning("skepd", noted.error().message());
}

// The daemon's main coroutine, from startup to shutdown.
asio::awaitable<Status> live(asio::io_context& loop, base::Config config, Listeners listeners,
                             bool for_shutdown) {
  asio::signal_set signals(loop, SIGTERM, SIGINT, SIGPWR);
  membership::Node node(loop, config);
  SKEP_CO_TRY(co_await node.start());
  Status served;
  {
    api::ApiServer server(loop, node.control(), node.resources(), node.driver_set(),
                          api_options(config, node.hostname()));
    api::MetricsListener metrics(loop, node.control(), server);
    api::TlsListener remote(loop, node.control(), server, api_options(config, node.hostname()));
    served = co_await server.start_page(config.ui);
    if (served) served = server.serve(listeners.admin, model::Role::admin);
    if (served) served = server.serve(listeners.read, model::Role::read);
    if (served) served = remote.start();
    if (served) served = metrics.start(config.metrics_listen);
    if (served && !for_shutdown) {
      base::log_info("skepd", std::string("skepd ") + kVersion + " serves " + config.api_socket);
      sd_notify(0, "READY=1");  // so that `systemctl start` returns once the socket answers
      const int signal = co_await signals.async_wait(asio::use_awaitable);
      base::log_info("skepd", std::string("stopping: ") + strsignal(signal));
      for_shutdown = signal == SIGPWR;
      if (!for_shutdown) for_shutdown = co_await machine_is_stopping();
    }
    if (for_shutdown) co_await shut_down(node, shutdown_marker(config));
    remote.stop();
    metrics.stop();
    server.stop();
    co_await node.stop();
    loop.stop();
    // The server and the node are destroyed with this frame, after the loop has stopped. The kernel
    // closes any connections with pending output.
  }
  co_return served;
}

// Prints the error and returns its exit code.
int report(const Error& error) {
  std::cerr << (base::is_journal(STDERR_FILENO) ? SD_ERR : "") << "skepd: " << error.message
            << "\n";
  return info(error.kind).exit_code;
}

int check(const base::Config& config) {
  asio::io_context loop(1);
  Status outcome = fail(ErrorKind::internal, "the check has not ended");
  const auto say = [](const std::string& line) { std::cout << line << "\n"; };
  asio::co_spawn(loop, membership::check_drivers(config, say),
                 [&](std::exception_ptr failure, Status status) {
                   if (!failure) outcome = std::move(status);
                   loop.stop();
                 });
  loop.run();
  std::cout.flush();
  return outcome ? 0 : report(outcome.error());
}

int run(const Arguments& arguments) {
  Result<base::Config> config = configuration(arguments);
  if (!config) return report(config.error());
  std::signal(SIGPIPE, SIG_IGN);
  if (arguments.check) return check(*config);
  const bool was_shut_down = unlink(shutdown_marker(*config).c_str()) == 0;
  if (arguments.shutdown && was_shut_down) return 0;
  base::set_log_level(config->log_level);
  base::adapt_log_to_journal();
  os::raise_limit(RLIMIT_NOFILE);  // a leader has one connection for each node
  const std::string keeper = membership::sibling_program("skep-socket");
  api::ApiSocket socket({config->api_socket, config->api_group, keeper});
  api::ApiSocket read_socket({config->read_api_socket(), "", keeper, 0666});
  Status outcome = socket.open();
  if (outcome) outcome = read_socket.open();
  if (!outcome) return report(outcome.error());
  asio::io_context loop(1);
  async::spawn(loop.get_executor(), socket.replace_lost_keepers());
  async::spawn(loop.get_executor(), read_socket.replace_lost_keepers());
  async::spawn(loop.get_executor(), trim_memory_when_quiet());
  asio::co_spawn(loop,
                 live(loop, std::move(*config), {socket.listener(), read_socket.listener()},
                      arguments.shutdown),
                 [&](std::exception_ptr failure, Status status) {
                   outcome = std::move(status);
                   if (failure) {
                     try {
                       std::rethrow_exception(failure);
                     } catch (const std::exception& error) {
                       outcome = fail(ErrorKind::internal, error.what());
                     }
                   }
                   loop.stop();
                 });
  loop.run();
  return outcome ? 0 : report(outcome.error());
}

}  // namespace
}  // namespace skep

int main(int argc, char** argv) {
  skep::Arguments arguments;
  bool print_config = false;
  CLI::App app("skepd, the daemon of skep: one per machine");
  app.set_version_flag("--version", std::string("skepd ") + skep::kVersion);
  app.add_option("--config", arguments.config_path, "configuration file [/etc/skep/skepd.toml]");
  app.add_option("--data-dir", arguments.data_dir, "overrides data_dir of the configuration");
  app.add_option("--run-dir", arguments.run_dir, "overrides run_dir of the configuration");
  app.add_option("--log-level", arguments.log_level, "debug, info, warning or error")
      ->check(CLI::IsMember({"debug", "info", "warning", "error"}));
  app.add_flag(
      "--shutdown", arguments.shutdown,
      "stop all containers for the machine's shutdown and exit; send SIGPWR instead if skepd runs");
  app.add_flag("--check", arguments.check,
               "read the configuration, try to load each driver, and exit");
  app.add_flag("--print-default-config", print_config, "print a commented configuration and exit");
  app.footer(
      "Examples:\n"
      "  # Write a configuration file that explains every key\n"
      "  skepd --print-default-config > skepd.toml\n\n"
      "  # Run in the foreground with another file, and log in detail\n"
      "  sudo skepd --config test.toml --log-level debug");
  CLI11_PARSE(app, argc, argv);
  if (print_config) {
    std::cout << skep::base::default_config_text();
    return 0;
  }
  return skep::run(arguments);
}
