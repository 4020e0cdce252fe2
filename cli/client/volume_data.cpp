// Searches the nodes for a volume, renews volume leases, and downloads a volume as an archive.
//
// Workers aren't trusted, so their responses are limited in size and sanitised before printing.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/volume_data.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <climits>
#include <condition_variable>
#include <cstdio>
#include <future>
#include <map>
#include <mutex>
#include <nlohmann/json.hpp>
#include <thread>

#include <utility>
#include "cli/client/framed_stream.hpp"
#include "cli/clock.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/model/limits.hpp"
#include "core/rules/local_volumes.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr size_t kArchiveTailBytes = 32;  // more than the digest that follows the last block
constexpr size_t kNoteBytesMax = 1 << 20;
constexpr char kLeasesPath[] = "/skep/v1/volume-leases";
constexpr std::chrono::milliseconds kLeasePoll{50};
constexpr std::chrono::minutes kLeaseWaitMax{15};  // allows for a slow shutdown
// How often to renew a volume lease, which reserves volumes while they are copied. This is 1/6 of
// the lease's duration, so the lease survives if a few renewals fail during a leader election.
constexpr std::chrono::seconds kLeaseRenewal{5};

// Renews the lease that reserves volumes for a backup or restore, until `stop` is requested.
// If a renewal fails or `renewals_left` runs out, the lease expires, and VolumeLease::end() reports
// the expiry.
void renew_lease(std::stop_token stop, Connection keeper, std::atomic<int>* renewals_left) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any timer;
  while (!timer.wait_for(lock, stop, kLeaseRenewal, [&] { return stop.stop_requested(); })) {
    if (--*renewals_left < 0 || !keeper.send("\n")) return;
  }
}

void warn_of(const std::string& text) {
  std::fprintf(stderr, "WARNING: %s\n", model::printable(text).c_str());
}

// Looks up the volume `site.name` through `site.daemon`, and returns `site` with the volume's kind
// and settings filled in. Returns it unchanged if there is no such volume. Any thread.
Result<VolumeSite> examined(VolumeSite site) {
  using enum VolumeSite::Kind;
  if (model::names_a_bind(site.name)) return site;
  const Result<Json> volume = site.daemon.get("/volumes/" + url_escape(site.name));
  if (!volume && volume.error().kind == ErrorKind::not_found) return site;
  if (!volume) return fail(volume.error().kind, model::printable(volume.error().message));
  const Json& options = value_at(*volume, "/Options");
  const Json& labels = value_at(*volume, "/Labels");
  const std::string driver = text_at(*volume, "/Driver");
  site.kind = volume_kind(*volume);
  site.on_many_nodes = (site.kind == shared && !site.node.empty()) ||
                       text_at(*volume, "/ClusterVolume/Spec/AccessMode/Scope") == "multi";
  site.settings = compact({{"Driver", driver}, {"DriverOpts", options}, {"Labels", labels}});
  return site;
}

VolumeSite site_of(const Daemon& manager, const Json& node, const std::string& name) {
  const std::string id = text_at(node, "/ID");
  return {manager.on_node(id), id, text_at(node, "/Description/Hostname"), name};
}

Result<VolumeSite> search_nodes(const VolumeSite& own, const Json& nodes,
                                const std::string& advice) {
  std::vector<VolumeSite> found;
  std::string hostnames;
  std::string doubt;  // why the volume may exist although it wasn't found
  for (auto next = nodes.begin(); next != nodes.end();) {
    std::vector<std::future<Result<VolumeSite>>> batch;
    for (; next != nodes.end() && batch.size() < own.daemon.requests_at_once(); ++next) {
      if (flag_at(*next, "/Status/Left")) continue;
      batch.push_back(
          std::async(std::launch::async, &examined, site_of(own.daemon, *next, own.name)));
    }
    for (auto& answer : batch) {
      const Result<VolumeSite> site = answer.get();
      if (!site) {
        warn_of(site.error().message);
        doubt = "may be on a node that doesn't answer";
      } else if (site->kind == VolumeSite::Kind::spare) {
        doubt = "has only a spare copy from a move, on " + site->hostname;
      } else if (site->exists()) {
        hostnames += (found.empty() ? "" : ", ") + site->hostname;
        found.push_back(*site);
      }
    }
  }
  if (found.size() == 1) return found[0].node == own.node ? own : found[0];
  if (found.empty() && doubt.empty()) return own;
  return fail(
      ErrorKind::conflict,
      "volume " + own.name + " " + (found.empty() ? doubt : "is on " + hostnames) + ": " + advice);
}

