// `skep run` and `skep exec`: start a process in a container, and connect it to the CLI's stdio.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>
#include <signal.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <set>
#include <string>

#include "cli/client/connection.hpp"
#include "cli/client/daemon.hpp"
#include "cli/client/framed_stream.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/mount_option.hpp"
#include "cli/commands/option_table.hpp"
#include "cli/commands/process.hpp"
#include "cli/commands/service_options.hpp"
#include "cli/output/signals.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/text.hpp"
#include "core/rules/host_grants.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

// --- shared
//
// Code shared by `skep exec` and `skep run`: the options for the container's process, and copying
// between its stdio and ours.

constexpr OptionRow kProcessOptions[] = {
    {"-u,--user", Takes::text, "/User", "Username or UID (format: \"<name|uid>[:<group|gid>]\")"},
    {"-w,--workdir", Takes::text, "/WorkingDir", "Working directory inside the container"},
};

Status write_output(int file, std::string_view bytes) {
  if (os::write_all(file, bytes, "the output")) return {};
  return fail(ErrorKind::cancelled, "the output was closed");
}

void send_size(const Daemon& daemon, const std::string& object) {
  const auto size = terminal_size(STDOUT_FILENO);
  if (!size || size->rows == 0) return;
  // A failed resize only affects the layout, so it doesn't fail the command.
  (void)daemon.post(fmt::format("{}/resize?h={}&w={}", object, size->rows, size->columns));
}

void send_signal(const Daemon& daemon, const std::string& object, int number) {
  const Result<Json> sent = daemon.post(object + "/kill?signal=" + std::to_string(number));
  if (!sent) std::fprintf(stderr, "%s\n", sent.error().message.c_str());
}

}  // namespace

void ProcessOptions::declare(const Command& command) {
  table.declare(command, kProcessOptions);
  command.list("-e,--env", env, "list", "Set environment variables");
  command.list("--env-file", env_files, "list", "Read in a file of environment variables");
}

void ProcessOptions::declare_as_docker(const Command& command) {
  declare(command);
  command.flag("-i,--interactive", interactive, "Keep STDIN open even if not attached");
  command.flag("-t,--tty", tty, "Allocate a pseudo-TTY");
  command.flag("-d,--detach", detach, "Detached mode: run command in the background");
  command.flag("--privileged", privileged, "Give extended privileges to the command");
}

Result<Json> ProcessOptions::body(const Strings& arguments) const {
  Strings all;  // the variables of --env-file, then of --env
  for (const std::string& file : env_files) {
    SKEP_TRY_ASSIGN(const Strings some, variables_of_file(file));
    all.insert(all.end(), some.begin(), some.end());
  }
  for (const std::string& variable : env) all.push_back(resolved_variable(variable));
  Json json = {{"Cmd", Strings(arguments.begin() + 1, arguments.end())},
               {"Env", all},
               {"User", ""},
               {"WorkingDir", ""},
               {"Tty", tty},
               {"AttachStdin", interactive && !detach},
               {"AttachStdout", !detach},
               {"AttachStderr", !detach}};
  SKEP_TRY(table.apply(json));
  return json;
}

Status ProcessOptions::check_terminal() const {
  if (!tty || !interactive || detach || is_terminal(STDIN_FILENO)) return {};
  return fail(ErrorKind::invalid, "the input device is not a TTY; leave out -t");
}

Result<bool> copy_streams(const Daemon& daemon, const ProcessOptions& options,
                          const std::string& object, Connection& connection) {
  std::optional<RawMode> raw;
  if (options.tty && options.interactive) {
    SKEP_TRY_ASSIGN(RawMode entered, RawMode::enter(STDIN_FILENO));
    raw.emplace(std::move(entered));
  }
  std::vector<int> taken;
  if (!raw && object.starts_with("/containers/")) taken = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
  if (options.tty) taken.push_back(SIGWINCH);
  SKEP_TRY_ASSIGN(CaughtSignals signals, CaughtSignals::start(taken));
  if (options.tty) send_size(daemon, object);
  FramedStream frames;
  std::string typed;  // the last piece of input, and the byte before it
  Connection::Pump pump;
  pump.input_file = options.interactive ? STDIN_FILENO : -1;
  pump.alarm_file = signals.file();
  pump.on_alarm = [&] {
    while (const std::optional<int> number = signals.next()) {
      if (number == SIGWINCH) send_size(daemon, object);
      if (number != SIGWINCH) send_signal(daemon, object, *number);
    }
  };
  bool detached = false;
  pump.on_input = [&](std::string_view bytes) {
    typed = typed.substr(typed.empty() ? 0 : typed.size() - 1) + std::string(bytes);
    detached = detached || (raw && typed.find("\x10\x11") != std::string::npos);
  };
  pump.on_output = [&](std::string_view bytes) -> Status {
    if (options.tty) return write_output(STDOUT_FILENO, bytes);
    Status written;
    SKEP_TRY(frames.feed(bytes, [&](OutputStream stream, std::string_view payload) {
      const int file = stream == OutputStream::standard_error ? STDERR_FILENO : STDOUT_FILENO;
      if (written) written = write_output(file, payload);
    }));
    return written;
  };
  SKEP_TRY(connection.run(pump));
  return detached;
}

