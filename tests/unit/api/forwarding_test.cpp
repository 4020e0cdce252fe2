// Tests the requests that a manager forwards to a node: which ones, what arrives there, and what
// comes back. The node is a script.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/remote/forwarding.hpp"

#include <fmt/format.h>

#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "daemon/agent/identity_text.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/api/logs/task_line.hpp"
#include "daemon/base/async/spawn.hpp"
#include "tests/unit/api/api_world.hpp"
#include "tests/unit/store/rows.hpp"

namespace skep::api::test {
namespace {

const std::string kHijackHead =
    std::string("HTTP/1.1 101 UPGRADED\r\nContent-Type: ") + kMultiplexed + "\r\n\r\n";

std::string node_says(const std::string& body) {
  return "HTTP/1.1 200 OK\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
}

// This manager is "one". The service web has a task on "two" in slot 1, and an older one.
struct ForwardingWorld : ApiWorld {
  ForwardingWorld() {
    cluster.membership.is_manager = true;
    cluster.membership.node = {{3, 1}};
    change([&](store::Draft& draft) {
      draft.put(model::Cluster{.id = {{1, 1}}});
      draft.put(skep::test::node(1, "", "one"));
      draft.put(skep::test::node(2, "", "two"));
      draft.put_spec({running.service, 1}, skep::test::spec("web"));
      draft.put(skep::test::service(1, "web"));
      draft.put(running);
      draft.put(task_on_two(2, model::TaskState::failed));
    });
    cluster.open_tunnel = [this](model::NodeId node) -> Result<transport::OwnedTunnel> {
      if (node != running.node) return fail(ErrorKind::unavailable, "the node is down");
      auto ends = transport::local_tunnel(loop().get_executor());
      async::spawn(loop().get_executor(), play_node(std::move(ends.second)));
      return Result<transport::OwnedTunnel>(std::move(ends.first));
    };
  }

  static model::Task task_on_two(uint64_t number, model::TaskState state) {
    model::Task task = skep::test::task(number, 1, 1);
    task.service_name = "web";
    task.node = {{3, 2}};
    task.status.state = state;
    task.status.container = model::ContainerStatus{agent::container_id_of(task.id)};
    return task;
  }

  // Plays the node: sends `reply`, then `late_reply`. After a hijack it reads all input between the
  // two.
  asio::awaitable<void> play_node(transport::OwnedTunnel tunnel) {
    Result<std::optional<std::string>> piece = co_await tunnel->read();
    received += piece.value().value_or("");
    Status written = co_await tunnel->write(reply);
    while (reply.starts_with(kHijackHead) && piece.value()) {
      piece = co_await tunnel->read();
      received += piece.value().value_or("");
    }
    if (written) written = co_await tunnel->write(late_reply);
    if (written && !breaks_off) tunnel->end_output();
  }

  // Sends a request, and returns the status and the body of the response.
  std::string send(const std::string& line, const std::string& rest = "\r\n") {
    const std::string answer = ask_over_socket(line + " HTTP/1.1\r\n" + rest);
    return answer.substr(9, 4) + answer.substr(answer.find("\r\n\r\n") + 4);
  }
  model::TaskId found(const std::string& reference) const {
    const store::Row<model::Task> task = find_container_task(cluster.store, reference).value();
    return task ? task->id : model::TaskId();
  }

