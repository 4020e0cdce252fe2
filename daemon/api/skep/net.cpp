// The endpoints of `skep net check` and `skep net trace`. All are POST: they can trigger repairs.
//
//   POST /skep/v1/net/check             {"nodes": [REPORT..]}; a manager checks all nodes
//   POST /skep/v1/net/audit?peers=ID,.. checks this node, and probes the nodes in `peers`: REPORT
//   POST /skep/v1/session/renew         makes this node fetch its whole state from the leader again
//   POST /skep/v1/net/trace?from=&to=   {"steps": [TEXT..], "outcome": OUTCOME}; managers only
//
// A REPORT lists one node's network problems (report_to_json). OUTCOME says how a traced connection
// ends: it "arrives" at a task, "leaves" the cluster's networks, "fails", or is "uncertain".
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <string>

#include "core/base/printable.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/skep/net_trace.hpp"
#include "daemon/features.hpp"
#include "daemon/netcheck/report.hpp"
#include "daemon/netcheck/view_digest.hpp"
#include "sdk/os/json.hpp"

namespace skep::netcheck {
// The JSON names for the state of a problem that `skep net check` has found. An unknown name is
// parsed as the first entry, "unchecked".
NLOHMANN_JSON_SERIALIZE_ENUM(Finding::State, {{Finding::State::unchecked, "unchecked"},
                                              {Finding::State::present, "present"},
                                              {Finding::State::repaired, "repaired"},
                                              {Finding::State::unreachable, "unreachable"},
                                              {Finding::State::small_mtu, "small_mtu"}})
}  // namespace skep::netcheck

