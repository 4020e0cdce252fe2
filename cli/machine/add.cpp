// `skep machine add`: checks machines, installs skep, and forms or joins a cluster.
//
// No machine is changed until all have passed the checks. A join token travels in the body of a
// request to the machine's own daemon, and each machine gets only that of its role.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <random>

#include "cli/client/contexts.hpp"
#include "cli/clock.hpp"
#include "cli/machine/commands.hpp"
#include "cli/machine/known_machines.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/networks.hpp"

namespace skep::cli::machine {
namespace {

constexpr char kNewContext[] = "skep";

// Whether the selected daemon is in a skep cluster. Returns false if a local socket is dead or
// belongs to Docker. But if a remote daemon doesn't answer, returns an error: otherwise an outage
// would look like "no cluster yet", and we would create a second cluster.
Result<bool> is_in_cluster(const Daemon& daemon, const Context& context) {
  const Result<bool> is_ours = is_skepd(daemon);
  if (!is_ours && !daemon.host && context.hosts.front().starts_with("unix://")) return false;
  if (!is_ours && is_ours.error().kind == ErrorKind::precondition && !context.made_by_skep)
    return false;  // the client has found Docker there
  if (!is_ours) {
    return fail(
        is_ours.error().kind,
        is_ours.error().message + "; for a new cluster, give a new name with --context-name");
  }
  if (!*is_ours) return false;
  SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
  return text_at(info, "/Swarm/LocalNodeState") != "inactive";
}

// One run of `skep machine add`, which installs skep on machines and joins them to a cluster. Its
// steps are in run().
class Addition {
 public:
  Addition(const Options& options, Machines machines, Archives& archives)
      : options_(options), machines_(std::move(machines)), archives_(archives) {
    for (const Machine& machine : machines_) daemons_.push_back({.host = machine.target().url()});
  }

  Status run(const Daemon& selected) {
    SKEP_TRY(find_cluster(selected));
    SKEP_TRY(survey_all(machines_, [&](Machine& machine, size_t) { return check(machine); }));
    SKEP_TRY(make_plan());
    SKEP_TRY(on_each(machines_, std::bind_front(&Addition::probe, this)));

    SKEP_TRY(on_each(machines_, [&](Machine& machine, size_t) { return install(machine); }));
    // Connect to each daemon with a new ssh login, because membership of the group `skep` takes
    // effect only at login. ssh may prompt the user, so connect to one machine at a time.
    for (const Daemon& daemon : daemons_) SKEP_TRY(daemon.get("/version"));
    if (!manager_) SKEP_TRY(form_cluster());
    SKEP_TRY_ASSIGN(swarm_, manager_->get("/swarm"));
    if (is_context_new_) SKEP_TRY(create_context());
    SKEP_TRY_ASSIGN(cluster_.nodes, read_nodes(*manager_));
    std::vector<std::string> entered(machines_.size());
    const Status all_entered = on_each(machines_, [&](Machine& machine, size_t index) -> Status {
      SKEP_TRY(enter(machine, index));
      entered[index] = machine.target().url();
      return {};
    });
    std::erase(entered, "");
    SKEP_TRY_ASSIGN(const Context context,
                    is_context_new_ ? read_context(context_) : manager_->context());
    SKEP_TRY(remember_machines(context, {entered.begin(), entered.end()}));
    SKEP_TRY(all_entered);
    return finish();
  }

 private:
  Status find_cluster(Daemon daemon) {
    context_ = options_.context_name.value_or(kNewContext);
    SKEP_TRY(validate_context_name(context_));
    const Result<Context> named = read_context(context_);
    if (!named && named.error().kind != ErrorKind::not_found) return fail(named.error());
    const bool is_explicit = daemon.host || daemon.flags.context;
    if (options_.context_name) {
      if (is_explicit)
        return fail(ErrorKind::invalid, "--context-name selects the cluster: leave out -H and -c");
      if (!named) return {};
      daemon = Daemon{.flags = {.context = context_}};
    }
    SKEP_TRY_ASSIGN(const Context context, daemon.context());
    SKEP_TRY_ASSIGN(const bool exists, is_in_cluster(daemon, context));
    if (exists) {
      manager_ = daemon;
      context_ = context.name;
      is_context_new_ = false;
      say("Adding to the cluster at " + context.hosts.front() + ".");
    } else if (named || is_explicit) {
      return fail(
          ErrorKind::precondition,
          context.hosts.front() +
              " is in no cluster of skep: select one with --context, or form a new one with "
              "--context-name and an unused name");
    }
    return {};
  }

