// Parses and prints the JSON of /swarm: the cluster's spec, its join tokens, and init and join.
//
// A 0 in a request means "the default", because the clients' structs can't express "absent". Raft's
// ElectionTick and HeartbeatTick are fixed in skep, and printed only because clients expect them.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

#include "sdk/os/json.hpp"

namespace skep::docker_json {
namespace {

using Spec = model::ClusterSpec;

const Rows<Spec> kOrchestrationRows = {
    {"TaskHistoryRetentionLimit", SKEP_AT(task_history_limit)},
    {"HoldFeatureLevel", SKEP_AT(hold_feature_level), Show::if_not_empty},
    {"ImageCheck", SKEP_AT(checks_images), Show::if_not_null},
};

// Defines the JSON field for the raft setting ElectionTick or HeartbeatTick, which can't be changed
// in skep. Parsing accepts both skep's value (`Own`) and Docker's (`Dockers`), because a client may
// send a spec that it has read from either.
template <int64_t Own, int64_t Dockers>
constexpr Field<Spec> fixed_ticks(std::string_view key) {
  return {key,
          [](const Json& json, Spec&, const Path& path) -> Status {
            int64_t ticks = 0;
            SKEP_TRY(Codec<int64_t>::parse(json, ticks, path));
            if (ticks == 0 || ticks == Own || ticks == Dockers) return {};
            return fail(ErrorKind::invalid,
                        "ElectionTick and HeartbeatTick can't be changed; leave them out");
          },
          [](const Spec&, Writer& out) { out.print(Own); }};
}

const Rows<Spec> kRaftRows = {
    {"SnapshotInterval", SKEP_AS(DefaultIfZero, snapshot_interval)},
    {"KeepOldSnapshots", [](const Spec&, Writer& out) { out.print(0); }},
    {"LogEntriesForSlowFollowers", SKEP_AS(DefaultIfZero, log_entries_for_slow_followers)},
    fixed_ticks<10, 10>("ElectionTick"),
    fixed_ticks<2, 1>("HeartbeatTick"),
};

const Rows<Spec> kDispatcherRows = {
    {"HeartbeatPeriod", SKEP_AS(DefaultIfZero, heartbeat_period)},
};

const Rows<Spec> kCaRows = {
    {"NodeCertExpiry", SKEP_AS(DefaultIfZero, node_cert_expiry)},
    {"ForceRotate", SKEP_AT(force_rotate), Show::if_not_empty},
};

const Rows<Spec> kLogDriverRows = {
    {"Name", SKEP_AT(default_log_driver), Show::if_not_empty},
    {"Options", SKEP_AT(default_log_options), Show::if_not_empty},
};

const Rows<Spec> kTaskDefaultRows = {
    {"LogDriver", &kLogDriverRows, Show::if_not_empty},
};

const Rows<Spec> kEncryptionRows = {
    {"AutoLockManagers", SKEP_AT(auto_lock_managers)},
    {"EncryptNetworks", SKEP_AT(encrypt_networks), Show::if_not_empty},
    {"NetworkKeyGeneration", SKEP_AT(network_key_generation), Show::if_not_empty},
};

const Rows<SwarmView> kTokenRows = {
    {"Worker", SKEP_AT(cluster.worker_token)},
    {"Manager", SKEP_AT(cluster.manager_token)},
};

}  // namespace

SKEP_TABLE(Spec) = {
    {"Name", SKEP_AS(DefaultIfZero, name)},
    {"Labels", SKEP_AT(labels)},
    {"Orchestration", &kOrchestrationRows},
    {"Raft", &kRaftRows},
    {"Dispatcher", &kDispatcherRows},
    {"CAConfig", &kCaRows},
    {"TaskDefaults", &kTaskDefaultRows},
    {"EncryptionConfig", &kEncryptionRows},
    {"MetricsPort", SKEP_AT(metrics_port), Show::if_not_empty},
};

SKEP_TABLE(SwarmView) = {
    {"ID", SKEP_AT(cluster.id)},
    SKEP_META_ROWS(cluster.meta),
    {"Spec", SKEP_AT(cluster.spec)},
    {"TLSInfo", SKEP_AT(trust)},
    {"RootRotationInProgress",
     [](const auto& s, Writer& out) { out.print(s.cluster.root_rotation.has_value()); }},
    {"DefaultAddrPool", SKEP_AT(cluster.address_pools)},
    {"SubnetSize", SKEP_AT(cluster.subnet_size)},
    {"DataPathPort", SKEP_AT(cluster.data_path_port)},
    {"FeatureLevel",
     [](const auto& s, Writer& out) { out.print(static_cast<int64_t>(s.cluster.feature_level)); }},
    {"JoinTokens", &kTokenRows},
};

SKEP_TABLE(SwarmInit) = {
    {"ListenAddr", SKEP_AT(listen_address)},
    {"AdvertiseAddr", SKEP_AT(advertise_address)},
    {"DataPathAddr", SKEP_AT(data_path_address)},
    {"DataPathPort", SKEP_AT(data_path_port)},
    {"DefaultAddrPool", SKEP_AT(address_pools)},
    {"ForceNewCluster", SKEP_AT(force_new_cluster)},
    {"AutoLockManagers", SKEP_AT(auto_lock_managers)},
    {"Spec", SKEP_AT(spec)},
    {"Availability", SKEP_AT(availability)},
    {"SubnetSize", SKEP_AT(subnet_size)},
};

SKEP_TABLE(SwarmJoin) = {
    {"ListenAddr", SKEP_AT(listen_address)},
    {"AdvertiseAddr", SKEP_AT(advertise_address)},
    {"DataPathAddr", SKEP_AT(data_path_address)},
    {"RemoteAddrs", SKEP_AT(remote_addresses)},
    {"JoinToken", SKEP_AT(token)},
    {"Availability", SKEP_AT(availability)},
};

std::string swarm_to_json(const SwarmView& swarm) {
  return value_text(swarm);
}

std::string cluster_info_to_json(const SwarmView& swarm) {
  Json json = parse_json<Json>(value_text(swarm));
  json.erase("JoinTokens");
  return document_text(json);
}

Result<model::ClusterSpec> parse_cluster_spec(std::string_view text) {
  return parse_supported<model::ClusterSpec>("SwarmSpec", text);
}

Result<std::string> parse_unlock_key(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  std::string key;
  SKEP_TRY(parse_field(json, "UnlockKey", key));
  return key;
}

std::string unlock_key_to_json(const std::string& key) {
  return document_text(Json{{"UnlockKey", key}});
}

Result<SigningRoot> parse_signing_root(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SigningRoot root;
  const Path config{nullptr, "CAConfig"};
  const Json* from = find_field(json, "CAConfig");
  if (!from) return root;
  SKEP_TRY(parse_field(*from, "SigningCACert", root.certificate_pem, config));
  SKEP_TRY(parse_field(*from, "SigningCAKey", root.key_pem, config));
  return root;
}

Result<SwarmInit> parse_swarm_init(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("SwarmInit", json));
  const Json* spec = find_field(json, "Spec");
  if (spec) SKEP_TRY(refuse_unsupported("SwarmSpec", *spec));
  return parse_body<SwarmInit>(json);
}

Result<SwarmJoin> parse_swarm_join(std::string_view text) {
  return parse_supported<SwarmJoin>("SwarmJoin", text);
}

}  // namespace skep::docker_json
