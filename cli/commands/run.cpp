// `skep run`: creates a plain container and starts it. Only the everyday options are here.
//
// Without --detach, it attaches and asks for the exit before the start. So no output is lost, and the
// exit code is known even if --rm removes the container at once.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/commands/mount_option.hpp"
#include "cli/commands/process_options.hpp"
#include "cli/output/terminal.hpp"
#include "core/model/words.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr int kRunFailed = 125;  // as in docker: no exit code of the program

struct RunOptions {
  ProcessOptions process;
  OptionTable table;
  bool remove = false;
  std::optional<std::string> name;
  Words volumes;
  Words ports;
};

// "[[ADDRESS:]NODE_PORT:]PORT[/PROTOCOL]". The daemon checks the parts.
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

// "NAME[:COUNT]". The daemon checks the name.
Result<Json> restart_policy(const std::string& text) {
  const size_t colon = text.find(':');
  const auto count =
      model::parse_number<int64_t>(colon == text.npos ? "0" : text.substr(colon + 1));
  if (!count) return fail(ErrorKind::invalid, "the count in '" + text + "' is not a number");
  return Json{{"Name", text.substr(0, colon)}, {"MaximumRetryCount", *count}};
}

constexpr OptionRow kRunOptions[] = {
    {"--network", Takes::text, "/HostConfig/NetworkMode", "Connect the container to a network",
     "network"},
    {"--entrypoint", Takes::text, "/Entrypoint/0", "Replace the image's entrypoint"},
    {"--restart", Takes::text, "/HostConfig/RestartPolicy",
     "When to restart it: no, on-failure[:COUNT], unless-stopped or always", "string",
     &restart_policy},
    {"-l,--label", Takes::pairs, "/Labels", "Set a label on the container"},
    {"--mount", Takes::list, "/HostConfig/Mounts", "Attach a filesystem mount to the container",
     "mount", &parse_mount},
};

Result<Json> run_body(const RunOptions& options, const Words& words) {
  const ProcessOptions& process = options.process;
  SKEP_TRY_ASSIGN(Json body, process.body(words));
  body["Image"] = words[0];
  body["OpenStdin"] = process.interactive;
  body["StdinOnce"] = flag_at(body, "/AttachStdin");
  Json host = {{"AutoRemove", options.remove},
               {"Privileged", process.privileged},
               {"NetworkMode", "default"}};
  const auto size = process.tty ? terminal_size(STDOUT_FILENO) : std::nullopt;
  if (size) host["ConsoleSize"] = {size->rows, size->columns};
  for (const std::string& text : options.volumes) {
    const size_t colon = text.find(':');
    std::error_code unknown;  // the daemon then refuses the empty source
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

// Returns the container's id. A volume may take long to fill, so there is no timeout.
Result<std::string> create_to_run(const Daemon& daemon, const RunOptions& options,
                                  const Words& words) {
  SKEP_TRY_ASSIGN(const Json body, run_body(options, words));
  const std::string path = "/containers/create?name=" + url_escape(options.name.value_or(""));
  Result<Json> created = daemon.post_without_timeout(path, compact(body));
  if (!created && created.error().message.find("No such image") != std::string::npos) {
    SKEP_TRY(pull_missing_image(daemon, words[0]));
    created = daemon.post_without_timeout(path, compact(body));
  }
  SKEP_TRY_ASSIGN(const Json made, std::move(created));
  for (const Json& warning : array_at(made, "/Warnings")) {
    std::fprintf(stderr, "WARNING: %s\n", text_at(warning, "").c_str());
  }
  return text_at(made, "/Id");
}

// Reads the answer to a wait. It is one small object, with the lines of HTTP's chunks around it.
Result<int> awaited_exit(HijackedConnection& wait) {
  std::string text;
  HijackedConnection::Pump pump;
  pump.on_output = [&text](std::string_view bytes) -> Status {
    constexpr size_t kExitBytesMax = 1 << 20;
    text += bytes;
    if (text.size() <= kExitBytesMax) return {};
    return fail(ErrorKind::too_large, "the daemon sent an exit status of more than 1 MiB");
  };
  SKEP_TRY(wait.run(pump));
  text.erase(0, text.find('{'));
  const Json end = parse_json<Json>(text.substr(0, text.rfind('}') + 1));
  const std::string trouble = text_at(end, "/Error/Message");
  if (!trouble.empty()) return fail(ErrorKind::unavailable, trouble);
  if (end.contains("StatusCode")) return static_cast<int>(integer_at(end, "/StatusCode"));
  return fail(ErrorKind::unavailable, "the connection ended before the container did");
}

Result<int> run_container(const RunOptions& options, const Words& words, const Session& session) {
  const ProcessOptions& process = options.process;
  SKEP_TRY(process.check_terminal());
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const std::string id, create_to_run(daemon, options, words));
  const std::string object = "/containers/" + url_escape(id);
  if (process.detach) {
    std::printf("%s\n", id.c_str());
    SKEP_TRY(daemon.post_without_timeout(object + "/start"));
    return 0;
  }
  const std::string attach =
      object + "/attach?stream=1&stdout=1&stderr=1&stdin=" + (process.interactive ? "1" : "0");
  SKEP_TRY_ASSIGN(HijackedConnection streams, hijack(daemon, attach, ""));
  const std::string condition = options.remove ? "removed" : "next-exit";
  SKEP_TRY_ASSIGN(HijackedConnection wait,
                  hijack(daemon, object + "/wait?condition=" + condition, ""));
  SKEP_TRY(daemon.post_without_timeout(object + "/start"));
  SKEP_TRY_ASSIGN(const bool detached, copy_streams(daemon, process, object, streams));
  if (detached) return 0;
  return awaited_exit(wait);
}

}  // namespace

void add_run_command(Command parent, const Session& session) {
  const Command command = parent.command("run", "Create and run a new container from an image",
                                         "IMAGE [COMMAND] [ARG...]");
  RunOptions& options = command.own<RunOptions>();
  options.process.declare(command);
  options.table.declare(command, kRunOptions);
  command.flag("--rm", options.remove,
               "Remove the container and its anonymous volumes when it exits");
  command.text("--name", options.name, "string", "Assign a name to the container");
  command.list("-v,--volume", options.volumes, "list", "Mount a volume or a path of the node");
  command.list("-p,--publish", options.ports, "list",
               "Publish a port of the container on the node");
  command.run([&](const Words& words) -> Result<int> {
    const Result<int> code = run_container(options, words, session);
    if (code) return code;
    std::fprintf(stderr, "%s\n", code.error().message.c_str());
    return code.error().message.find("executable file not found") == std::string::npos ? kRunFailed
                                                                                       : 127;
  });
}

}  // namespace skep::cli
