// Reads the secrets of a Docker swarm, for `skep import`.
//
// Docker's API never returns a secret's data. So we start a task on the manager that mounts all
// secrets, and exec `cat` in it. The data is never written to a log or a disk. The task exits by
// itself if the CLI is killed.
// SPDX-License-Identifier: Apache-2.0
#include <csignal>
#include <nlohmann/json.hpp>

#include "cli/client/framed_stream.hpp"
#include "cli/clock.hpp"
#include "cli/import/steps.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/signals.hpp"
#include "core/base/base64.hpp"

namespace skep::cli {
namespace {

Result<std::string> await_reader(const Daemon& swarm, const std::string& service) {
  const model::WallTime deadline = now() + std::chrono::minutes(2);
  SKEP_TRY_ASSIGN(const std::string filters, filters_value({"service=" + service}));
  std::string container;
  const auto poll = [&]() -> Result<ProgressStep> {
    SKEP_TRY_ASSIGN(Json tasks, swarm.get("/tasks?filters=" + filters));
    const Json& status = value_at(tasks[0], "/Status");
    container = text_at(status, "/ContainerStatus/ContainerID");
    if (text_at(status, "/State") == "running") return ProgressStep{.end = ProgressEnd::succeeded};
    if (!status.contains("Err") && now() < deadline) return ProgressStep();
    return fail(ErrorKind::precondition,
                "the task that reads the secrets doesn't start (" +
                    text_at(status, status.contains("Err") ? "/Err" : "/State") +
                    "); it needs an active manager, and an --image with sleep and cat");
  };
  SKEP_TRY_ASSIGN(const ProgressEnd end, show_progress(poll, {}));
  return end == ProgressEnd::succeeded ? Result<std::string>(container)
                                       : fail(ErrorKind::cancelled, "interrupted");
}

Status read_each(const Daemon& swarm, const std::string& service, Json& secrets) {
  SKEP_TRY_ASSIGN(const std::string container, await_reader(swarm, service));
  for (Json& secret : secrets) {
    Json exec = Json::parse(R"({"AttachStdout":true,"Cmd":["cat"]})");
    exec["Cmd"] += "/run/secrets/" + text_at(secret, "/ID");
    SKEP_TRY_ASSIGN(const Json made, swarm.post("/containers/" + container + "/exec", exec));
    const std::string path = "/exec/" + text_at(made, "/Id");
    SKEP_TRY_ASSIGN(const Response output, swarm.call(Method::post, path + "/start", "{}"));
    std::string data;
    FramedStream frames;
    SKEP_TRY(
        frames.feed(output.body, [&](OutputStream, std::string_view bytes) { data += bytes; }));
    SKEP_TRY_ASSIGN(const Json ended, swarm.get(path + "/json"));
    if (!frames.at_boundary() || data.empty() || value_at(ended, "/ExitCode") != 0)
      return fail(ErrorKind::internal,
                  "`cat` couldn't read the secret " + text_at(secret, "/Spec/Name"));
    secret["Spec"]["Data"] = model::to_base64(data);
  }
  return {};
}

}  // namespace

Status read_secrets(const Daemon& swarm, const std::string& image, Json& secrets) {
  const std::string path = std::string("/services/") + kReaderName;
  if (const Result<Json> old = swarm.del(path); !old && old.error().kind != ErrorKind::not_found)
    return fail(old.error());
  SKEP_TRY_ASSIGN(const Json info, swarm.get("/info"));
  Json spec = Json::parse(
      R"({"TaskTemplate":{"RestartPolicy":{"Condition":"none"},"LogDriver":{"Name":"none"},"ContainerSpec":
      {"Command":["sleep","600"],"User":"0","StopSignal":"SIGKILL","Healthcheck":{"Test":["NONE"]}}}})");
  spec["Name"] = kReaderName;
  Json& task = spec["TaskTemplate"];
  task["Placement"]["Constraints"] += "node.id==" + text_at(info, "/Swarm/NodeID");
  task["ContainerSpec"]["Image"] = image;
  for (const Json& secret : secrets) {
    Json reference = Json::parse(R"({"File":{"UID":"0","GID":"0","Mode":256}})");
    reference["SecretID"] = text_at(secret, "/ID");
    reference["File"]["Name"] = text_at(secret, "/ID");
    reference["SecretName"] = text_at(secret, "/Spec/Name");
    task["ContainerSpec"]["Secrets"] += reference;
  }
  // The reader must be removed even after Ctrl-C.
  SKEP_TRY_ASSIGN(const CaughtSignals delayed, CaughtSignals::start({SIGINT, SIGTERM, SIGHUP}));
  const Result<Json> made = swarm.post("/services/create", spec);
  const Status read = made ? read_each(swarm, text_at(*made, "/ID"), secrets) : fail(made.error());
  const Result<Json> removed = made ? swarm.del(path) : Json();
  return removed ? read
                 : fail(removed.error().within(std::string("remove ") + kReaderName +
                                               " from the swarm"));
}

}  // namespace skep::cli