  static bool needs_archive(const Facts& facts) {
    return !facts.is_member() && facts.installed != Installed::package;
  }

  Status check(Machine& machine) const {
    if (machine.is_noisy()) {
      return fail(
          ErrorKind::precondition,
          "its login scripts print text, which breaks skep and docker over ssh: let ~/.bashrc "
          "print only in interactive shells");
    }
    SKEP_TRY(machine.check());
    if (needs_archive(machine.facts())) SKEP_TRY(archives_.obtain(machine.facts().architecture));
    return {};
  }

  // Adds the account that ran sudo to the group `skep`, so that a CLI context can reach skepd's
  // socket through that account. This grants no new power, since the account can already become
  // root.
  static Status admit_user(Machine& machine) {
    SKEP_TRY(machine.run(R"([ -z "${SUDO_USER-}" ] || gpasswd --add "$SUDO_USER" skep)"));
    return {};
  }

  Status make_plan() {
    // The first machine may already be a manager, if this command was run before and was
    // interrupted, or was run from another computer.
    if (!manager_ && machines_.front().facts().is_manager) {
      SKEP_TRY(admit_user(machines_.front()));
      manager_ = daemons_.front();
      say("Adding to the cluster of " + machines_.front().name() + ".");
    }
    if (manager_) SKEP_TRY(read_cluster());
    std::vector<Facts> facts;
    for (const Machine& machine : machines_)
      facts.emplace_back(machine.facts()).dialled = dialled_address(machine.target());
    SKEP_TRY_ASSIGN(plan_, plan_entries(facts, cluster_, options_.choices));
    if (std::chrono::abs(facts.front().clock_ahead) > kClockSkewMax)
      say(fmt::format("WARNING: the machines' clocks differ from this computer's by {} s, so lists "
                      "will show wrong ages: see `timedatectl`",
                      std::chrono::abs(facts.front().clock_ahead).count()),
          stderr);
    for (const Facts& one : facts) {
      if (one.has_ca_certificates) continue;
      say(fmt::format("WARNING: {} has no root certificates, so it can't use public registries or "
                      "Let's Encrypt: install ca-certificates there, and reboot it",
                      one.target),
          stderr);
    }
    return {};
  }

  Status read_cluster() {
    SKEP_TRY_ASSIGN(swarm_, manager_->get("/swarm"));
    if (text_at(swarm_, "/JoinTokens/Worker").empty())
      return fail(ErrorKind::denied, "adding machines needs the role admin: use such a context");
    cluster_.is_encrypted = flag_at(swarm_, "/Spec/EncryptionConfig/EncryptNetworks");
    cluster_.data_path_port = integer_at(swarm_, "/DataPathPort");
    SKEP_TRY_ASSIGN(cluster_.nodes, read_nodes(*manager_));
    SKEP_TRY_ASSIGN(const Json info, manager_->get("/info"));
    cluster_.clock_ahead = std::chrono::floor<std::chrono::seconds>(
        model::time_or_unset(text_at(info, "/SystemTime")) - now());
    return {};
  }

  Strings manager_addresses() const {
    Strings addresses;
    for (const Node& node : cluster_.nodes) {
      if (node.is_reachable) addresses.push_back(node.manager_address);
    }
    return addresses;
  }