Result<int> awaited_exit(HttpCall& wait) {
  if (const Status read = wait.read_all(); !read)
    return fail(read.error().within("the connection ended before the container did"));
  const Json end = parse_json<Json>(wait.response().body, {.members = 16});
  const std::string error = text_at(end, "/Error/Message");
  if (!error.empty()) return fail(ErrorKind::unavailable, error);
  if (end.contains("StatusCode")) return static_cast<int>(integer_at(end, "/StatusCode"));
  return fail(
      ErrorKind::unavailable,
      "the connection ended before the container did; see with `skep ps -a` whether it still runs");
}

namespace {

// --- run
//
// `skep run`: creates a standalone container and starts it. It has only the everyday options.
//
// Without --detach, the command attaches and begins to wait before it starts the container. So no
// output is lost, and the exit code is known even if --rm removes the container at once.

constexpr int kRunFailed = 125;  // docker's exit code for a failure of `run` itself

struct RunOptions {
  ProcessOptions process;
  OptionTable table;
  bool remove = false;
  std::optional<std::string> name;
  Strings volumes;
  Strings ports;
};

// Adds a port, "[[ADDRESS:]NODE_PORT:]PORT[/PROTOCOL]", to the request. The daemon checks the
// parts.
void add_run_port(std::string text, Json& body) {
  const auto take_last = [&text] {
    const size_t colon = text.rfind(':');
    const std::string last = text.substr(colon + 1);
    text.resize(colon == std::string::npos ? 0 : colon);
    return last;
  };
  std::string port = take_last();
  if (port.find('/') == std::string::npos) port += "/tcp";
  const std::string published = take_last();
  body["ExposedPorts"][port] = Json::object();
  body["HostConfig"]["PortBindings"][port].push_back({{"HostIp", text}, {"HostPort", published}});
}

// Parses the value of --restart, "POLICY[:COUNT]". The daemon checks the policy's name.
Result<Json> restart_policy(const std::string& text) {
  const size_t colon = text.find(':');
  const auto count =
      model::parse_number<int64_t>(colon == text.npos ? "0" : text.substr(colon + 1));
  if (!count) return fail(ErrorKind::invalid, "the count in '" + text + "' is not a number");
  return Json{{"Name", text.substr(0, colon)}, {"MaximumRetryCount", *count}};
}

Result<Json> gpu_request(const std::string& text) {
  constexpr std::string_view kIds = "device=";
  if (text.starts_with(kIds))
    return Json{{"DeviceIDs", model::split(text.substr(kIds.size()), ',')}};
  const std::optional<int64_t> count = text == "all" ? -1 : model::parse_number<int64_t>(text);
  if (!count) return fail(ErrorKind::invalid, "expected all, a count, or device=ID[,ID...]");
  return Json{{"Count", *count}};
}

Result<Json> device_mapping(const std::string& text) {
  const model::Device device = model::parse_device(text);
  return Json{{"PathOnHost", device.source},
              {"PathInContainer", device.target},
              {"CgroupPermissions", device.permissions}};
}

constexpr OptionRow kRunOptions[] = {
    {"--network", Takes::text, "/HostConfig/NetworkMode", "Connect the container to a network",
     "network"},
    {"--entrypoint", Takes::text, "/Entrypoint/0", "Replace the image's entrypoint"},
    {"--restart", Takes::text, "/HostConfig/RestartPolicy",
     "When to restart it: no, on-failure[:COUNT], unless-stopped or always", "string",
     &restart_policy},
    {"--gpus", Takes::text, "/HostConfig/DeviceRequests/0",
     "GPUs by CDI: all, a count, or device=ID[,ID...]", "gpu-request", &gpu_request},
    {"--device", Takes::list, "/HostConfig/Devices",
     "Add a device of the node: a path, or a CDI name", "list", &device_mapping},
    {"-l,--label", Takes::pairs, "/Labels", "Set a label on the container"},
    {"--mount", Takes::list, "/HostConfig/Mounts", "Attach a filesystem mount to the container",
     "mount", &parse_mount},
};

Result<Json> run_body(const RunOptions& options, const Strings& arguments) {
  const ProcessOptions& process = options.process;
  SKEP_TRY_ASSIGN(Json body, process.body(arguments));
  body["Image"] = arguments[0];
  body["OpenStdin"] = process.interactive;
  body["StdinOnce"] = flag_at(body, "/AttachStdin");
  Json host = {{"AutoRemove", options.remove},
               {"Privileged", process.privileged},
               {"NetworkMode", "default"}};
  const auto size = process.tty ? terminal_size(STDOUT_FILENO) : std::nullopt;
  if (size) host["ConsoleSize"] = {size->rows, size->columns};
  for (const std::string& text : options.volumes) {
    const size_t colon = text.find(':');
    std::error_code unknown;  // after an error the source is empty, which the daemon refuses
    if (colon == std::string::npos) {
      body["Volumes"][text] = Json::object();
    } else if (text.starts_with('.')) {
      const auto source = std::filesystem::absolute(text.substr(0, colon), unknown);
      host["Binds"].push_back(source.lexically_normal().string() + text.substr(colon));
    } else {
      host["Binds"].push_back(text);
    }
  }
  body["HostConfig"] = host;
  for (const std::string& text : options.ports) add_run_port(text, body);
  SKEP_TRY(options.table.apply(body));
  return body;
}

// Creates the container and returns its id. No timeout, because populating a volume can be slow.
Result<std::string> create_to_run(const Daemon& daemon, const RunOptions& options,
                                  const Strings& arguments) {
  SKEP_TRY_ASSIGN(const Json body, run_body(options, arguments));
  const std::string path = "/containers/create?name=" + url_escape(options.name.value_or(""));
  Result<Json> created = daemon.post_without_timeout(path, compact(body));
  if (!created && created.error().reason == ErrorReason::no_such_image) {
    SKEP_TRY(pull_missing_image(daemon, arguments[0]));
    created = daemon.post_without_timeout(path, compact(body));
  }
  SKEP_TRY_ASSIGN(const Json made, std::move(created));
  print_warnings_of(made);
  return text_at(made, "/Id");
}

// The only node that has the container's named volumes, or nullopt. A path or a port means the node that the
// user is talking to, so a container with one doesn't go elsewhere.
std::optional<std::string> node_with_volumes(const Daemon& daemon, const RunOptions& options,
                                             const Strings& arguments) {
  const Result<Json> body = run_body(options, arguments);
  if (!body || daemon.node || !options.ports.empty()) return std::nullopt;
  Strings sources;
  for (const Json& bind : array_at(*body, "/HostConfig/Binds"))
    sources.push_back(model::split(text_at(bind, ""), ':').front());
  for (const Json& mount : array_at(*body, "/HostConfig/Mounts"))
    sources.push_back(text_at(mount, "/Source"));
  std::erase(sources, "");
  std::set<std::string> nodes;
  for (const std::string& source : sources) {
    const Result<Json> records = daemon.get("/skep/v1/volume-records?name=" + url_escape(source));
    if (source.starts_with('/') || !records || records->empty()) return std::nullopt;
    for (const Json& record : *records) {
      if (text_at(record, "/State") == "confirmed") nodes.insert(text_at(record, "/Node"));
    }
  }
  return nodes.size() == 1 ? std::optional(*nodes.begin()) : std::nullopt;
}

Result<int> run_container(const RunOptions& options, const Strings& arguments,
                          const Daemon& daemon) {
  const ProcessOptions& process = options.process;
  SKEP_TRY(process.check_terminal());
  for (const std::string& volume : options.volumes) {
    // Refuse a relative path with a remote daemon. The path would be resolved on this machine, and
    // the remote node would create an empty folder at the resulting path.
    if (volume.starts_with('.') && daemon.is_remote())
      return fail(ErrorKind::invalid, "-v " + volume +
                                          " names a path on this machine, but the daemon is on "
                                          "another; give an absolute path of the node");
  }
  if (!options.volumes.empty() || options.table.sets("/HostConfig/Mounts"))
    SKEP_TRY(daemon.stay_on_machine());
  const Result<std::string> created = create_to_run(daemon, options, arguments);
  if (!created && created.error().kind == ErrorKind::conflict) {
    if (const std::optional<std::string> node = node_with_volumes(daemon, options, arguments))
      return run_container(options, arguments, daemon.on_node(node));
  }
  SKEP_TRY_ASSIGN(const std::string id, created);
  SKEP_TRY(daemon.stay_on_machine());
  const std::string object = "/containers/" + url_escape(id);
  if (process.detach) {
    std::printf("%s\n", id.c_str());
    SKEP_TRY(daemon.post_without_timeout(object + "/start"));
    return 0;
  }
  const std::string attach =
      object + "/attach?stream=1&stdout=1&stderr=1&stdin=" + (process.interactive ? "1" : "0");
  SKEP_TRY_ASSIGN(Connection streams, hijack(daemon, attach, ""));
  const std::string condition = options.remove ? "removed" : "next-exit";
  SKEP_TRY_ASSIGN(HttpCall wait, daemon.begin_post(object + "/wait?condition=" + condition));
  SKEP_TRY(daemon.post_without_timeout(object + "/start"));
  SKEP_TRY_ASSIGN(const bool detached, copy_streams(daemon, process, object, streams));
  if (detached) return 0;
  return awaited_exit(wait);
}

}  // namespace

