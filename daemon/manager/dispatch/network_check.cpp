// All nodes are asked at once and share one deadline.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/network_check.hpp"

#include <algorithm>

#include "core/model/codec/common.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/netcheck/view_digest.hpp"
#include "daemon/transport/network_report.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {
namespace {

// A node gives up on its drivers after 10 s.
constexpr std::chrono::seconds kNodesAnswerLimit{12};
constexpr std::chrono::seconds kLeaderAnswerLimit{15};
// Limit for all nodes' findings combined. A reply to another manager is limited to 4 MiB.
constexpr size_t kFindingsBytesMax = 2 << 20;

// Past the limit, a node keeps only the most severe state of its findings, without their text.
void limit_findings(netcheck::Reports& reports) {
  using State = netcheck::Finding::State;
  size_t bytes = 0;
  for (netcheck::NodeReport& report : reports) {
    std::set<State> states;
    for (const netcheck::Finding& one : report.findings) {
      bytes += sizeof one + one.network.size() + one.text.size();
      states.insert(one.state);
    }
    if (bytes <= kFindingsBytesMax) continue;
    report.findings.clear();
    states.erase(State::repaired);
    if (states.empty()) continue;
    report.findings.push_back({"", "too much to list: see this node's log", *states.begin()});
  }
}

// The state of one node in one check.
struct NetworkQuestion {
  void ask(const model::Node& node, const netcheck::ViewDigests& all_topics) {
    report = {node.id, node.description.hostname};
    if (node.status.state == model::NodeState::down) return give_up("the node is down");
    if (!session || session->ended) return give_up("the node isn't connected to the leader");
    if (!session->checks_networks) return give_up("the node's skepd is too old for this check");
    for (const auto& [topic, digest] : all_topics) {
      if (session->feed.follows(topic)) topics.push_back(topic);
    }
    number = ++session->checks_asked;
    session->node_changed();
  }

  bool waits() const { return session && !session->ended && session->checks_answered < number; }

  void conclude(const store::View& store, const netcheck::StoreDigests& digests) {
    if (!session) return;
    if (session->checks_answered < number) {
      return give_up(session->ended ? "the node's session ended; check again"
                                    : "the node didn't answer");
    }
    report.findings = session->network_report.findings;
    for (const endpoints::Topic topic : topics) {
      if (!session->feed.follows(topic)) continue;
      if (!digests.contradict(session->network_report.views, topic)) continue;
      const store::Row<model::Network> network = topic ? store.network(topic) : nullptr;
      const std::string what = network ? "services and tasks" : "nodes and networks";
      const std::string text = "the node's list of " + what + " differs from the store";
      report.findings.push_back({network ? network->spec.name : "", text});
      session->end(text);
    }
  }

  void give_up(std::string why) {
    report.findings.push_back({"", std::move(why), netcheck::Finding::State::unchecked});
    session.reset();
  }

  std::shared_ptr<Session> session;  // null: no answer is expected
  uint64_t number = 0;
  std::vector<endpoints::Topic> topics;  // that the node followed when it was asked
  netcheck::NodeReport report;
};

}  // namespace

asio::awaitable<Result<netcheck::Reports>> NetworkChecker::check_networks(
    netcheck::NodeChoice nodes) {
  if (queue_.leading()) co_return co_await ask_nodes(std::move(nodes));
  rpc::ForwardRequest request;
  rpc::NetworkCheck* check = request.mutable_network_check();
  for (const model::NodeId node : nodes) check->add_nodes(codec::encode_id(node));
  const Result<std::string> answer =
      co_await leader_.forward(request.SerializeAsString(), kLeaderAnswerLimit);
  if (!answer) {
    // An older leader mistakes the request for a malformed write.
    const bool old = answer.error().kind == ErrorKind::invalid;
    co_return fail(ErrorKind::unavailable,
                   old ? "the leader's skepd is too old for this check" : answer.error().message);
  }
  rpc::ForwardReply reply;
  if (!reply.ParseFromString(*answer)) {
    co_return fail(ErrorKind::internal, "the leader's answer can't be decoded");
  }
  netcheck::Reports reports;
  for (const rpc::NetworkReport& one : reply.network_reports()) {
    SKEP_CO_TRY_ASSIGN(reports.emplace_back(), transport::decode_report(one));
  }
  co_return reports;
}

asio::awaitable<Result<std::string>> NetworkChecker::forwarded_check(
    const rpc::NetworkCheck& check) {
  if (!queue_.leading()) co_return fail(ErrorKind::unavailable, "the leader has changed");
  netcheck::NodeChoice nodes;
  for (const std::string& bytes : check.nodes()) {
    SKEP_CO_TRY_ASSIGN(const auto node, codec::decode_id<model::NodeId>(bytes, "node"));
    nodes.insert(node);
  }
  SKEP_CO_TRY_ASSIGN(const netcheck::Reports reports, co_await ask_nodes(std::move(nodes)));
  rpc::ForwardReply reply;
  for (const auto& report : reports) transport::encode_report(report, reply.add_network_reports());
  co_return reply.SerializeAsString();
}

asio::awaitable<Result<netcheck::ViewDigests>> NetworkChecker::store_digests() {
  const Alive alive = alive_;
  const auto digests = std::make_shared<netcheck::ViewDigests>();
  std::function<Status()> work = [digests, snapshot = queue_.store().snapshot()] {
    *digests = netcheck::digests_of(*snapshot);
    return Status();
  };
  SKEP_CO_TRY(co_await digest_work_.run(std::move(work)));
  if (alive.expired()) co_return manager_stopping();
  co_return std::move(*digests);
}

asio::awaitable<Result<netcheck::Reports>> NetworkChecker::ask_nodes(netcheck::NodeChoice nodes) {
  netcheck::StoreDigests digests;
  SKEP_CO_TRY_ASSIGN(digests.before, co_await store_digests());
  std::vector<NetworkQuestion> questions;
  queue_.store().each_node([&](const store::Row<model::Node>& node) {
    if (!nodes.empty() && !nodes.contains(node->id)) return;
    questions.push_back({dispatcher_.find_session(node->id)});
    questions.back().ask(*node, digests.before);
  });
  const Alive alive = alive_;
  const auto deadline = base::mono_now() + kNodesAnswerLimit;
  for (const NetworkQuestion& question : questions) {
    while (question.waits() && base::mono_now() < deadline) {
      co_await question.session->check_signal.changed_within(deadline - base::mono_now());
    }
  }
  if (alive.expired()) co_return manager_stopping();
  SKEP_CO_TRY_ASSIGN(digests.after, co_await store_digests());
  netcheck::Reports reports;
  for (NetworkQuestion& question : questions) {
    question.conclude(queue_.store(), digests);
    reports.push_back(std::move(question.report));
  }
  limit_findings(reports);
  co_return reports;
}

}  // namespace skep::manager