// Searches for the volume only on `volume_nodes` (id -> host name), the nodes where the managers
// have recorded it. Other nodes may have older data under the same name, so such a node is used
// only if the user names it.
Result<VolumeSite> search_volume_nodes(const VolumeSite& own,
                                       const std::map<std::string, std::string>& volume_nodes,
                                       const std::string& advice) {
  std::string where;
  for (const auto& [node, hostname] : volume_nodes) model::append_item(where, ", ", hostname);
  if (volume_nodes.size() == 1) {
    Result<VolumeSite> site = volume_nodes.contains(own.node)
                                  ? own
                                  : volume_on(own.daemon, volume_nodes.begin()->first, own.name);
    // The label "spare" normally marks a leftover copy from `volume move`, but an interrupted move
    // can leave it on the live copy. The managers say that the volume is on this node, so ignore
    // the label.
    if (site && site->kind == VolumeSite::Kind::spare) site->kind = VolumeSite::Kind::local;
    if (site) return site;
    warn_of(site.error().message);
    where += ", which doesn't answer";
  }
  return fail(ErrorKind::conflict, "volume " + own.name + " is on " + where + ": " + advice);
}

}  // namespace

VolumeSite::Kind volume_kind(const Json& volume) {
  using enum VolumeSite::Kind;
  if (value_at(volume, "/ClusterVolume").is_object()) return cluster;
  const auto texts = [&](const char* path) {
    model::Labels all;
    for (const auto& one : value_at(volume, path).items())
      all[one.key()] = text_at(one.value(), "");
    return all;
  };
  const bool is_global = text_at(volume, "/Scope") == "global";
  if (model::storage_of({text_at(volume, "/Driver"), texts("/Options")}, texts("/Labels"),
                        is_global ? model::Storage::shared : model::Storage::local) !=
      model::Storage::local)
    return shared;
  const Json& labels = value_at(volume, "/Labels");
  return labels.contains("skep.spare-copy") || labels.contains("skep.standby-copy") ? spare : local;
}

std::string VolumeSite::path(const std::string& action) const {
  return "/skep/v1/volumes/" + url_escape(name) + "/" + action;
}

Status VolumeSite::exists() const {
  return kind == Kind::missing
             ? fail(ErrorKind::not_found,
                    "no such volume: " + name + "; see `skep volume ls --all-nodes`")
             : Status();
}

Result<VolumeSite> volume_on(const Daemon& manager, const std::string& node,
                             const std::string& name) {
  SKEP_TRY_ASSIGN(const Json row, manager.get("/nodes/" + url_escape(node)));
  return examined(site_of(manager, row, name));
}

