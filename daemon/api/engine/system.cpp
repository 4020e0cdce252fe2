// The endpoints /_ping, /version and /info, which clients call before their actual request.
//
// /info is answered from memory, because nearly every CLI command calls it, some even twice.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "core/dispatcher/timing.hpp"
#include "core/rules/log_drivers.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/host_facts.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/image_store/image_folders.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/linux/systemd.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::api {
namespace {

using Json = nlohmann::ordered_json;

Answer ping(Context&, const Request&, Exchange&) {
  co_return Response::text("OK");
}

Answer version(Context& context, const Request&, Exchange&) {
  const HostFacts host = read_host_facts();
  const Options& options = context.options;
  const Json details = {{"ApiVersion", kApiVersion},
                        {"Arch", host.go_architecture},
                        {"BuildTime", ""},
                        {"Experimental", "false"},
                        {"GitCommit", options.git_commit},
                        {"GoVersion", "none (C++20)"},
                        {"KernelVersion", host.kernel},
                        {"MinAPIVersion", kMinApiVersion},
                        {"Os", "linux"}};
  Json json = {
      {"Platform", Json{{"Name", "skep"}}},
      {"Components",
       Json::array({Json{{"Name", "Engine"}, {"Version", options.version}, {"Details", details}}})},
      {"Version", options.version},
      {"ApiVersion", kApiVersion},
      {"MinAPIVersion", kMinApiVersion},
      {"GitCommit", options.git_commit},
      {"GoVersion", "none (C++20)"},
      {"Os", "linux"},
      {"Arch", host.go_architecture},
      {"KernelVersion", host.kernel},
      {"BuildTime", ""}};
  co_return Response::json(json_text(json));
}

std::string_view state_name(manager::LocalState state) {
  switch (state) {
    case manager::LocalState::inactive:
      return "inactive";
    case manager::LocalState::pending:
      return "pending";
    case manager::LocalState::active:
      return "active";
    case manager::LocalState::error:
      return "error";
    case manager::LocalState::locked:
      return "locked";
  }
  return "error";
}

Json swarm_section(const Context& context) {
  const manager::Membership membership = context.control.membership();
  Json swarm = {{"NodeID", membership.node ? membership.node.str() : ""},
                {"NodeAddr", membership.node_address},
                {"LocalNodeState", state_name(membership.state)},
                {"ControlAvailable", membership.is_manager},
                {"Error", membership.error},
                {"RemoteManagers", nullptr}};
  for (const manager::Membership::Manager& manager : membership.managers) {
    swarm["RemoteManagers"].push_back(
        Json{{"NodeID", manager.node ? manager.node.str() : ""}, {"Addr", manager.address}});
  }
  const store::Store* store = context.control.store();
  if (!store || !store->cluster()) return swarm;
  uint64_t managers = 0;
  store->each_manager([&](const store::Row<model::Node>&) { ++managers; });
  swarm["Nodes"] = store->node_count();
  swarm["Managers"] = managers;
  swarm["NodeLease"] =
      dispatcher::timing_of(*store->cluster(), store->node_count()).lease().count();
  const docker_json::SwarmView view{*store->cluster(), trust_view(context)};
  swarm["Cluster"] = parse_json<Json>(docker_json::cluster_info_to_json(view));
  return swarm;
}

void add_container_counts(const Context& context, Json& json) {
  uint64_t running = 0;
  uint64_t paused = 0;
  const auto containers = context.containers.list();
  for (const auto& container : containers) {
    running += container->state == agent::ContainerState::running;
    paused += container->state == agent::ContainerState::paused;
  }
  json["Containers"] = containers.size();
  json["ContainersRunning"] = running;
  json["ContainersPaused"] = paused;
  json["ContainersStopped"] = containers.size() - running - paused;
}

void add_host(const Context& context, const HostFacts& host, Json& json) {
  json["KernelVersion"] = host.kernel;
  json["OperatingSystem"] = host.operating_system;
  json["OSType"] = "linux";
  json["Architecture"] = host.architecture;
  json["NCPU"] = host.cpus;
  json["MemTotal"] = host.memory_bytes;
  json["Name"] = context.options.hostname.empty() ? host.hostname : context.options.hostname;
  json["CgroupDriver"] = os::systemd_owns_cgroups() ? "systemd" : "cgroupfs";
  json["CgroupVersion"] = host.cgroup_version;
  for (const char* key : {"MemoryLimit", "SwapLimit", "CpuCfsPeriod", "CpuCfsQuota", "CPUShares",
                          "CPUSet", "PidsLimit", "IPv4Forwarding", "OomKillDisable"}) {
    json[key] = true;
  }
}

Answer info_of_node(Context& context, const Request&, Exchange&) {
  const HostFacts host = read_host_facts();
  const manager::Membership membership = context.control.membership();
  Json json = {{"ID", membership.node ? membership.node.str() : ""}};
  add_container_counts(context, json);
  json["Images"] = context.images.count();
  json["Driver"] = "containerd";
  json["DriverStatus"] =
      Json::array({Json::array({"runtime", context.containers.runtime_version()})});
  json["Plugins"] = Json{{"Volume", context.volumes.drivers()},
                         {"Network", Json::array()},
                         {"Authorization", nullptr},
                         {"Log", model::kLogDrivers}};
  for (const agent::Networks::Driver& driver : context.networks.drivers())
    json["Plugins"]["Network"].push_back(driver.name);
  add_host(context, host, json);
  json["LoggingDriver"] = model::kDefaultLogDriver;
  json["Debug"] = false;
  json["NFd"] = 0;
  json["NGoroutines"] = 0;
  json["NEventsListener"] = context.events.readers();
  json["SystemTime"] = model::time_text(context.options.now());
  json["IndexServerAddress"] = "";
  json["RegistryConfig"] = Json{{"InsecureRegistryCIDRs", Json::array()},
                                {"IndexConfigs", Json::object()},
                                {"Mirrors", Json::array()}};
  json["DockerRootDir"] = context.options.data_dir;
  json["HttpProxy"] = json["HttpsProxy"] = json["NoProxy"] = "";
  json["Labels"] = Json::array();
  json["ExperimentalBuild"] = false;
  json["ServerVersion"] = context.options.version;
  const std::string oci_runtime = context.containers.oci_runtime();
  json["Runtimes"] = Json::object();
  if (!oci_runtime.empty()) json["Runtimes"][oci_runtime]["path"] = oci_runtime;
  json["DefaultRuntime"] = oci_runtime;
  json["Swarm"] = swarm_section(context);
  json["LiveRestoreEnabled"] = true;
  json["Isolation"] = "";
  json["InitBinary"] = "";
  json["ContainerdCommit"] = json["RuncCommit"] = json["InitCommit"] = Json{{"ID", ""}};
  json["SecurityOptions"] = Json::array();
  json["Warnings"] = Json::array();
  const std::string runtime = context.containers.runtime_problem();
  const std::string network = context.control.membership().network_error;
  if (!runtime.empty()) json["Warnings"].push_back("WARNING: " + runtime);
  if (!network.empty() && !context.scope) json["Warnings"].push_back("WARNING: " + network);
  if (!context.shared.stopped_work.empty() && !context.scope)
    json["Warnings"].push_back("WARNING: " + context.shared.stopped_work);
  co_return Response::json(json_text(json));
}

// Only this process can compute the answer. So a client that gets the same one from a machine and
// through a manager knows that the machine is that node.
Answer prove_identity(Context&, const Request& request, Exchange&) {
  static const std::string secret = model::id_text(base::RandomIds().next());
  os::Sha256 hash;
  hash.add(secret);
  hash.add(request.query_value("challenge"));
  co_return Response::json(json_text(Json{{"Proof", hash.digest()}}));
}

}  // namespace

std::string swarm_header(const manager::Membership& membership) {
  std::string text(state_name(membership.state));
  if (membership.state == manager::LocalState::active) {
    text += membership.is_manager ? "/manager" : "/worker";
  }
  return text;
}

const Routes kSystemRoutes = {
    {"GET", "/_ping", &ping, kStackRead},
    {"GET", "/version", &version, kStackRead},
    {"GET", "/info", &info_of_node, kStackRead},
    {"GET", "/skep/v1/proof", &prove_identity, Role::admin},
};

}  // namespace skep::api