  const model::Task running = task_on_two(1, model::TaskState::running);
  const std::string container = agent::container_id_of(running.id);
  std::string reply = node_says("{}");
  std::string late_reply;
  bool breaks_off = false;
  std::string received;
};

TEST_CASE_METHOD(ForwardingWorld, "a task's container has many names, but no short prefix is one") {
  for (const std::string& name : {container, container.substr(0, 6), running.id.str(),
                                  "/" + model::task_name(running), std::string("web.1")}) {
    CHECK(found(name) == running.id);
  }
  for (const std::string& name : {container.substr(0, 5), std::string("web"), std::string("web.2"),
                                  std::string("web.nobody")}) {
    CHECK(found(name).none());
  }
}

TEST_CASE_METHOD(ForwardingWorld,
                 "a prefix of two tasks is refused, and a node can't claim an id") {
  model::Task twin = task_on_two(3, model::TaskState::running);
  twin.id = running.id;
  ++twin.id.bits.low;
  twin.status.container->container_id = container;
  change([&](store::Draft& draft) { draft.put(twin); });
  CHECK(found(container) == running.id);
  CHECK_THAT(send("GET /tasks/" + twin.id.str()), Catch::Contains(agent::container_id_of(twin.id)));
  CHECK(send("GET /containers/" + running.id.str().substr(0, 8) + "/json")
            .starts_with("400 {\"message\":\"Multiple"));
}

TEST_CASE_METHOD(ForwardingWorld, "a forwarded request keeps its version, query and body") {
  CHECK(send("POST /v1.41/containers/web.1/exec?a=%20", "Content-Length: 2\r\n\r\n[]") == "200 {}");
  CHECK(received.starts_with("POST /v1.41/containers/" + container + "/exec?a=%20 HTTP/1.1\r\n"));
  CHECK(received.ends_with("\r\n\r\n[]"));
  CHECK(send("GET /containers/web.2/json") == R"(404 {"message":"No such container: web.2"})");
}

TEST_CASE_METHOD(ForwardingWorld, "any request can name its node, once, and within its role") {
  CHECK(send("GET /skep/v1/nodes/two/engine/volumes") == "200 {}");
  CHECK(received.starts_with("GET /volumes HTTP/1.1\r\n"));
  CHECK(send("GET /skep/v1/nodes/one/engine/info") ==
        R"(503 {"message":"node one: the node is down"})");
  CHECK(send("GET /skep/v1/nodes/six/engine/info").starts_with("404"));
  CHECK(send("GET /skep/v1/nodes/two/engine/skep/v1/nodes/two/engine/info").starts_with("404"));
  principal.role = model::Role::read;
  CHECK(send("POST /skep/v1/nodes/two/engine/swarm/leave").starts_with("403"));
}

TEST_CASE_METHOD(ForwardingWorld,
                 "inspecting a task's id gives the fields of its container and its own") {
  reply = node_says(R"({"Id":")" + container + "\"}");
  const auto both =
      nlohmann::json::parse(send("GET /containers/" + running.id.str() + "/json").substr(4));
  CHECK(both.value("Id", "") == container);
  CHECK(both.value("NodeID", "") == running.node.str());
  CHECK_FALSE(both.contains("ID"));

  cluster.open_tunnel = nullptr;  // the client then asks for the task alone
  CHECK(send("GET /containers/" + running.id.str() + "/json").starts_with("404"));
  CHECK(send("GET /containers/web.1/json").starts_with("500"));
}

TEST_CASE_METHOD(ForwardingWorld,
                 "a forwarded exec gets the end of its input, and reports a break") {
  const std::string start = "POST /exec/" + agent::new_exec_id(running.node).value() + "/start";
  const std::string input = "Upgrade: tcp\r\n\r\ninput";
  reply = kHijackHead + framed(false, "early");
  late_reply = framed(false, "late");
  CHECK(send(start, input) == "101 " + framed(false, "early") + framed(false, "late"));
  CHECK(received.ends_with("\r\n\r\ninput"));

  late_reply.pop_back();
  breaks_off = true;
  const std::string error = error_frame("node two: the connection was closed at the other end");
  CHECK(send(start, input) == "101 " + framed(false, "early") + error);
}

TEST_CASE_METHOD(ForwardingWorld, "an exec's inspection names only a container of its node") {
  const std::string exec = agent::new_exec_id(running.node).value();
  const std::string claimed = GENERATE(true, false) ? container : std::string(64, 'a');
  reply =
      node_says(R"({"ID":"x","containerid":"x","ExitCode":3,"ContainerID":")" + claimed + "\"}");
  const nlohmann::json expected = {
      {"ID", exec}, {"ContainerID", claimed == container ? container : ""}, {"ExitCode", 3}};
  CHECK(send("GET /exec/" + exec + "/json") == "200 " + expected.dump());
  reply = node_says("[]");
  CHECK(send("GET /exec/" + exec + "/json").starts_with("503"));
}

TEST_CASE_METHOD(ForwardingWorld, "a stream that breaks off doesn't get a proper end") {
  reply = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n";
  CHECK(send("GET /containers/web.1/logs") == "200 2\r\nab\r\n");
  reply += "0\r\n\r\n";
  CHECK(send("GET /containers/web.1/logs") == "200 2\r\nab\r\n0\r\n\r\n");
}