Result<VolumeSite> find_volume(const Daemon& daemon, const std::optional<std::string>& node,
                               const std::string& name, VolumeAccess access,
                               const std::string& advice) {
  SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
  SKEP_TRY(daemon.stay_on_machine());
  const bool is_manager = flag_at(info, "/Swarm/ControlAvailable");
  const VolumeSite here{daemon, is_manager ? text_at(info, "/Swarm/NodeID") : "",
                        text_at(info, "/Name"), name};
  SKEP_TRY_ASSIGN(const VolumeSite own, examined(here));
  if (own.kind == VolumeSite::Kind::cluster) {
    if (!node) return own;
    SKEP_TRY_ASSIGN(const VolumeSite same_name, volume_on(daemon, *node, name));
    if (same_name.kind == VolumeSite::Kind::local) return same_name;
    return fail(ErrorKind::invalid, name + " is a cluster volume: leave out --node");
  }
  if (node == own.hostname) return own;  // this works even if the cluster has no leader
  if (node) return volume_on(daemon, *node, name);
  if (!is_manager) return own;
  SKEP_TRY_ASSIGN(const Json volume_nodes,
                  daemon.get("/skep/v1/volume-nodes?volume=" + url_escape(name)));
  std::map<std::string, std::string> used, former;  // host names by node
  for (const Json& record : volume_nodes)
    (text_at(record, "/User").empty() ? former : used)[text_at(record, "/Node")] =
        text_at(record, "/Hostname");
  if (!used.empty()) return search_volume_nodes(own, used, advice);
  if (std::cmp_greater(integer_at(info, "/Swarm/Nodes"), model::kNodesAskedMax))
    return fail(ErrorKind::too_large,
                fmt::format("volume {} isn't searched for among more than {} nodes: {}", name,
                            model::kNodesAskedMax, advice));
  SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes"));
  SKEP_TRY_ASSIGN(const VolumeSite found, search_nodes(own, nodes, advice));
  // The volume was found by asking the nodes, but a hostile worker could falsely report that it has
  // the volume. So distrust another node on which the managers never recorded the volume: never
  // write there, and read from there only if the managers have no record of the volume anywhere.
  bool only_claimed = found.node != own.node && !former.contains(found.node);
  if (only_claimed && former.empty()) {  // an administrator may have created it there
    SKEP_TRY_ASSIGN(const Json records, daemon.get("/skep/v1/volume-records?node=" + found.node +
                                                   "&name=" + url_escape(name)));
    only_claimed = records.empty() || text_at(records.front(), "/State") != "confirmed";
  }
  if (only_claimed && (access == VolumeAccess::write || !former.empty()))
    return fail(ErrorKind::conflict,
                found.hostname + " reports a volume " + name +
                    ", but the managers have no record of it there: " + advice);
  return found.exists() || former.empty() ? found : search_volume_nodes(own, former, advice);
}

Result<VolumeLease> VolumeLease::take(const Daemon& manager, const Wish& wish) {
  std::string query = "?node=" + wish.node + "&purpose=" + url_escape(wish.purpose);
  for (const std::string& name : wish.volumes) query += "&volume=" + url_escape(name);
  if (wish.stops_users) query += "&stop=1";
  if (wish.writes) query += "&write=1";
  SKEP_TRY_ASSIGN(const Json made, manager.post(kLeasesPath + query));
  const std::string id = text_at(made, "/ID");
  SKEP_TRY_ASSIGN(Connection keeper, hijack(manager, kLeasesPath + ("/" + id) + "/keep", ""));
  return VolumeLease(manager, id, std::move(keeper));
}

VolumeLease::VolumeLease(Daemon manager, std::string id, Connection keeper)
    : manager_(std::move(manager)),
      id_(std::move(id)),
      renewals_left_(std::make_unique<std::atomic<int>>(INT_MAX)),
      renewer_(&renew_lease, std::move(keeper), renewals_left_.get()) {}

Status VolumeLease::during(const std::function<Status()>& write, std::chrono::minutes stall) const {
  *renewals_left_ = static_cast<int>(stall / kLeaseRenewal);
  Status written = write();
  *renewals_left_ = INT_MAX;
  return written;
}

Result<std::string> VolumeLease::wait() const {
  std::string shown;
  for (const model::WallTime since = now(); now() - since < kLeaseWaitMax;
       std::this_thread::sleep_for(kLeasePoll)) {
    SKEP_TRY_ASSIGN(const Json lease, manager_.get(kLeasesPath + ("/" + id_)));
    const std::string reason = model::printable(text_at(lease, "/WaitsFor"));
    if (reason.empty()) return text_at(lease, "/Node");
    if (std::exchange(shown, reason) != reason) std::fprintf(stderr, "%s\n", shown.c_str());
  }
  return fail(ErrorKind::deadline, "gave up after 15 minutes: " + shown);
}