void add_run_command(Command parent, const Daemon& daemon) {
  const Command command = parent.command("run", "Create and run a new container from an image",
                                         "IMAGE [COMMAND] [ARG...]");
  RunOptions& options = command.own<RunOptions>();
  options.process.declare_as_docker(command);
  options.table.declare(command, kRunOptions);
  command.flag("--rm", options.remove,
               "Remove the container and its anonymous volumes when it exits");
  command.text("--name", options.name, "string", "Assign a name to the container");
  command.list("-v,--volume", options.volumes, "list", "Mount a volume or a path of the node");
  command.list("-p,--publish", options.ports, "list",
               "Publish a port of the container on the node");
  command.run([&](const Strings& arguments) -> Result<int> {
    const Result<int> code = run_container(options, arguments, daemon);
    if (code) return code;
    std::fprintf(stderr, "%s\n", code.error().message.c_str());
    // The exit codes are those of a shell, and of docker.
    if (code.error().reason == ErrorReason::command_not_found) return 127;
    return code.error().reason == ErrorReason::command_not_executable ? 126 : kRunFailed;
  });
}

// --- exec
//
// `skep exec`: runs a command in a container with our input and output, and exits with its code.
//
// The exit code is known only once the daemon has closed the connection.

namespace {

Result<Json> request_body(const ProcessOptions& options, const Strings& arguments) {
  SKEP_TRY_ASSIGN(Json body, options.body(arguments));
  body["Detach"] = options.detach;
  body["Privileged"] = options.privileged;
  const auto size = options.tty ? terminal_size(STDOUT_FILENO) : std::nullopt;
  if (size) body["ConsoleSize"] = {size->rows, size->columns};
  return body;
}

Result<int> exec(const ProcessOptions& options, const Strings& arguments, const Daemon& daemon) {
  SKEP_TRY(options.check_terminal());
  SKEP_TRY_ASSIGN(const Json body, request_body(options, arguments));
  SKEP_TRY_ASSIGN(const Json made,
                  daemon.post("/containers/" + url_escape(arguments[0]) + "/exec", body));
  SKEP_TRY(daemon.stay_on_machine());
  const std::string exec_path = "/exec/" + url_escape(text_at(made, "/Id"));
  if (options.detach) {
    SKEP_TRY(daemon.post(exec_path + "/start", Json{{"Detach", true}, {"Tty", options.tty}}));
    return 0;
  }
  const Json start = {{"Detach", false}, {"Tty", options.tty}};
  SKEP_TRY_ASSIGN(Connection connection, hijack(daemon, exec_path + "/start", compact(start)));
  SKEP_TRY_ASSIGN(const bool detached, copy_streams(daemon, options, exec_path, connection));
  if (detached) return 0;
  SKEP_TRY_ASSIGN(const Json ended, daemon.get(exec_path + "/json"));
  if (!value_at(ended, "/ExitCode").is_number()) {
    return fail(ErrorKind::unavailable,
                "the connection ended before the command did; the command may still be running");
  }
  return static_cast<int>(integer_at(ended, "/ExitCode"));
}

}  // namespace

void add_exec_command(Command parent, const Daemon& daemon) {
  const Command command = parent.command("exec", "Execute a command in a running container",
                                         "CONTAINER COMMAND [ARG...]");
  ProcessOptions& options = command.own<ProcessOptions>();
  options.declare_as_docker(command);
  command.run([&](const Strings& arguments) { return exec(options, arguments, daemon); });
}

}  // namespace skep::cli