  Status probe(Machine& machine, size_t index) const {
    Strings addresses = machine.facts().is_member() ? Strings() : manager_addresses();
    for (const Entry& other : plan_.entries) {
      if (other.as_manager && &other != &plan_.entries[index])
        addresses.push_back(other.address.str() + ":" + kManagerPort);
    }
    return machine.probe(addresses);
  }

  Status install(Machine& machine) const {
    if (needs_archive(machine.facts())) {
      SKEP_TRY_ASSIGN(const Archive archive, archives_.obtain(machine.facts().architecture));
      if (archive.build != machine.facts().build) SKEP_TRY(machine.install(archive));
    }
    return admit_user(machine);
  }

  // Sends a swarm init or join request, with the listen and advertise addresses, to the machine's
  // daemon. Then reads the machine's Facts again.
  Status send_entry(size_t index, const char* path, Json body) {
    body["ListenAddr"] = std::string("0.0.0.0:") + kManagerPort;
    body["AdvertiseAddr"] = plan_.entries[index].address.str();
    const Result<Json> sent = daemons_[index].exchange(
        Method::post, path, compact(body),
        {.timeout = std::chrono::ceil<std::chrono::milliseconds>(options_.timeout)});
    SKEP_TRY(machines_[index].survey());
    // If the machine has a node id, succeed even if the request timed out: the daemon continues the
    // join in the background.
    if (!machines_[index].facts().node.empty()) return {};
    return fail(sent ? Error{ErrorKind::unavailable, "skepd has stopped: see `journalctl -u skepd`"}
                     : sent.error());
  }

  Status form_cluster() {
    Machine& first = machines_.front();
    first.report("forming a cluster at " + plan_.entries.front().address.str() +
                 (plan_.encrypts ? ", with encrypted networks" : ""));
    Json body;
    if (plan_.encrypts) body["Spec"]["EncryptionConfig"]["EncryptNetworks"] = true;
    body["DefaultAddrPool"] = options_.choices.address_pools;
    const Status formed = send_entry(0, "/swarm/init", body);
    if (!formed) return fail(formed.error().within(first.name()));
    manager_ = daemons_.front();
    return {};
  }

  Status create_context() const {
    SKEP_TRY(save_context({.name = context_,
                           .hosts = {machines_.front().target().url()},
                           .description = "A cluster of skep",
                           .cluster = text_at(swarm_, "/ID")}));
    SKEP_TRY(use_context(context_));
    SKEP_TRY_ASSIGN(const Context effective, Daemon().context());
    say(effective.name == context_
            ? "The context " + context_ + " is now the current one of skep and docker."
            : "To use the new context " + context_ +
                  ", unset SKEP_HOST, DOCKER_HOST and DOCKER_CONTEXT.");
    return {};
  }

  Status enter(Machine& machine, size_t index) {
    if (!machine.facts().is_member()) {
      const Entry& entry = plan_.entries[index];
      machine.report(fmt::format("joining as a {} at {}", entry.as_manager ? "manager" : "worker",
                                 entry.address.str()));
      const char* token = entry.as_manager ? "/JoinTokens/Manager" : "/JoinTokens/Worker";
      const Json body = {{"JoinToken", text_at(swarm_, token)},
                         {"RemoteAddrs", manager_addresses()}};
      if (const Status joined = send_entry(index, "/swarm/join", body); !joined) {
        return fail(joined.error().kind,
                    "it can't join (" + joined.error().message + "): check that it reaches " +
                        model::join(manager_addresses(), " and ") + " over TCP");
      }
    }
    Status recorded;
    SKEP_TRY(machine.wait_until([&] {
      recorded = record(machine, daemons_[index]);
      return !recorded && recorded.error().kind == ErrorKind::denied ? Status() : recorded;
    }));
    return recorded;  // waiting doesn't help an impostor
  }

