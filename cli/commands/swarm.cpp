// `skep swarm`: create, join and leave a cluster, and print join tokens.
//
// The printed join command is ready to paste. Token and address come from the daemon; the address
// is the one at which managers reach this node.
// SPDX-License-Identifier: Apache-2.0
#include <chrono>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <thread>

#include "cli/client/user_files.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/service_options.hpp"
#include "cli/commands/swarm_lock.hpp"

namespace skep::cli {
namespace {

// --- ca
//
// `skep swarm ca`: shows the cluster's root certificate, or rotates it and shows the nodes'
// progress.
//
// The rotation is done when every node has a certificate from the new root and trusts only that
// root. A node that is down blocks it. Exiting this program doesn't stop the rotation.

constexpr std::chrono::milliseconds kLookEvery{300};
constexpr std::streamsize kPemBytesMax = 256 * 1024;

struct CaOptions {
  bool rotate = false;
  bool detach = false;
  bool quiet = false;
  std::optional<std::string> certificate_file;
  std::optional<std::string> key_file;
  std::optional<std::string> external;
  std::optional<int64_t> cert_expiry;
};

Result<std::string> read_pem(const std::string& path) {
  SKEP_TRY_ASSIGN(std::string text, read_text_file(path, kPemBytesMax));
  if (text.empty()) return fail(ErrorKind::invalid, path + " is empty");
  return text;
}

// Rejects invalid combinations of `swarm ca` options, such as --ca-cert without --rotate.
Status check(const CaOptions& options) {
  const std::pair<bool, const char*> need_rotate[] = {
      {options.certificate_file.has_value(), "--ca-cert"},
      {options.key_file.has_value(), "--ca-key"},
      {options.cert_expiry.has_value(), "--cert-expiry"},
      {options.external.has_value(), "--external-ca"},
  };
  for (const auto& [given, flag] : need_rotate) {
    if (given && !options.rotate) {
      return fail(ErrorKind::invalid,
                  std::string("`") + flag + "` flag requires the `--rotate` flag to update the CA");
    }
  }
  if (options.external)
    return fail(
        ErrorKind::unimplemented,
        "external CAs are not built yet; to use a root of your own, pass --ca-cert and --ca-key");
  if (options.certificate_file && !options.key_file) {
    return fail(ErrorKind::invalid, "--ca-cert needs --ca-key: the managers sign with it");
  }
  if (options.key_file && !options.certificate_file) {
    return fail(ErrorKind::invalid, "--ca-key needs --ca-cert");
  }
  return {};
}

struct RotationProgress {
  int64_t nodes = 0;
  int64_t certificates = 0;  // nodes with a certificate from the new root
  int64_t roots = 0;         // nodes that trust only the new root
  bool over = false;
  bool operator==(const RotationProgress&) const = default;
};

Result<RotationProgress> fetch_progress(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
  SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes"));
  const bool going_on = flag_at(swarm, "/RootRotationInProgress");
  RotationProgress seen;
  for (const Json& node : nodes) {
    const Json& theirs = value_at(node, "/Description/TLSInfo");
    const auto same = [&](const char* field) {
      return text_at(theirs, field) == text_at(value_at(swarm, "/TLSInfo"), field);
    };
    ++seen.nodes;
    if (same("/CertIssuerSubject") && same("/CertIssuerPublicKey")) ++seen.certificates;
    if (!going_on && same("/TrustRoot")) ++seen.roots;
  }
  seen.over = !going_on && seen.certificates == seen.nodes && seen.roots == seen.nodes;
  return seen;
}

void show(const RotationProgress& seen) {
  const auto line = [&](const char* what, int64_t done) {
    std::printf("rotated %s: %lld/%lld nodes\n", what, static_cast<long long>(done),
                static_cast<long long>(seen.nodes));
  };
  line("TLS certificates", seen.certificates);
  line("CA certificates", seen.roots);
  std::fflush(stdout);
}

Status watch(const Daemon& daemon, const CaOptions& options) {
  RotationProgress last;
  for (;;) {
    SKEP_TRY_ASSIGN(const RotationProgress seen, fetch_progress(daemon));
    if (!options.quiet && seen != last) show(seen);
    if (seen.over) return {};
    last = seen;
    std::this_thread::sleep_for(kLookEvery);
  }
}

Status rotate(const Daemon& daemon, const CaOptions& options) {
  SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
  Json spec = value_at(swarm, "/Spec");
  Json& config = spec["CAConfig"];
  if (options.cert_expiry) config["NodeCertExpiry"] = *options.cert_expiry;
  if (options.certificate_file) {
    SKEP_TRY_ASSIGN(config["SigningCACert"], read_pem(*options.certificate_file));
    SKEP_TRY_ASSIGN(config["SigningCAKey"], read_pem(*options.key_file));
  } else {
    config["ForceRotate"] = integer_at(swarm, "/Spec/CAConfig/ForceRotate") + 1;
  }
  return update_swarm(daemon, swarm, spec);
}

Result<int> ca(const CaOptions& options, const Daemon& daemon) {
  SKEP_TRY(check(options));
  if (options.rotate) {
    SKEP_TRY(rotate(daemon, options));
    if (options.detach) return 0;
    SKEP_TRY(watch(daemon, options));
  }
  SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
  const std::string root = text_at(swarm, "/TLSInfo/TrustRoot");
  if (root.empty()) return fail(ErrorKind::internal, "No CA information available");
  std::printf("%s", root.c_str());
  if (!root.ends_with('\n')) std::printf("\n");
  return 0;
}

void add_swarm_ca(const Command& group, const Daemon& daemon) {
  const Command command = group.command("ca", "Display and rotate the root CA");
  CaOptions& options = command.own<CaOptions>();
  command.text("--ca-cert", options.certificate_file, "pem-file",
               "Path to the PEM-formatted root CA certificate to use for the new cluster");
  command.text("--ca-key", options.key_file, "pem-file",
               "Path to the PEM-formatted root CA key to use for the new cluster");
  command.duration("--cert-expiry", options.cert_expiry,
                   "Validity period for node certificates (ns|us|ms|s|m|h) (default 2160h0m0s)");
  command.flag("-d,--detach", options.detach,
               "Exit immediately instead of waiting for the root rotation to converge");
  command.text("--external-ca", options.external, "external-ca",
               "Specifications of one or more certificate signing endpoints");
  command.hide_options({"--external-ca"});
  command.flag("-q,--quiet", options.quiet, "Suppress progress output");
  command.flag("--rotate", options.rotate,
               "Rotate the swarm CA - if no certificate or key are provided, new ones will be "
               "generated");
  command.run([&](const Strings&) { return ca(options, daemon); });
}

// --- init, join, leave and update

// Cluster spec settings shared by init and update.
constexpr OptionRow kClusterOptions[] = {
    {"--task-history-limit", Takes::integer, "/Orchestration/TaskHistoryRetentionLimit",
     "Task history retention limit (default 5)"},
    {"--cert-expiry", Takes::duration, "/CAConfig/NodeCertExpiry",
     "Validity period for node certificates (ns|us|ms|s|m|h) (default 2160h0m0s)"},
    {"--dispatcher-heartbeat", Takes::duration, "/Dispatcher/HeartbeatPeriod",
     "Dispatcher heartbeat period (ns|us|ms|s|m|h)"},
    {"--snapshot-interval", Takes::number, "/Raft/SnapshotInterval",
     "Number of log entries between Raft snapshots (default 10000)"},
    {"--max-snapshots", Takes::number, "/Raft/KeepOldSnapshots",
     "Number of additional Raft snapshots to retain"},
    {"--autolock", Takes::flag, "/EncryptionConfig/AutoLockManagers",
     "Change manager autolocking setting (true|false)"},
    {"--encrypt-networks", Takes::flag, "/EncryptionConfig/EncryptNetworks",
     "Encrypt all overlays and published ports between nodes (true|false)"},
    {"--hold-feature-level", Takes::flag, "/Orchestration/HoldFeatureLevel",
     "Keep new features off, so that upgraded managers can go back (true|false)"},
    {"--image-check", Takes::flag, "/Orchestration/ImageCheck",
     "Ask the registries each day whether the services' tags have moved (true|false; default "
     "true)"},
    {"--metrics-port", Takes::number, "/MetricsPort",
     "TCP port on which every node serves metrics to clients with a token, such as 9323 (0: none)"},
    {"--log-driver", Takes::text, "/TaskDefaults/LogDriver",
     "Logging driver for services that name none", "string", &parse_log_driver},
    {"--log-opt", Takes::pairs, "/TaskDefaults/LogDriver/Options",
     "Options of that logging driver"},
};

// This node's addresses, for init and join.
constexpr OptionRow kAddressOptions[] = {
    {"--advertise-addr", Takes::text, "/AdvertiseAddr",
     "Advertised address (format: \"<ip|interface>[:port]\")"},
    {"--listen-addr", Takes::text, "/ListenAddr",
     "Listen address (format: \"<ip|interface>[:port]\") (default 0.0.0.0:2377)", "node-addr"},
    {"--data-path-addr", Takes::text, "/DataPathAddr",
     "Address or interface to use for data path traffic (format: \"<ip|interface>\")"},
    {"--availability", Takes::text, "/Availability",
     "Availability of the node (\"active\", \"pause\", \"drain\") (default \"active\")"},
};

constexpr OptionRow kInitOptions[] = {
    {"--default-addr-pool", Takes::list, "/DefaultAddrPool", "default address pool in CIDR format",
     "ipNetSlice"},
    {"--default-addr-pool-mask-length", Takes::number, "/SubnetSize",
     "default address pool subnet mask length (default 24)"},
    {"--data-path-port", Takes::number, "/DataPathPort",
     "Port number to use for data path traffic (1024 - 49151), default 4789"},
    {"--force-new-cluster", Takes::flag, "/ForceNewCluster",
     "Force create a new cluster from current state"},
};

constexpr OptionRow kJoinOptions[] = {
    {"--token", Takes::text, "/JoinToken", "Token for entry into the swarm"},
};

Json default_addresses() {
  return {{"ListenAddr", "0.0.0.0:2377"},
          {"AdvertiseAddr", ""},
          {"DataPathAddr", ""},
          {"Availability", "active"}};
}

// Fails unless the daemon is skepd. Docker would silently ignore the fields for network encryption.
Status require_skepd(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json server, daemon.get("/version"));
  const std::string name = text_at(server, "/Platform/Name");
  if (name == "skep") return {};
  return fail(ErrorKind::precondition, "encryption of networks needs skepd, but this daemon is " +
                                           name + "; name skepd's socket with -H");
}

// Prints the `skep swarm join` command that adds another machine to the cluster in `role`.
Status print_join_line(const Daemon& daemon, const std::string& role, const std::string& node) {
  SKEP_TRY_ASSIGN(const Json self, daemon.get("/nodes/" + url_escape(node)));
  SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
  const std::string token =
      text_at(swarm, role == "worker" ? "/JoinTokens/Worker" : "/JoinTokens/Manager");
  const std::string address = text_at(self, "/ManagerStatus/Addr");
  if (address.empty()) return {};
  std::printf(
      "To add a %s to this swarm, run the following command:\n\n"
      "    skep swarm join --token %s %s\n\n",
      role.c_str(), token.c_str(), address.c_str());
  return {};
}

Result<int> init(const OptionTable& options, const Daemon& daemon) {
  SKEP_TRY(daemon.stay_on_machine());
  if (options.sets("/Spec/EncryptionConfig/EncryptNetworks")) SKEP_TRY(require_skepd(daemon));
  Json body = default_addresses();
  body.update({{"DefaultAddrPool", Json::array()},
               {"SubnetSize", 24},
               {"DataPathPort", 0},
               {"ForceNewCluster", false},
               {"Spec", Json::object()}});
  SKEP_TRY(options.apply(body));
  const bool locks = flag_at(body, "/Spec/EncryptionConfig/AutoLockManagers");
  body["AutoLockManagers"] = locks;
  SKEP_TRY_ASSIGN(const Json made, daemon.post("/swarm/init", body));
  const std::string node = text_at(made, "");
  std::printf("Swarm initialized: current node (%s) is now a manager.\n\n", node.c_str());
  SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
  if (flag_at(swarm, "/Spec/EncryptionConfig/EncryptNetworks"))
    std::printf("Its networks are encrypted, so open UDP port 7946 between the nodes.\n\n");
  SKEP_TRY(print_join_line(daemon, "worker", node));
  std::printf(
      "To add a manager to this swarm, run 'skep swarm join-token manager' and follow the "
      "instructions.\n");
  if (locks) {
    std::printf("\n");
    SKEP_TRY(print_unlock_instructions(daemon));
  }
  return 0;
}

Result<int> join(const OptionTable& options, const std::string& remote, const Daemon& daemon) {
  SKEP_TRY(daemon.stay_on_machine());
  Json body = default_addresses();
  body["JoinToken"] = "";
  SKEP_TRY(options.apply(body));
  body["RemoteAddrs"] = Json::array({remote});
  SKEP_TRY(daemon.post("/swarm/join", body));
  SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
  std::printf("This node joined a swarm as a %s.\n",
              flag_at(info, "/Swarm/ControlAvailable") ? "manager" : "worker");
  for (const Json& warning : array_at(info, "/Warnings")) {
    if (warning.is_string()) std::fprintf(stderr, "%s\n", warning.get<std::string>().c_str());
  }
  return 0;
}

struct TokenOptions {
  bool rotate = false;
  bool quiet = false;
};

Result<int> join_token(const TokenOptions& options, const std::string& role, const Daemon& daemon) {
  if (role != "worker" && role != "manager") {
    return fail(ErrorKind::invalid, "unknown role " + role + "; expected worker or manager");
  }
  if (options.rotate) {
    SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
    const Rotate token = role == "worker" ? Rotate::worker_token : Rotate::manager_token;
    SKEP_TRY(update_swarm(daemon, swarm, value_at(swarm, "/Spec"), token));
    if (!options.quiet) std::printf("Successfully rotated %s join token.\n\n", role.c_str());
  }
  if (options.quiet) {
    SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
    const std::string token =
        text_at(swarm, role == "worker" ? "/JoinTokens/Worker" : "/JoinTokens/Manager");
    std::printf("%s\n", token.c_str());
    return 0;
  }
  SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
  const std::string node = text_at(info, "/Swarm/NodeID");
  // Without an id, the node is in no cluster. Call GET /swarm only to fail with the daemon's own
  // error message for that.
  if (node.empty()) SKEP_TRY(daemon.get("/swarm"));
  SKEP_TRY(print_join_line(daemon, role, node));
  return 0;
}

Result<int> update(const OptionTable& settings, bool rotates_keys, const Daemon& daemon) {
  if (rotates_keys || settings.sets("/EncryptionConfig/EncryptNetworks"))
    SKEP_TRY(require_skepd(daemon));
  SKEP_TRY_ASSIGN(Json swarm, daemon.get("/swarm"));
  Json spec = value_at(swarm, "/Spec");
  const bool was_locked = flag_at(spec, "/EncryptionConfig/AutoLockManagers");
  const bool was_encrypted = flag_at(spec, "/EncryptionConfig/EncryptNetworks");
  SKEP_TRY(settings.apply(spec));
  if (rotates_keys) {
    const int64_t present = integer_at(spec, "/EncryptionConfig/NetworkKeyGeneration");
    spec["EncryptionConfig"]["NetworkKeyGeneration"] = present + 1;
  }
  SKEP_TRY(update_swarm(daemon, swarm, spec));
  std::printf("Swarm updated.\n");
  // Warn when encryption is turned off: the managers can't tell whether unencrypted overlay traffic
  // passes a worker's NAT. Only the probes of `net check` show that.
  if (was_encrypted && !flag_at(spec, "/EncryptionConfig/EncryptNetworks")) {
    std::fputs(
        "WARNING: workers behind NAT may now be cut off: if `skep net check` names any, run `skep "
        "swarm update --encrypt-networks` again\n",
        stderr);
  }
  if (flag_at(spec, "/EncryptionConfig/AutoLockManagers") && !was_locked) {
    SKEP_TRY(print_unlock_instructions(daemon));
  }
  return 0;
}

void add_init(const Command& group, const Daemon& daemon) {
  const Command command = group.command("init", "Initialize a swarm");
  OptionTable& options = command.own<OptionTable>();
  options.declare(command, kAddressOptions);
  options.declare(command, kClusterOptions, "/Spec");
  options.declare(command, kInitOptions);
  command.hide_options({"--max-snapshots"});
  command.run([&](const Strings&) { return init(options, daemon); });
}

void add_join(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("join", "Join a swarm as a node and/or manager", "HOST:PORT");
  OptionTable& options = command.own<OptionTable>();
  options.declare(command, kJoinOptions);
  options.declare(command, kAddressOptions);
  command.run([&](const Strings& arguments) { return join(options, arguments[0], daemon); });
}

}  // namespace

