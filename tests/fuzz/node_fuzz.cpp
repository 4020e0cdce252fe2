// Fuzzes a node's answers to a manager, through the real API from the client's socket to the
// tunnel.
//
// The first byte selects the client's request: 'a' is the first. The rest is what the node answers.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/identity_text.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/log.hpp"
#include "tests/fuzz/answers.hpp"
#include "tests/unit/api/api_world.hpp"
#include "tests/unit/store/rows.hpp"

namespace skep::api::test {
namespace {

// This manager leads. The node "two" runs the one task of the service web.
struct FuzzedCluster : ApiWorld {
  FuzzedCluster() {
    base::set_log_level("error");
    model::Node node = skep::test::node(2, "", "two");
    node.status.state = model::NodeState::ready;
    node.manager.emplace();  // so that the node is asked for audit events
    task.service_name = "web";
    task.node = node.id;
    task.desired = task.status.state = model::TaskState::running;
    task.status.container = model::ContainerStatus{agent::container_id_of(task.id), 1};
    skep::test::apply(cluster.store, skep::test::at(1), [&](store::Draft& draft) {
      draft.put(model::Cluster{.id = {{1, 1}}});
      draft.put(node);
      draft.put_spec({task.service, 1}, skep::test::spec("web"));
      draft.put(skep::test::service(1, "web"));
      draft.put(task);
    });
    cluster.membership.is_manager = true;
    cluster.leader = cluster.membership.node = {{3, 1}};
    cluster.open_tunnel = [this](model::NodeId) -> Result<transport::OwnedTunnel> {
      ++tunnels;
      auto ends = transport::local_tunnel(loop().get_executor());
      async::spawn(loop().get_executor(), play_node(std::move(ends.second)));
      return Result<transport::OwnedTunnel>(std::move(ends.first));
    };
  }

  asio::awaitable<void> play_node(transport::OwnedTunnel tunnel) {
    const Status written = co_await tunnel->write(answer);
    if (written) tunnel->end_output();
    co_await tunnel->wait_until_gone();
  }

  model::Task task = skep::test::task(1, 1, 1);
  std::string answer;
  size_t tunnels = 0;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  static FuzzedCluster world;
  const std::string requests[] = {"POST /skep/v1/net/check",
                                  "GET /skep/v1/stats",
                                  "GET /skep/v1/stats/history?node=two",
                                  "GET /skep/v1/status",
                                  "GET /services/web/logs?stdout=1&timestamps=1&details=1",
                                  R"(GET /events?since=1&until=2&filters={"type":["audit"]})",
                                  "GET /containers/" + world.task.id.str() + "/json",
                                  "GET /containers/web.1/logs"};
  world.answer = fuzz::as_http_answer(fuzz::with_nesting(data + 1, size - 1));
  world.tunnels = 0;
  const std::string& request = requests[static_cast<uint8_t>(data[0] - 'a') % std::size(requests)];
  const std::string told = world.ask_over_socket(request + " HTTP/1.1\r\n\r\n");
  SKEP_ASSERT(world.tunnels > 0, "the request reaches the node");
  const bool is_passed_on = request.starts_with("GET /containers");
  SKEP_ASSERT(is_passed_on || told.starts_with("HTTP/1.1 200"),
              "one node can't fail a request about the cluster");
  return 0;
}

}  // namespace skep::api::test
