// The cluster: its spec, its tokens, and the bodies of init and join.
//
// A 0 in a request means "the default", because the clients' structs can't express "absent". The
// raft ticks are skep constants, printed because clients expect the fields.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

#include "sdk/os/json.hpp"

namespace skep::docker_json {
namespace {

// A row for which 0 keeps the member's default.
template <class T, auto Get>
Field<T> default_if_zero(std::string_view key) {
  using V = std::remove_cvref_t<std::invoke_result_t<decltype(Get), T&>>;
  return {key, Show::always,
          [](const Json& json, T& object, const Path& path) -> Status {
            V value{};
            SKEP_TRY(Codec<V>::parse(json, value, path));
            if (value != V{}) std::invoke(Get, object) = value;
            return {};
          },
          [](const T& object, Writer& out) { out.print(std::invoke(Get, object)); }};
}

using Spec = model::ClusterSpec;

std::span<const Field<Spec>> orchestration_rows() {
  static const Field<Spec> rows[] = {
      field<Spec, &Spec::task_history_limit>("TaskHistoryRetentionLimit"),
  };
  return rows;
}

// Clients send back what they have read, here or from Docker.
template <int64_t Own, int64_t Dockers>
Field<Spec> fixed_ticks(std::string_view key) {
  return {key, Show::always,
          [](const Json& json, Spec&, const Path& path) -> Status {
            int64_t ticks = 0;
            SKEP_TRY(Codec<int64_t>::parse(json, ticks, path));
            if (ticks == 0 || ticks == Own || ticks == Dockers) return {};
            return fail(ErrorKind::invalid,
                        "ElectionTick and HeartbeatTick can't be changed; leave them out");
          },
          [](const Spec&, Writer& out) { out.print(Own); }};
}

std::span<const Field<Spec>> raft_rows() {
  static const Field<Spec> rows[] = {
      default_if_zero<Spec, &Spec::snapshot_interval>("SnapshotInterval"),
      shown<Spec>("KeepOldSnapshots", [](const Spec&, Writer& out) { out.print(0); }),
      default_if_zero<Spec, &Spec::log_entries_for_slow_followers>("LogEntriesForSlowFollowers"),
      fixed_ticks<10, 10>("ElectionTick"),
      fixed_ticks<2, 1>("HeartbeatTick"),
  };
  return rows;
}

std::span<const Field<Spec>> dispatcher_rows() {
  static const Field<Spec> rows[] = {
      default_if_zero<Spec, &Spec::heartbeat_period>("HeartbeatPeriod"),
  };
  return rows;
}

std::span<const Field<Spec>> ca_rows() {
  static const Field<Spec> rows[] = {
      default_if_zero<Spec, &Spec::node_cert_expiry>("NodeCertExpiry"),
      field<Spec, &Spec::force_rotate>("ForceRotate", Show::if_not_empty),
  };
  return rows;
}

std::span<const Field<Spec>> log_driver_rows() {
  static const Field<Spec> rows[] = {
      field<Spec, &Spec::default_log_driver>("Name", Show::if_not_empty),
      field<Spec, &Spec::default_log_options>("Options", Show::if_not_empty),
  };
  return rows;
}

std::span<const Field<Spec>> task_default_rows() {
  static const Field<Spec> rows[] = {
      group<Spec, &log_driver_rows>("LogDriver", Show::if_not_empty),
  };
  return rows;
}

std::span<const Field<Spec>> encryption_rows() {
  static const Field<Spec> rows[] = {
      field<Spec, &Spec::auto_lock_managers>("AutoLockManagers"),
      field<Spec, &Spec::encrypt_networks>("EncryptNetworks", Show::if_not_empty),
      field<Spec, &Spec::network_key_generation>("NetworkKeyGeneration", Show::if_not_empty),
  };
  return rows;
}

std::span<const Field<SwarmView>> token_rows() {
  using T = SwarmView;
  // clang-format off
  static const Field<T> rows[] = {
      field<T, [](auto& s) -> auto& { return s.cluster.worker_token; }>("Worker"),
      field<T, [](auto& s) -> auto& { return s.cluster.manager_token; }>("Manager"),
  };
  return rows;
}
// clang-format on

}  // namespace

std::span<const Field<Spec>> Table<Spec>::fields() {
  static const Field<Spec> rows[] = {
      default_if_zero<Spec, &Spec::name>("Name"),
      field<Spec, &Spec::labels>("Labels"),
      group<Spec, &orchestration_rows>("Orchestration"),
      group<Spec, &raft_rows>("Raft"),
      group<Spec, &dispatcher_rows>("Dispatcher"),
      group<Spec, &ca_rows>("CAConfig"),
      group<Spec, &task_default_rows>("TaskDefaults"),
      group<Spec, &encryption_rows>("EncryptionConfig"),
  };
  return rows;
}

std::span<const Field<SwarmView>> Table<SwarmView>::fields() {
  using T = SwarmView;
  constexpr auto kMeta = [](auto& s) -> auto& {
    return s.cluster.meta;
  };
  // clang-format off
  static const Field<T> rows[] = {
      field<T, [](auto& s) -> auto& { return s.cluster.id; }>("ID"),
      version_row<T, kMeta>(),
      created_row<T, kMeta>(),
      updated_row<T, kMeta>(),
      field<T, [](auto& s) -> auto& { return s.cluster.spec; }>("Spec"),
      field<T, &T::trust>("TLSInfo"),
      shown<T>("RootRotationInProgress",
               [](const T& s, Writer& out) { out.print(s.cluster.root_rotation.has_value()); }),
      field<T, [](auto& s) -> auto& { return s.cluster.address_pools; }>("DefaultAddrPool"),
      field<T, [](auto& s) -> auto& { return s.cluster.subnet_size; }>("SubnetSize"),
      field<T, [](auto& s) -> auto& { return s.cluster.data_path_port; }>("DataPathPort"),
      group<T, &token_rows>("JoinTokens"),
  };
  return rows;
}
// clang-format on

std::span<const Field<SwarmInit>> Table<SwarmInit>::fields() {
  using T = SwarmInit;
  static const Field<T> rows[] = {
      field<T, &T::listen_address>("ListenAddr"),
      field<T, &T::advertise_address>("AdvertiseAddr"),
      field<T, &T::data_path_address>("DataPathAddr"),
      field<T, &T::data_path_port>("DataPathPort"),
      field<T, &T::address_pools>("DefaultAddrPool"),
      field<T, &T::force_new_cluster>("ForceNewCluster"),
      field<T, &T::auto_lock_managers>("AutoLockManagers"),
      field<T, &T::spec>("Spec"),
      field<T, &T::availability>("Availability"),
      field<T, &T::subnet_size>("SubnetSize"),
  };
  return rows;
}

std::span<const Field<SwarmJoin>> Table<SwarmJoin>::fields() {
  using T = SwarmJoin;
  static const Field<T> rows[] = {
      field<T, &T::listen_address>("ListenAddr"),
      field<T, &T::advertise_address>("AdvertiseAddr"),
      field<T, &T::data_path_address>("DataPathAddr"),
      field<T, &T::remote_addresses>("RemoteAddrs"),
      field<T, &T::token>("JoinToken"),
      field<T, &T::availability>("Availability"),
  };
  return rows;
}

std::string swarm_to_json(const SwarmView& swarm) {
  return value_text(swarm);
}

std::string cluster_info_to_json(const SwarmView& swarm) {
  Json json = parse_json<Json>(value_text(swarm));
  json.erase("JoinTokens");
  return document_text(json);
}

Result<model::ClusterSpec> parse_cluster_spec(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("SwarmSpec", json));
  model::ClusterSpec spec;
  SKEP_TRY(Codec<model::ClusterSpec>::parse(json, spec, Path{}));
  return spec;
}

