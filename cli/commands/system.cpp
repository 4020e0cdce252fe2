// `skep version` and `skep info`, which describe the CLI, the daemon and the daemon's machine. Also
// `skep system dial-stdio`, which skep and docker run over ssh to reach the daemon.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/client/connection.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"

namespace skep::cli {
namespace {

void field(const char* indent, const char* name, const std::string& value) {
  if (!value.empty()) std::printf("%s%s: %s\n", indent, name, value.c_str());
}

std::string count(const Json& info, std::string_view path) {
  return std::to_string(integer_at(info, path));
}

Result<int> version(const std::optional<std::string>& format, const Daemon& daemon) {
  const Json client = {{"Version", SKEP_VERSION}, {"DefaultAPIVersion", "1.47"}, {"Os", "linux"}};
  if (!format) std::printf("Client: skep\n Version:           %s\n", SKEP_VERSION);
  SKEP_TRY_ASSIGN(const Json server, daemon.get("/version"));
  if (format) {
    SKEP_TRY(print_objects({Json{{"Client", client}, {"Server", server}}}, format));
    return 0;
  }
  std::printf("\nServer: %s\n Engine:\n", text_at(server, "/Platform/Name").c_str());
  std::printf("  Version:          %s\n", text_at(server, "/Version").c_str());
  std::printf("  API version:      %s (minimum version %s)\n",
              text_at(server, "/ApiVersion").c_str(), text_at(server, "/MinAPIVersion").c_str());
  std::printf("  Git commit:       %s\n", text_at(server, "/GitCommit").c_str());
  std::printf("  OS/Arch:          %s/%s\n", text_at(server, "/Os").c_str(),
              text_at(server, "/Arch").c_str());
  return 0;
}

void print_swarm(const Json& swarm) {
  std::printf(" Swarm: %s\n", text_at(swarm, "/LocalNodeState").c_str());
  if (text_at(swarm, "/LocalNodeState") == "inactive") return;
  field("  ", "NodeID", text_at(swarm, "/NodeID"));
  field("  ", "Error", text_at(swarm, "/Error"));
  const bool manager = flag_at(swarm, "/ControlAvailable");
  std::printf("  Is Manager: %s\n", manager ? "true" : "false");
  if (manager) {
    field("  ", "ClusterID", text_at(swarm, "/Cluster/ID"));
    std::printf("  Managers: %s\n  Nodes: %s\n", count(swarm, "/Managers").c_str(),
                count(swarm, "/Nodes").c_str());
    if (const int64_t lease_ns = integer_at(swarm, "/NodeLease"))
      field("  ", "Node Lease", format_duration(lease_ns));
    const bool all = flag_at(swarm, "/Cluster/Spec/EncryptionConfig/EncryptNetworks");
    std::printf("  Encrypt Networks: %s\n", all ? "true" : "false");
  }
  field("  ", "Node Address", text_at(swarm, "/NodeAddr"));
  const Json& managers = array_at(swarm, "/RemoteManagers");
  if (!managers.empty()) std::printf("  Manager Addresses:\n");
  for (const Json& one : managers) std::printf("   %s\n", text_at(one, "/Addr").c_str());
}

Result<int> info(const std::optional<std::string>& format, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json all, daemon.get("/info"));
  if (format) {
    SKEP_TRY(print_objects({all}, format));
    return 0;
  }
  std::printf("Client: skep\n Version:    %s\n\nServer:\n", SKEP_VERSION);
  std::printf(" Containers: %s\n  Running: %s\n  Paused: %s\n  Stopped: %s\n Images: %s\n",
              count(all, "/Containers").c_str(), count(all, "/ContainersRunning").c_str(),
              count(all, "/ContainersPaused").c_str(), count(all, "/ContainersStopped").c_str(),
              count(all, "/Images").c_str());
  field(" ", "Server Version", text_at(all, "/ServerVersion"));
  field(" ", "Storage Driver", text_at(all, "/Driver"));
  field(" ", "Logging Driver", text_at(all, "/LoggingDriver"));
  field(" ", "Cgroup Driver", text_at(all, "/CgroupDriver"));
  field(" ", "Cgroup Version", text_at(all, "/CgroupVersion"));
  print_swarm(value_at(all, "/Swarm"));
  field(" ", "Default Runtime", text_at(all, "/DefaultRuntime"));
  field(" ", "Kernel Version", text_at(all, "/KernelVersion"));
  field(" ", "Operating System", text_at(all, "/OperatingSystem"));
  field(" ", "OSType", text_at(all, "/OSType"));
  field(" ", "Architecture", text_at(all, "/Architecture"));
  std::printf(" CPUs: %s\n Total Memory: %s\n", count(all, "/NCPU").c_str(),
              format_binary_bytes(static_cast<uint64_t>(integer_at(all, "/MemTotal"))).c_str());
  field(" ", "Name", text_at(all, "/Name"));
  field(" ", "ID", text_at(all, "/ID"));
  field(" ", "Root Dir", text_at(all, "/DockerRootDir"));
  for (const Json& warning : array_at(all, "/Warnings")) {
    if (warning.is_string()) std::fprintf(stderr, "%s\n", warning.get<std::string>().c_str());
  }
  return 0;
}

// Joins the standard input and output to the daemon's socket.
Result<int> dial_stdio(Daemon daemon) {
  if (daemon.node) return fail(ErrorKind::invalid, "dial-stdio can't be combined with --node");
  // Default to this machine's skepd, and ignore the account's DOCKER_HOST and current docker
  // context.
  if (!daemon.host && !daemon.flags.context && environment_value("SKEP_HOST").empty())
    daemon.host = kLocalHost;
  SKEP_TRY_ASSIGN(const EngineClient engine, daemon.client());
  // The client at the other end of ssh puts the error into a sentence of its own.
  SKEP_TRY_ASSIGN(Dialer::Link link, engine.dialer().take(Dialer::Wording::cause_only));
  Connection::Pump pump;
  pump.input_file = STDIN_FILENO;
  pump.output_file = STDOUT_FILENO;
  pump.on_output = [](std::string_view bytes) -> Status {
    if (print_raw(bytes)) return {};
    return fail(ErrorKind::unavailable, "can't write to the standard output");
  };
  SKEP_TRY(link.connection.run(pump));
  return 0;
}

}  // namespace

void add_system_commands(Command root, const Daemon& daemon) {
  const Command about = root.command("version", "Show the version information");
  auto& version_format = about.own<std::optional<std::string>>();
  about.text("-f,--format", version_format, "string", "Format output: 'json' or a Go template");
  about.run([&](const Strings&) { return version(version_format, daemon); });

  const Command wide = root.command("info", "Display system-wide information");
  auto& info_format = wide.own<std::optional<std::string>>();
  wide.text("-f,--format", info_format, "string", "Format output: 'json' or a Go template");
  wide.run([&](const Strings&) { return info(info_format, daemon); });

  const Command group = root.group("system", "Commands for the docker client");
  group.hide();
  group.leave_to_docker("df events info prune");
  group.command("dial-stdio", "Connect the standard input and output to the daemon")
      .run([&](const Strings&) { return dial_stdio(daemon); });
}

}  // namespace skep::cli