namespace skep::api {
namespace {

// --- `skep net check` across nodes
//
// A manager has each node check its own networking, and compares the node's copy of each network's
// services and tasks with the store. A node with a wrong copy is told to open a new session, which
// resends the full state. Nothing is written to the raft log.
//
// To avoid false alarms, the store is read both before and after asking the nodes. A difference
// counts only for data that was the same in both reads, and that the node needed both times.

using netcheck::Finding;

constexpr size_t kReportBytesMax = 256 * 1024;  // of one node; usually less than 1 KiB
constexpr size_t kReportsBytesMax = 64 << 20;   // of all nodes
constexpr size_t kPeersNamedMax = 64;           // in a request's line

struct NodeCheck {
  netcheck::NodeReport report;
  std::set<endpoints::Topic> own_topics;  // the networks of its tasks, before it was asked
  bool contradicts = false;
};

struct ClusterCheck {
  Context& context;
  Request asker;
  std::vector<NodeCheck> nodes;
  size_t bytes = 0;
  std::set<model::NodeId> answered{};
  std::string audit_target = "/skep/v1/net/audit?peers=";
};

std::set<endpoints::Topic> topics_of_tasks(const store::View& store, model::NodeId node) {
  std::set<endpoints::Topic> topics;
  store.each_task_of_node(node, [&](const store::Row<model::Task>& task) {
    for (const model::NetworkAddress& address : task->addresses) topics.insert(address.network);
  });
  return topics;
}

// Parses a node's report and escapes its texts. Clients print them unchanged, so a node could
// otherwise forge lines or control the terminal.
Status read_report(const std::string& text, netcheck::NodeReport& into) {
  std::vector<Finding> findings;
  netcheck::ViewDigests views;
  netcheck::TableUses tables;
  try {
    const nlohmann::json json = parse_json(text);
    for (const nlohmann::json& one : json.at("findings")) {
      findings.push_back({model::printable(one.at("network").get<std::string>()),
                          model::printable(one.at("text").get<std::string>()),
                          one.at("state").get<Finding::State>(),
                          std::chrono::milliseconds(one.at("age_ms").get<uint32_t>()),
                          model::NodeId::parse(one.value("peer", "")).value_or(model::NodeId()),
                          one.value("encrypted", false)});
    }
    if (json.contains("views")) {
      for (const auto& view : json.at("views").items()) {
        const auto topic = model::NetworkId::parse(view.key());
        if (topic) views[*topic] = view.value().get<uint64_t>();
      }
    }
    for (const nlohmann::json& one : json.value("tables", nlohmann::json::array())) {
      netcheck::TableUse& table = tables[model::printable(one.at("name").get<std::string>())];
      table.used = one.at("used").get<int64_t>();
      if (one.contains("capacity")) table.capacity = one.at("capacity").get<int64_t>();
      if (one.contains("evicted")) table.evicted = one.at("evicted").get<int64_t>();
    }
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid,
                "the node is faulty: its report can't be read; see its log, or remove the node");
  }
  into.findings = std::move(findings);
  into.views = std::move(views);
  into.tables = std::move(tables);
  return {};
}

asio::awaitable<Result<std::string>> post_to_node(ClusterCheck& check, model::NodeId node,
                                                  const char* target,
                                                  NodeInErrors naming = NodeInErrors::named) {
  return fetch_from_node(check.context, check.asker, node, "POST", target, kReportBytesMax, naming);
}

// Adds a finding that the node wasn't checked.
void note_unchecked(netcheck::NodeReport& report, const std::string& why) {
  report.findings.push_back({"", why, Finding::State::unchecked});
}

asio::awaitable<void> audit_node(ClusterCheck& check, NodeCheck& node) {
  // The output has a column for the node's name, so an error needn't repeat it.
  const NodeInErrors naming =
      node.report.name.empty() ? NodeInErrors::named : NodeInErrors::omitted;
  const Result<std::string> text =
      co_await post_to_node(check, node.report.node, check.audit_target.c_str(), naming);
  node.report.findings.clear();
  if (!text) co_return note_unchecked(node.report, text.error().message);
  check.answered.insert(node.report.node);
  check.bytes += text->size();
  Status read = fail(ErrorKind::too_large, "too much to list: run the check on this node");
  if (check.bytes <= kReportsBytesMax) read = read_report(*text, node.report);
  if (!read) note_unchecked(node.report, read.error().message);
}

asio::awaitable<void> repair_view(ClusterCheck& check, NodeCheck& node) {
  const Result<std::string> done =
      co_await post_to_node(check, node.report.node, "/skep/v1/session/renew");
  if (!done) note_unchecked(node.report, "it can't be repaired: " + done.error().message);
}

// Adds a finding wherever the node's copy of the network state differs from the store. Checks only
// the parts ("topics") that the node needs: the list of nodes and networks, the ingress network,
// and the networks of the node's tasks.
void compare_views(const store::View& store, const netcheck::StoreDigests& digests,
                   NodeCheck& node) {
  const std::set<endpoints::Topic> own_now = topics_of_tasks(store, node.report.node);
  for (const auto& [topic, digest] : digests.before) {
    if (!digests.contradict(node.report.views, topic)) continue;
    const store::Row<model::Network> network = topic ? store.network(topic) : nullptr;
    const bool is_own = node.own_topics.contains(topic) && own_now.contains(topic);
    if (network && !network->ingress && !is_own) continue;
    const std::string what = network ? "services and tasks" : "nodes and networks";
    node.report.findings.push_back({network ? network->spec.name : "",
                                    "the node's list of " + what + " differs from the store"});
    node.contradicts = true;
  }
  node.report.views.clear();
}

asio::awaitable<Status> read_fresh_store(Context& context,
                                         const std::function<void(const store::View&)>& work) {
  SKEP_CO_TRY(co_await context.control.fresh());
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const auto run = [&] {
    work(*store);
    return Status();
  };
  co_return co_await read.run(run);
}

// Prints one node's report for `skep net check`. A "?" marks an optional field:
//   {"id", "name", "findings": [{"network", "text", "state", "age_ms", "peer"?, "encrypted"?}..],
//    "views"?: {NETWORK_ID: DIGEST}, "tables"?: [{"name", "used", "capacity"?, "evicted"?}..]}
// "views" has digests of the node's copy of the network state; "tables" are those of its balancer.
std::string report_to_json(const netcheck::NodeReport& report) {
  nlohmann::json json = {{"id", report.node ? report.node.str() : ""},
                         {"name", report.name},
                         {"findings", nlohmann::json::array()}};
  for (const Finding& one : report.findings) {
    json["findings"].push_back({{"network", one.network},
                                {"text", one.text},
                                {"state", one.state},
                                {"age_ms", one.age.count()}});
    if (!one.peer) continue;
    json["findings"].back()["peer"] = one.peer.str();
    json["findings"].back()["encrypted"] = one.encrypted;
  }
  for (const auto& [topic, digest] : report.views) json["views"][topic.str()] = digest;
  for (const auto& [name, table] : report.tables) {
    nlohmann::json entry = {{"name", name}, {"used", table.used}};
    if (table.capacity) entry["capacity"] = *table.capacity;
    if (table.evicted) entry["evicted"] = *table.evicted;
    json["tables"].push_back(std::move(entry));
  }
  return json_text(json);
}

// Checks the networking of `nodes`, or of all nodes if that is empty. Returns a report for each,
// even if it doesn't answer within 20 s. Errors: those of need_store() and Control::fresh().
asio::awaitable<Result<netcheck::Reports>> check_nodes(Context& context, const Request& asker,
                                                       netcheck::NodeChoice nodes) {
  ClusterCheck check{context, asker};
  size_t named = 0;
  for (const model::NodeId id : nodes) {
    if (++named <= kPeersNamedMax) check.audit_target += id.str() + ",";
  }
  netcheck::StoreDigests digests;
  const std::function<void(const store::View&)> before = [&](const store::View& store) {
    digests.before = netcheck::digests_of(store);
    store.each_node([&](const store::Row<model::Node>& row) {
      if (!nodes.empty() && !nodes.contains(row->id)) return;
      check.nodes.push_back(
          {{row->id, row->description.hostname}, topics_of_tasks(store, row->id)});
      note_unchecked(check.nodes.back().report, "the node didn't answer in time");
    });
  };
  const std::function<void(const store::View&)> after = [&](const store::View& store) {
    digests.after = netcheck::digests_of(store);
    for (NodeCheck& node : check.nodes) compare_views(store, digests, node);
  };
  SKEP_CO_TRY(co_await read_fresh_store(context, before));
  const auto audit_one = [&check](size_t at) { return audit_node(check, check.nodes[at]); };
  co_await for_many_nodes(context, check.nodes.size(), audit_one);
  SKEP_CO_TRY(co_await read_fresh_store(context, after));
  check.asker.principal.role = Role::admin;  // the repair is this manager's decision
  std::vector<NodeCheck*> wrong;
  for (NodeCheck& node : check.nodes) {
    if (node.contradicts) wrong.push_back(&node);
  }
  const auto repair_one = [&](size_t at) { return repair_view(check, *wrong[at]); };
  co_await for_many_nodes(context, wrong.size(), repair_one);
  netcheck::Reports reports;
  // A node may report that it can't reach another node, `peer`. If this manager got no answer from
  // the peer either, drop that report: the peer is down, and the network isn't at fault. For `skep
  // net trace`, which passes a non-empty `nodes`, keep the report, because the traced connection
  // fails whatever the cause.
  const auto is_off = [&](const Finding& one) {
    return nodes.empty() && one.peer && !check.answered.contains(one.peer);
  };
  for (NodeCheck& node : check.nodes) {
    std::erase_if(node.report.findings, is_off);
    reports.push_back(std::move(node.report));
  }
  co_return reports;
}

}  // namespace