Result<std::string> parse_unlock_key(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  std::string key;
  const Path top{};
  const Path path{&top, "UnlockKey"};
  const Json* given = find_member(json, "UnlockKey");
  if (given) SKEP_TRY(Codec<std::string>::parse(*given, key, path));
  return key;
}

std::string unlock_key_to_json(const std::string& key) {
  return document_text(Json{{"UnlockKey", key}});
}

Result<SigningRoot> parse_signing_root(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SigningRoot root;
  const Path top{};
  const Path config{&top, "CAConfig"};
  const Json* from = find_member(json, "CAConfig");
  if (!from) return root;
  for (const auto& [key, into] : {std::pair{"SigningCACert", &root.certificate_pem},
                                  std::pair{"SigningCAKey", &root.key_pem}}) {
    const Json* text_of_key = find_member(*from, key);
    if (!text_of_key) continue;
    const Path path{&config, key};
    SKEP_TRY(Codec<std::string>::parse(*text_of_key, *into, path));
  }
  return root;
}

Result<SwarmInit> parse_swarm_init(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("SwarmInit", json));
  const Json* spec = find_member(json, "Spec");
  if (spec) SKEP_TRY(refuse_unsupported("SwarmSpec", *spec));
  SwarmInit request;
  SKEP_TRY(Codec<SwarmInit>::parse(json, request, Path{}));
  return request;
}

Result<SwarmJoin> parse_swarm_join(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  SKEP_TRY(refuse_unsupported("SwarmJoin", json));
  SwarmJoin request;
  SKEP_TRY(Codec<SwarmJoin>::parse(json, request, Path{}));
  return request;
}

}  // namespace skep::docker_json