  // Records the machine's ssh address in its node's spec, once the node is up. `skep machine
  // upgrade` and `reboot` later send the cluster's unlock key to the managers' recorded addresses.
  // To keep the key from an impostor, the machine must prove that it is the node, even if that is only a
  // worker now, and a recorded address is never replaced.
  Status record(Machine& machine, const Daemon& own) const {
    SKEP_TRY_ASSIGN(const Node node, read_node(*manager_, machine.facts().node));
    if (!is_up(node)) {
      return fail(ErrorKind::unavailable,
                  fmt::format("it isn't {} yet: open TCP {} between it and the managers",
                              node.is_ready ? "reachable" : "ready", kManagerPort));
    }
    std::random_device random;
    const std::string path =
        fmt::format("/skep/v1/proof?challenge={}-{}-{}-{}", random(), random(), random(), random());
    SKEP_TRY_ASSIGN(const Json claimed, own.get(path));
    SKEP_TRY_ASSIGN(const Json proof, manager_->on_node(machine.facts().node).get(path));
    if (text_at(proof, "/Proof").empty() || claimed != proof)
      return fail(ErrorKind::denied, "it can't prove that it is the node " + node.name);
    if (node.ssh_target.empty()) {
      SKEP_TRY(set_node_field(*manager_, node.id, "SSHTarget", machine.target().str()));
    } else if (node.ssh_target != machine.target().str()) {
      machine.report("its ssh target stays " + node.ssh_target + "; `skep node update` changes it");
    }
    machine.report(
        fmt::format("ready as the {} {}", node.is_manager ? "manager" : "worker", node.name));
    return {};
  }

  // Checks that the nodes reach each other through their UDP tunnels. This can run only after the
  // machines have joined the cluster, because until then nothing answers on those ports.
  Status probe_tunnels() const {
    SKEP_TRY_ASSIGN(const Json checked, manager_->post("/skep/v1/net/check"));
    for (const Json& node : array_at(checked, "/nodes")) {
      for (const Json& finding : array_at(node, "/findings")) {
        const std::string state = text_at(finding, "/state");
        if (state != "unreachable" && state != "small_mtu") continue;
        return refuse_if_any({fmt::format(
            "all have joined, but {}: {}, and run `skep net check`", text_at(finding, "/text"),
            state == "small_mtu" ? "correct the MTU" : "open that port in both directions")});
      }
    }
    return {};
  }

  Status finish() {
    SKEP_TRY_ASSIGN(Nodes nodes, read_nodes(*manager_));
    std::erase_if(nodes, [](const Node& node) { return node.is_absent; });
    SKEP_TRY(refresh_context(context_, nodes));
    say("Probing the ports between the nodes.");
    SKEP_TRY(machines_.front().expect([&] { return probe_tunnels(); }));
    say(fmt::format("The cluster is ready. Nodes: {}, managers: {}.", nodes.size(),
                    std::ranges::count_if(nodes, &Node::is_manager)));
    if (nodes.size() >= 3 && has_few_managers(nodes)) say(advice_on_few_managers(nodes));
    return {};
  }

  const Options& options_;
  Machines machines_;
  Archives& archives_;
  std::vector<Daemon> daemons_;    // each machine's own
  std::optional<Daemon> manager_;  // none until the cluster exists
  std::string context_;
  bool is_context_new_ = true;
  Json swarm_;  // the response to GET /swarm, with the join tokens
  ClusterFacts cluster_;
  Plan plan_;
};

}  // namespace

Status add_machines(const Daemon& selected, const Options& options, const Strings& targets) {
  const std::optional<std::string>& role = options.choices.role;
  if (role && role != "manager" && role != "worker")
    return fail(ErrorKind::invalid, "--role must be manager or worker");
  for (const std::string& pool : options.choices.address_pools)
    SKEP_TRY(model::parse_pool(pool, model::Cluster().subnet_size));
  Machines machines;
  for (const std::string& text : targets) {
    SKEP_TRY_ASSIGN(const SshTarget target, SshTarget::parse(text));
    machines.emplace_back(target.str(), target, options.timeout);
  }
  Archives archives;
  SKEP_TRY(archives.read(options.archives));
  return Addition(options, std::move(machines), archives).run(selected);
}

}  // namespace skep::cli::machine