Status VolumeLease::end() const {
  SKEP_TRY(manager_.del(kLeasesPath + ("/" + id_)));
  return {};
}

Result<std::optional<VolumeLease>> lease_for_copy(const Daemon& daemon, VolumeLease::Wish wish,
                                                  VolumeSite& site, std::string& query) {
  const bool of_cluster = site.kind == VolumeSite::Kind::cluster;
  // Only the managers know whether the volume is live elsewhere.
  const bool fills_copy = wish.writes && site.kind == VolumeSite::Kind::spare;
  if (fills_copy && site.node.empty())
    return fail(ErrorKind::conflict, site.hostname + " has only a copy of volume " + site.name +
                                         "; run this on a manager, or remove that copy first");
  if (!of_cluster && !fills_copy && (!wish.stops_users || site.node.empty())) return std::nullopt;
  wish.volumes = {site.name};
  if (!of_cluster) wish.node = site.node;
  SKEP_TRY_ASSIGN(VolumeLease lease, VolumeLease::take(daemon, wish));
  SKEP_TRY_ASSIGN(const std::string node, lease.wait());
  if (of_cluster) {
    SKEP_TRY_ASSIGN(site, volume_on(daemon, node, site.name));
    query += "&lease=" + lease.id();
  }
  return std::optional(std::move(lease));
}

Status check_restore(const Daemon& daemon, VolumeSite site, std::string query) {
  SKEP_TRY_ASSIGN(const std::optional<VolumeLease> lease,
                  lease_for_copy(daemon, {.purpose = "a restore"}, site, query));
  const Result<Json> checked = site.daemon.post(site.path("check?" + query));
  if (!checked && !lease && !site.node.empty()) {
    // A node knows only that a volume is held. The managers know for what, and say so to a second taker.
    const Result<VolumeLease> second = VolumeLease::take(
        daemon, {.volumes = {site.name}, .node = site.node, .purpose = "a restore"});
    if (second) SKEP_TRY(second->end());
    if (!second && second.error().kind == ErrorKind::conflict) return fail(second.error());
  }
  SKEP_TRY(checked);
  return lease ? lease->end() : Status();
}

Result<VolumeRead> read_volume(const VolumeSite& site, const std::string& action,
                               const std::function<Status(std::string_view)>& write,
                               const std::function<void(uint64_t)>& progress,
                               std::chrono::milliseconds timeout) {
  VolumeRead read;
  std::string line;
  const FramedStream::Sink take = [&](OutputStream stream, std::string_view bytes) {
    (stream == OutputStream::standard_output ? read.tail : line) += bytes;
    if (!line.ends_with('\n') && line.size() < kNoteBytesMax) return;
    const Json note = parse_json<Json>(std::exchange(line, ""));
    if (note.contains("Warning")) return warn_of(text_at(note, "/Warning"));
    read.bytes = static_cast<uint64_t>(integer_at(note, "/Bytes"));
    read.files = static_cast<uint64_t>(integer_at(note, "/Files"));
    progress(read.bytes);
  };
  FramedStream frames;
  Status taken;
  const Status received = site.daemon.download(
      site.path(action), Json::object(),
      [&](std::string_view chunk) {
        taken = frames.feed(chunk, take);
        const size_t ready = read.tail.size() - std::min(read.tail.size(), kArchiveTailBytes);
        if (taken) taken = write(std::string_view(read.tail).substr(0, ready));
        read.tail.erase(0, ready);
        return taken.has_value();
      },
      timeout);
  if (received && taken) return read;
  const Error error =
      taken ? received.error().within("reading from " + site.hostname) : taken.error();
  return fail(error.kind, model::printable(error.message));
}

}  // namespace skep::cli