// Answers with `lines` lines of the task, and counts those that the tunnel has taken.
asio::awaitable<void> play_log(transport::OwnedTunnel tunnel, model::TaskId task, int lines,
                               int* taken) {
  TaskLine line;
  line.task = task;
  line.text.assign(1000, '#');
  std::string record;
  encode_task_line(line, &record);
  const std::string head =
      fmt::format("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", lines * record.size());
  Status written = co_await tunnel->write(head);
  for (; lines > 0 && written; --lines, ++*taken) written = co_await tunnel->write(record);
}

TEST_CASE_METHOD(ForwardingWorld, "a stalled reader of a service's logs holds few lines a node",
                 "[endurance]") {
  constexpr int kNodes = 200, kLines = 30;
  std::map<model::NodeId, model::TaskId> tasks;
  change([&](store::Draft& draft) {
    for (uint64_t number = 2; number < kNodes + 2; ++number) {
      model::Task task = task_on_two(number, model::TaskState::failed);
      task.node = {{3, number}};
      tasks[task.node] = task.id;
      draft.put(task);
    }
  });
  int taken = 0;
  cluster.open_tunnel = [&](model::NodeId node) -> Result<transport::OwnedTunnel> {
    auto ends = transport::local_tunnel(loop().get_executor());
    async::spawn(loop().get_executor(),
                 play_log(std::move(ends.second), tasks.at(node), kLines, &taken));
    return Result<transport::OwnedTunnel>(std::move(ends.first));
  };
  asio::local::stream_protocol::socket client = connect();
  const std::string request =
      "GET /services/web/logs?stdout=1 HTTP/1.1\r\nConnection: close\r\n\r\n";
  asio::write(client, asio::buffer(request));
  loop().restart();
  while (taken == 0) REQUIRE(loop().run_one_for(std::chrono::seconds(10)) == 1);
  loop().poll();
  CHECK(taken < kNodes * 12);

  std::string answer;
  asio::async_read(client, asio::dynamic_buffer(answer),
                   [&](boost::system::error_code, size_t) { client.close(); });
  loop().run();
  CHECK(std::ranges::count(answer, '#') == kNodes * kLines * 1000);
}

// With a redirect, a node of Kubernetes could make a client attack other nodes (CVE-2020-8559).
TEST_CASE_METHOD(ForwardingWorld, "a node's redirect, nonsense or silence is an error") {
  for (const std::string& answer :
       {std::string("HTTP/1.1 307 X\r\nLocation: /swarm/leave\r\nContent-Length: 0\r\n\r\n"),
        "HTTP/1.1 200 OK\r\nX: " + std::string(100'000, 'x'), std::string("hello\r\n\r\n"),
        std::string()}) {
    reply = answer;
    CHECK(send("POST /containers/web.1/kill").starts_with(R"(503 {"message":"node two: )"));
  }
}

TEST_CASE_METHOD(ForwardingWorld,
                 "net check names silent nodes, escapes findings and repairs a wrong view") {
  const auto findings = [&](size_t node) {
    const auto all = nlohmann::json::parse(send("POST /skep/v1/net/check").substr(4));
    return all.at("nodes").at(node).at("findings").at(0).at("text").get<std::string>();
  };
  CHECK(findings(0) == "the node is down");
  CHECK(findings(1) ==
        "the node is faulty: its report can't be read; see its log, or remove the node");
  reply = node_says(R"({"findings":[{"network":"","text":"a\nb","state":"present","age_ms":0}]})");
  CHECK(findings(1) == "a\\nb");
  reply = node_says(std::string(1 << 20, ' '));
  CHECK(findings(1).starts_with("its answer is larger than"));
  CHECK(received.find("/session/renew") == std::string::npos);
  reply = node_says(R"({"findings":[],"views":{")" + model::NetworkId().str() + R"(":1}})");
  CHECK(findings(1) == "the node's list of nodes and networks differs from the store");
  CHECK(received.find("POST /skep/v1/session/renew") != std::string::npos);
}

}  // namespace
}  // namespace skep::api::test