// --- handlers

NLOHMANN_JSON_SERIALIZE_ENUM(Trace::Outcome, {{Trace::Outcome::arrives, "arrives"},
                                              {Trace::Outcome::leaves, "leaves"},
                                              {Trace::Outcome::fails, "fails"},
                                              {Trace::Outcome::uncertain, "uncertain"}})

namespace {

// `skep net check` and `skep net trace` refuse a cluster with more tasks than this, because they
// compute the network endpoints of all tasks, which takes about 1 KB per task.
constexpr size_t kTasksDerivedMax = 200'000;

// Refuses `skep net check` or `trace` if there are too many tasks, or too many `nodes` to ask.
Status may_diagnose(const Context& context, size_t nodes) {
  const std::string instead = "check one worker with `skep --node NAME net check`";
  SKEP_TRY(need_store(context));
  if (context.control.store()->task_count() <= kTasksDerivedMax)
    return may_ask_nodes(nodes, instead);
  return fail(ErrorKind::too_large, fmt::format("this works in a cluster of at most {} tasks; {}",
                                                kTasksDerivedMax, instead));
}

Answer net_audit(Context& context, const Request& request, Exchange&) {
  netcheck::NodeChoice peers;
  const std::string_view list = request.query_value("peers");
  for (size_t at = 0; at < list.size(); at += model::kIdLength + 1) {
    const auto id = model::NodeId::parse(list.substr(at, model::kIdLength));
    if (!id) co_return fail(ErrorKind::invalid, "query peers: expected nodes' ids, with commas");
    peers.insert(*id);
  }
  const netcheck::NodeReport report = co_await context.control.audit_networks(std::move(peers));
  co_return Response::json(report_to_json(report));
}

Answer renew_session(Context& context, const Request&, Exchange&) {
  context.control.renew_session();
  co_return Response::empty(204);
}

Answer net_check(Context& context, const Request& request, Exchange& exchange) {
  netcheck::Reports reports;
  const netcheck::NodeChoice all;
  if (context.control.store()) {
    SKEP_CO_TRY(may_diagnose(context, context.control.store()->node_count()));
    SKEP_CO_TRY_ASSIGN(reports, co_await check_nodes(context, request, all));
    for (const DaemonFeature* feature : daemon_features()) {
      if (feature->check_network) co_await feature->check_network(context, reports);
    }
  } else {
    reports.push_back(co_await context.control.audit_networks(all));
  }
  const auto select = [&] {
    List list = list_of(std::move(reports), &report_to_json);
    list.opening = R"({"nodes":[)";
    list.closing = "]}";
    return list;
  };
  LargeRead read = co_await LargeRead::begin(context);
  co_return co_await read.send(exchange, select);
}

Answer net_trace(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(may_diagnose(context, 0));
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const TraceRequest asked{request.query_value("from"), request.query_value("to")};
  Trace trace;
  const auto follow = [&]() -> Status {
    SKEP_TRY_ASSIGN(trace, trace_connection(*store, asked));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(follow));
  if (trace.outcome != Trace::Outcome::fails) {
    SKEP_CO_TRY(may_ask_nodes(trace.nodes.size(), "trace to the address of one task"));
    SKEP_CO_TRY_ASSIGN(const auto reports, co_await check_nodes(context, request, trace.nodes));
    add_findings(trace, reports);
  }
  const nlohmann::json json = {{"steps", trace.steps}, {"outcome", trace.outcome}};
  co_return Response::json(json_text(json));
}

}  // namespace

const Routes kNetRoutes = {
    {"POST", "/skep/v1/net/check", &net_check, Role::deploy, Fresh::required},
    {"POST", "/skep/v1/net/audit", &net_audit, Role::deploy},
    {"POST", "/skep/v1/session/renew", &renew_session, Role::admin},
    {"POST", "/skep/v1/net/trace", &net_trace, Role::deploy, Fresh::required}};

}  // namespace skep::api