void add_swarm_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("swarm", "Manage Swarm");
  add_init(group, daemon);
  add_join(group, daemon);

  const Command token = group.command("join-token", "Manage join tokens", "(worker|manager)");
  TokenOptions& token_options = token.own<TokenOptions>();
  token.flag("--rotate", token_options.rotate, "Rotate join token");
  token.flag("-q,--quiet", token_options.quiet, "Only display token");
  token.run(
      [&](const Strings& arguments) { return join_token(token_options, arguments[0], daemon); });

  add_swarm_ca(group, daemon);
  add_swarm_lock(group, daemon);

  const Command leave = group.command("leave", "Leave the swarm");
  bool& force = leave.own<bool>();
  leave.flag("-f,--force", force, "Force this node to leave the swarm, ignoring warnings");
  leave.run([&](const Strings&) -> Result<int> {
    SKEP_TRY(daemon.stay_on_machine());
    SKEP_TRY(daemon.post(force ? "/swarm/leave?force=1" : "/swarm/leave"));
    std::printf("Node left the swarm.\n");
    return 0;
  });

  const Command change = group.command("update", "Update the swarm");
  OptionTable& settings = change.own<OptionTable>();
  settings.declare(change, kClusterOptions);
  change.hide_options({"--max-snapshots"});
  bool& rotates_keys = change.own<bool>();
  change.flag("--rotate-network-keys", rotates_keys,
              "Give every node a new key for encrypted networks");
  change.run([&](const Strings&) -> Result<int> {
    if (!settings.sets("") && !rotates_keys)
      return fail(ErrorKind::invalid, "no changes were asked for: see 'skep swarm update --help'");
    return update(settings, rotates_keys, daemon);
  });
}

}  // namespace skep::cli
