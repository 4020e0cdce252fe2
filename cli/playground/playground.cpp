// Implements `skep playground up` and `down`, which create and remove a cluster on one machine.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/playground.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <string>
#include <system_error>

#include "cli/client/engine_client.hpp"
#include "cli/playground/ceph.hpp"
#include "cli/playground/forward.hpp"
#include "cli/playground/layout.hpp"
#include "cli/playground/network.hpp"
#include "cli/playground/node.hpp"
#include "cli/playground/node_config.hpp"
#include "cli/playground/node_init.hpp"
#include "cli/playground/process.hpp"
#include "cli/playground/registry.hpp"
#include "core/base/result.hpp"
#include "lib/conformance/child.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli::playground {
namespace {

// --- the cluster
//
// Forms a cluster from the playground's nodes through the Engine API, as a user would.

using nlohmann::json;
using namespace nlohmann::literals;  // _json_pointer

constexpr milliseconds kReadyLimit{60'000};
constexpr milliseconds kJoinLimit{30'000};

// Sends a request and parses the response as JSON. An empty response is null.
Result<json> ask(const Node& node, Method method, const std::string& path, const json& body,
                 milliseconds limit) {
  SKEP_TRY_ASSIGN(const EngineClient client, EngineClient::open(node.api_socket().string()));
  RequestOptions options{.timeout = limit};
  const std::string text = body.is_null() ? "" : body.dump();
  const Result<Response> answer = client.call(method, path, text, options);
  if (!answer) return fail(answer.error().within(node.name + ": " + path));
  if (answer->body.empty()) return json();
  json value = json::parse(answer->body, nullptr, false);
  if (value.is_discarded()) {
    return fail(ErrorKind::internal, node.name + ": " + path + " did not answer with JSON");
  }
  return value;
}

// The string at a JSON pointer, or "" if any part of the path is missing.
std::string text_at(const json& value, const char* pointer) {
  const json::json_pointer path(pointer);
  return value.contains(path) && value[path].is_string() ? value[path].get<std::string>() : "";
}

Result<std::string> local_state(const Node& node) {
  SKEP_TRY_ASSIGN(const json answer, ask(node, Method::get, "/info", json(), milliseconds(5'000)));
  return text_at(answer, "/Swarm/LocalNodeState");
}

int count_ready(const json& nodes) {
  int ready = 0;
  for (const json& node : nodes) ready += text_at(node, "/Status/State") == "ready" ? 1 : 0;
  return ready;
}

// The first node becomes the manager and the others join as workers; existing members are left
// alone. Returns when every node is ready, or at the deadline with an error that says what is
// missing.
Status form_cluster(const Layout& layout) {
  const std::vector<Node> nodes = layout.nodes();
  const Node& manager = nodes.front();
  const std::string listen = "0.0.0.0:" + std::to_string(kClusterPort);
  SKEP_TRY_ASSIGN(const std::string state, local_state(manager));
  if (state != "active") {
    const json body = {
        {"ListenAddr", listen}, {"AdvertiseAddr", manager.address}, {"Spec", json::object()}};
    SKEP_TRY(ask(manager, Method::post, "/swarm/init", body, kJoinLimit));
    std::printf("%s: the cluster is formed\n", manager.name.c_str());
  }
  SKEP_TRY_ASSIGN(const json swarm, ask(manager, Method::get, "/swarm", json(), kJoinLimit));
  const std::string token = text_at(swarm, "/JoinTokens/Worker");
  for (size_t i = 1; i < nodes.size(); ++i) {
    SKEP_TRY_ASSIGN(const std::string other, local_state(nodes[i]));
    if (other == "active" || other == "pending") continue;
    const std::string remote = manager.address + ":" + std::to_string(kClusterPort);
    const json body = {{"ListenAddr", listen},
                       {"AdvertiseAddr", nodes[i].address},
                       {"RemoteAddrs", json::array({remote})},
                       {"JoinToken", token}};
    SKEP_TRY(ask(nodes[i], Method::post, "/swarm/join", body, kJoinLimit));
    std::printf("%s: has joined\n", nodes[i].name.c_str());
  }
  int ready = 0;
  const int wanted = static_cast<int>(nodes.size());
  const bool all = wait_until(kReadyLimit, [&] {
    const Result<json> listed = ask(manager, Method::get, "/nodes", json(), milliseconds(5'000));
    ready = listed ? count_ready(*listed) : 0;
    return ready >= wanted;
  });
  if (all) return {};
  show_log_tail(manager.log("skepd"));
  return fail(ErrorKind::deadline, fmt::format("only {} of {} nodes became ready", ready, wanted));
}

// "manager", "worker", "not joined", ..., or "no answer" when the node's daemon doesn't answer.
std::string cluster_state(const Node& node) {
  const Result<json> answer = ask(node, Method::get, "/info", json(), milliseconds(2'000));
  if (!answer) return "no answer";
  const std::string state = text_at(*answer, "/Swarm/LocalNodeState");
  if (state != "active") return state.empty() || state == "inactive" ? "not joined" : state;
  const bool manages = answer->contains("/Swarm/ControlAvailable"_json_pointer) &&
                       (*answer)["/Swarm/ControlAvailable"_json_pointer] == json(true);
  return manages ? "manager" : "worker";
}

// --- up and down

namespace fs = std::filesystem;

// How long to wait for the lock file. A killed command's children hold it until they exit or exec.
constexpr milliseconds kLockLimit{5'000};
constexpr const char* kLockFile = "/run/skep-playground.lock";

// Held while up or down runs; the kernel releases it however the process exits. The file is
// unlinked under the lock, so after acquiring it we check that the path still names the same file.
class Lock {
 public:
  ~Lock() {
    if (file_) unlink(kLockFile);
  }

  Status take() {
    while (true) {
      Descriptor file(open(kLockFile, O_RDWR | O_CREAT | O_CLOEXEC, 0600));
      if (!file)
        return fail(ErrorKind::denied,
                    "the playground needs root: it can't write /run; run the command with sudo");
      if (!wait_until(kLockLimit, [&] { return flock(file.get(), LOCK_EX | LOCK_NB) == 0; })) {
        return fail(ErrorKind::conflict,
                    "another playground command is running; try again when it has finished");
      }
      struct stat locked = {}, named = {};
      if (fstat(file.get(), &locked) == 0 && stat(kLockFile, &named) == 0 &&
          locked.st_ino == named.st_ino) {
        file_ = std::move(file);
        return {};
      }
    }
  }

 private:
  Descriptor file_;
};

void say(const std::string& line) {
  std::printf("%s\n", line.c_str());
  std::fflush(stdout);
}

std::string owner() {
  const os::Result<std::string> text = os::read_file(kOwnerFile);
  return text ? text->substr(0, text->find('\n')) : "";
}

// Copies a program, and makes root its owner. The copy appears by a rename, so a running program
// keeps the file it started with.
Status install(const fs::path& source, const fs::path& target) {
  std::error_code error;
  if (fs::exists(target, error) && fs::equivalent(source, target, error)) return {};
  const fs::path temporary = target.string() + ".new";
  fs::copy_file(source, temporary, fs::copy_options::overwrite_existing, error);
  if (!error && chown(temporary.c_str(), 0, 0) != 0) error = {errno, std::generic_category()};
  if (!error) fs::permissions(temporary, fs::perms(0755), error);
  if (!error) fs::rename(temporary, target, error);
  if (!error) return {};
  return fail(ErrorKind::internal,
              "installing " + source.string() + " as " + target.string() + ": " + error.message());
}

// Copies the libraries and the other programs that an archive brings in its folder `lib`.
Status install_bundled(const Layout& layout, const fs::path& lib) {
  const std::pair<fs::path, fs::path> folders[] = {
      {".", layout.library_dir()},
      {"sid", layout.library_dir() / "sid"},
      {"skep/bundled", layout.bundled_dir()},
      {"skep/bundled/cni", layout.bundled_dir() / "cni"},
      {"skep/playground", layout.tools_dir()}};
  for (const auto& [source, target] : folders) {
    std::error_code missing;  // the SDK's archive has only the first
    for (const fs::directory_entry& entry : fs::directory_iterator(lib / source, missing)) {
      if (!entry.is_regular_file(missing)) continue;
      SKEP_TRY(make_folders(target));
      SKEP_TRY(install(entry.path(), target / entry.path().filename()));
    }
  }
  return {};
}

// Fails if a program is neither on the machine nor in the archive that we belong to.
Status check_programs() {
  std::error_code error;
  const bool is_archive = fs::exists(
      fs::read_symlink("/proc/self/exe", error).parent_path() / "../lib/skep/playground", error);
  if (is_archive)
    return require_tools({.option = "the playground", .packages = "iproute2", .programs = {"ip"}});
  return require_tools(
      {.option = "the playground",
       .packages = "busybox-static, containerd, docker-registry, iproute2 and runc",
       .programs = {"busybox", "containerd", "docker-registry", "ip", "runc"}});
}

// Copies skep, skepd and the plugins (../lib/skep/plugins, or ../plugins in a build folder), all
// relative to the running program, into the playground's folder. A missing skepd is an error if
// `with_skepd` is set.
//
// Plugins run as root, so skepd requires them to be where only root can write. Also, rebuilding the
// tree must not affect a running cluster.
Status install_programs(const Layout& layout, bool with_skepd) {
  std::error_code error;
  const fs::path self = fs::read_symlink("/proc/self/exe", error);
  const fs::path beside = self.parent_path();
  SKEP_TRY(make_folders(layout.bin_dir()));
  SKEP_TRY(make_folders(layout.plugin_dir()));
  SKEP_TRY(install(self, layout.bin_dir() / "skep"));
  // Only an archive has this list.
  if (fs::exists(beside / "../versions.tsv", error))
    SKEP_TRY(install_bundled(layout, beside.parent_path() / "lib"));
  if (!with_skepd) return {};
  if (!fs::exists(beside / "skepd", error)) {
    return fail(ErrorKind::not_found, "there is no skepd beside " + self.string() +
                                          "; build it, or take skep from out/bin");
  }
  for (const char* program :
       {"skepd", "skep-dns", "skep-plugin-host", "skep-ports", "skep-socket"}) {
    SKEP_TRY(install(beside / program, layout.bin_dir() / program));
  }
  for (const fs::path& plugins : {beside / "../lib/skep/plugins", beside / "../plugins"}) {
    std::vector<fs::path> files;
    for (const fs::directory_entry& entry : fs::directory_iterator(plugins, error)) {
      if (entry.is_regular_file(error)) files.push_back(entry.path());
    }
    for (const fs::path& file : files)
      SKEP_TRY(install(file, layout.plugin_dir() / file.filename()));
    if (!files.empty()) return {};
  }
  return fail(
      ErrorKind::not_found,
      "there are no plugins in " + (beside / "../lib/skep/plugins").lexically_normal().string());
}

// Removes the temporary files of a command that was killed inside write_file(). Returns whether an
// unfinished playground.json was among them. Requires: the caller holds the playground's Lock.
bool remove_unfinished_files(const Layout& layout) {
  unlink(os::draft_of(kOwnerFile).c_str());
  return require_root_only(layout.settings.dir, IfMissing::refuse) &&
         unlink(os::draft_of(layout.state_file()).c_str()) == 0;
}

Status claim(const Layout& layout) {
  const std::string dir = layout.settings.dir.string();
  const std::string other = owner();
  std::error_code error;
  // Refuse to start if a playground in another folder is up, which its playground.json shows. If
  // that file can't be checked, assume that it exists.
  if (!other.empty() && other != dir &&
      (fs::exists(fs::path(other) / "playground.json", error) || error)) {
    return fail(ErrorKind::conflict,
                "a playground is already up in " + other +
                    ", and two can't run at once (their "
                    "namespaces have the same names); end it with `skep playground down --dir " +
                    other + "`");
  }
  SKEP_TRY(require_root_only(dir, IfMissing::create));
  remove_unfinished_files(layout);
  const Result<Layout> old = load_layout(layout.settings.dir);
  if (old) {
    const Settings& was = old->settings;
    if (was.net != layout.settings.net || was.hostname_prefix != layout.settings.hostname_prefix ||
        was.nodes > layout.settings.nodes) {
      return fail(ErrorKind::conflict,
                  fmt::format("the playground in {} was made with other settings (net {}, {} nodes "
                              "named {}...); take it down first",
                              dir, was.net, was.nodes, was.hostname_prefix));
    }
    for (const auto& [flag, member] : {std::pair("--shared-volumes", &Settings::shared_volumes),
                                       std::pair("--ceph", &Settings::ceph)}) {
      if (was.*member == layout.settings.*member) continue;
      return fail(ErrorKind::conflict, "the playground in " + dir + " was made " +
                                           (was.*member ? "with " : "without ") + flag +
                                           "; take it down first to change that");
    }
  } else if (fs::exists(dir, error) && !fs::is_empty(dir, error)) {
    return fail(ErrorKind::conflict,
                dir + " is not empty and not a playground; choose another folder with --dir");
  }
  SKEP_TRY(save_layout(layout));
  return write_file(kOwnerFile, dir + "\n");
}

void say_what_next(const Layout& layout, const UpOptions& options) {
  const char* variable = std::getenv("SKEP_PLAYGROUND_DIR");
  const fs::path usual_dir = variable && *variable ? fs::path(variable) : Settings().dir;
  const std::string dir =
      layout.settings.dir == usual_dir ? "" : " --dir " + layout.settings.dir.string();
  say("");
  if (!options.with_skepd)
    return say("The nodes run containerd only. End it: skep playground down" + dir);
  say("The playground is up. Next:");
  say("  eval \"$(skep playground env " + layout.node(1).name + dir +
      ")\"  # points skep and docker at that node");
  say(options.form_cluster ? "  skep node ls" : "  skep swarm init");
  say("When you have finished, remove it with `skep playground down" + dir + "`.");
}

Status remove_known_files(const Layout& layout) {
  std::error_code error;
  const std::string dir = fs::canonical(layout.settings.dir, error).string();
  if (error)
    return fail(ErrorKind::internal, layout.settings.dir.string() + ": " + error.message());
  // The nodes' mounts have ended with them, so any other holds files that aren't the playground's.
  SKEP_TRY_ASSIGN(const std::vector<std::string> mounts, conformance::mounts_below(dir));
  for (const std::string& mount : mounts) {
    if (mount == dir) continue;
    return fail(ErrorKind::busy,
                mount + " is a mount, whose files would be deleted; unmount it, and try again");
  }
  for (const Node& node : layout.nodes()) fs::remove_all(node.dir, error);
  fs::remove_all(layout.bin_dir(), error);
  fs::remove_all(layout.library_dir(), error);
  fs::remove_all(layout.bundled_dir(), error);
  fs::remove_all(layout.plugin_dir(), error);
  fs::remove_all(layout.registry_dir(), error);
  fs::remove_all(layout.store_dir(), error);
  fs::remove_all(layout.ceph_dir(), error);
  fs::remove(layout.forward_log(), error);
  // Remove the state file last: it marks the folder's content as ours to delete.
  fs::remove(layout.state_file(), error);
  fs::remove(layout.settings.dir, error);
  if (!error) return {};
  return fail(ErrorKind::internal,
              "can't remove " + layout.settings.dir.string() + ": " + error.message());
}

}  // namespace

Status start_node(const Layout& layout, const Node& node, const StartOptions& options) {
  SKEP_TRY(boot_node(layout, node));
  SKEP_TRY(start_containerd(node));
  say(node.name + ": containerd is up at " + node.containerd_socket().string());
  if (layout.settings.shared_volumes) {
    SKEP_TRY(start_rclone(layout, node));
    say(node.name + ": rclone is up as the volume driver \"rexray\", over " +
        layout.store_dir().string());
  }
  if (!options.with_skepd) return {};
  SKEP_TRY(start_skepd(node));
  say(node.name + ": skepd is up at " + node.api_socket().string());
  return {};
}

Status up(const Settings& settings, const UpOptions& options) {
  SKEP_TRY(check(settings));
  if (geteuid() != 0)
    return fail(ErrorKind::denied,
                "the playground needs root: it makes namespaces; run the command with sudo");
  Lock lock;
  SKEP_TRY(lock.take());
  const Layout layout{settings};
  SKEP_TRY(check_programs());
  if (settings.shared_volumes) SKEP_TRY(check_shared_volumes());
  if (settings.ceph) SKEP_TRY(check_ceph());
  umask(umask(0) | S_IWGRP | S_IWOTH);  // the content must not be writable by others either
  SKEP_TRY(claim(layout));
  SKEP_TRY(install_programs(layout, options.with_skepd));
  SKEP_TRY(ensure_bridge(layout));
  SKEP_TRY_ASSIGN(const std::string images, fill_registry(layout));
  say("registry: " + layout.registry_address() + " serves " + images);
  const std::vector<Node> nodes = layout.nodes();
  // Start all nodes' containerds in parallel, then wait for each.
  for (const Node& node : nodes) {
    SKEP_TRY(boot_node(layout, node));
    SKEP_TRY(ask_node_init(node, "start containerd"));
  }
  if (settings.ceph) {
    SKEP_TRY(start_ceph(layout));
    say("ceph: " + layout.gateway() + " serves the volume driver \"rbd\"");
  }
  for (const Node& node : nodes) {
    SKEP_TRY(start_node(layout, node, {.with_skepd = options.with_skepd}));
  }
  if (options.with_skepd && options.form_cluster) {
    SKEP_TRY(form_cluster(layout));
    say(fmt::format("cluster: all {} nodes are ready", nodes.size()));
  }
  say_what_next(layout, options);
  return {};
}

Status down(const Settings& settings) {
  SKEP_TRY(check(settings));
  if (geteuid() != 0)
    return fail(ErrorKind::denied,
                "the playground needs root: it made namespaces; run the command with sudo");
  Lock lock;
  SKEP_TRY(lock.take());
  const std::string dir = settings.dir.string();
  const bool was_begun = remove_unfinished_files(Layout{settings});
  const Result<Layout> found = load_layout(settings.dir);
  if (!found && found.error().kind != ErrorKind::not_found) return fail(found.error());
  if (!found) {
    // `up` writes playground.json first, so without that file there is at most an empty folder.
    if (was_begun) rmdir(dir.c_str());
    if (owner() == dir) unlink(kOwnerFile);
    say("no playground in " + dir);
    return {};
  }
  const Layout& layout = *found;
  // Try every step and report the first failure at the end, to clean up as much as possible.
  Status outcome;
  const auto attempt = [&](const Status& step) {
    if (!step && outcome) outcome = step;
  };
  const bool owns_network = owner() == dir;
  for (const Node& node : layout.nodes()) {
    attempt(kill_node(layout, node));
    if (!owns_network) continue;
    attempt(remove_node_cgroups(node.name));
    attempt(remove_node_network(node));
  }
  attempt(stop_forwards(layout));
  attempt(stop_ceph(layout));
  attempt(stop_registry(layout));
  if (owns_network) attempt(remove_bridge());
  if (outcome) outcome = remove_known_files(layout);
  if (outcome && owns_network) unlink(kOwnerFile);
  if (outcome) say("the playground in " + dir + " is gone");
  return outcome;
}

Status show_status(const Layout& layout) {
  std::printf("%-16s%-16s%-9s%-12s%-9s%s\n", "NODE", "ADDRESS", "LINK", "CONTAINERD", "SKEPD",
              "CLUSTER");
  for (const Node& node : layout.nodes()) {
    const Link link = link_state(node);
    std::string containerd = "off";
    std::string skepd = "off";
    bool paused = false;
    for (const LabelledProcess& one : node_processes(layout, node)) {
      if (one.label == "init") paused = one.process.state == 'T';
      if (one.label == "containerd") containerd = std::to_string(one.process.pid);
      if (one.label == "skepd") skepd = std::to_string(one.process.pid);
    }
    const std::string cluster = paused ? "paused" : skepd == "off" ? "off" : cluster_state(node);
    std::printf("%-16s%-16s%-9s%-12s%-9s%s\n", node.name.c_str(), node.address.c_str(),
                link == Link::up     ? "up"
                : link == Link::down ? "down"
                                     : "off",
                containerd.c_str(), skepd.c_str(), cluster.c_str());
  }
  return {};
}

}  // namespace skep::cli::playground
