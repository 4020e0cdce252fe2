// `skep net check` and `skep net trace`: the daemon runs the diagnosis, and this file prints it.
//
// Both exit with 0 when all is well, 1 when something is wrong, and 2 when the result is uncertain.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/values.hpp"

namespace skep::cli {
namespace {

constexpr int kExitCannotTell = 2;

// Prints a table of the `net check` findings whose state is `state`, if any. Returns their count.
size_t print_findings(const Json& nodes, std::string_view state, TableRow heading) {
  std::vector<TableRow> rows = {std::move(heading)};
  for (const Json& node : nodes) {
    for (const Json& finding : array_at(node, "/findings")) {
      if (text_at(finding, "/state") != state) continue;
      const std::string network = text_at(finding, "/network");
      rows.push_back(
          {text_at(node, "/name"), network.empty() ? "-" : network, text_at(finding, "/text")});
      const std::chrono::milliseconds age(integer_at(finding, "/age_ms"));
      if (state == "repaired") rows.back().push_back(human_duration(age) + " ago");
    }
  }
  if (rows.size() > 1) std::puts(format_table(rows).c_str());
  return rows.size() - 1;
}

void print_flow_tables(const Json& nodes) {
  std::vector<TableRow> rows = {TableRow{"NODE", "TABLE", "USED", "CAPACITY", "EVICTED"}};
  for (const Json& node : nodes) {
    for (const Json& table : array_at(node, "/tables")) {
      rows.push_back({text_at(node, "/name"), text_at(table, "/name")});
      for (const char* number : {"/used", "/capacity", "/evicted"}) {
        const bool known = value_at(table, number).is_number();
        rows.back().push_back(known ? std::to_string(integer_at(table, number)) : "-");
      }
    }
  }
  std::puts(format_table(rows).c_str());
}

Result<int> net_check(bool with_flows, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json answer, daemon.post("/skep/v1/net/check"));
  Json nodes = array_at(answer, "/nodes");
  std::sort(nodes.begin(), nodes.end(), [](const Json& a, const Json& b) {
    return natural_less(text_at(a, "/name"), text_at(b, "/name"));
  });
  if (with_flows) print_flow_tables(nodes);
  const size_t present = print_findings(nodes, "present", {"NODE", "NETWORK", "DIFFERENCE"});
  print_findings(nodes, "repaired", {"NODE", "NETWORK", "REPAIRED", "WHEN"});
  const size_t unchecked = print_findings(nodes, "unchecked", {"NODE", "NETWORK", "NOT CHECKED"});
  const size_t closed = print_findings(nodes, "unreachable", {"NODE", "NETWORK", "UNREACHABLE"});
  const size_t narrow = print_findings(nodes, "small_mtu", {"NODE", "NETWORK", "SMALL MTU"});
  if (closed > 0) {
    std::puts(
        "If both nodes are up, open that port in both directions. If it is open, see `skep node "
        "ls`.\n"
        "A node behind NAT must advertise its public address, or needs `swarm update "
        "--encrypt-networks` and UDP 2377 forwarded to it.");
  }
  if (narrow > 0) {
    std::puts(
        "Raise the MTU between the nodes. Or lower their interfaces' MTU to that of the path,\n"
        "and create all networks, ingress too, with the one above.");
  }
  if (present > 0) {
    std::puts("The repair has begun. Check again to see whether it helped.");
  }
  if (present + closed + narrow > 0) return 1;
  if (unchecked > 0) {
    std::puts("No differences in what could be checked.");
    return kExitCannotTell;
  }
  std::printf("No differences on %zu node%s.\n", nodes.size(), nodes.size() == 1 ? "" : "s");
  return 0;
}

Result<int> net_trace(const Daemon& daemon, const Strings& ends) {
  SKEP_TRY_ASSIGN(const Json trace, daemon.post("/skep/v1/net/trace?from=" + url_escape(ends[0]) +
                                                "&to=" + url_escape(ends[1])));
  for (const Json& step : array_at(trace, "/steps")) {
    if (step.is_string()) std::puts(step.get<std::string>().c_str());
  }
  const auto conclude = [](const char* sentence, int exit_code) {
    std::puts(sentence);
    return exit_code;
  };
  const std::string outcome = text_at(trace, "/outcome");
  if (outcome == "arrives") return conclude("The connection arrives.", 0);
  if (outcome == "fails") return conclude("The connection doesn't arrive.", 1);
  if (outcome == "leaves") return conclude("skep can't follow it any further.", kExitCannotTell);
  return conclude("The connection may fail.", kExitCannotTell);
}

}  // namespace

void add_net_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("net", "Diagnose the cluster's networks");
  const Command check =
      group.command("check", "Compare the nodes' networks with the store, and repair them");
  bool& with_flows = check.own<bool>();
  check.flag("--flows", with_flows, "Also show how full the balancers' tables of flows are");
  check.run([&](const Strings&) { return net_check(with_flows, daemon); });
  group
      .command("trace", "Say where a connection goes and where it ends",
               "SERVICE|TASK|NODE HOST[:PORT]|PORT")
      .run([&](const Strings& ends) { return net_trace(daemon, ends); });
}

}  // namespace skep::cli
