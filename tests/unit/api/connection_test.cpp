// Tests how connections end. A connection with unread client data ends with EOF, not a reset. A
// request that is forbidden or stalls isn't waited for.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <catch2/catch.hpp>
#include <string>

#include "daemon/api/http/http.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

const std::string kMore(100'000, 'x');  // more than one read, less than the socket buffer

std::string after_head(const std::string& answer) {
  return answer.substr(answer.find("\r\n\r\n") + 4);
}

TEST_CASE("an exec that doesn't read its input ends with its output") {
  ApiWorld world;
  world.exec_output = "one line\n";
  const std::string request =
      "POST /v1.47/exec/e1/start HTTP/1.1\r\nHost: skep\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
      "Content-Length: 12\r\n\r\n{\"Tty\":true}";
  CHECK(after_head(world.ask_over_socket(request + kMore)) == "one line\n");
}

// docker-py starts an exec that was made with a terminal as if it had none.
TEST_CASE("an exec's output is framed unless its start request sets Tty") {
  ApiWorld world;
  world.exec_output = "one line\n";
  const std::string answer = world.ask_over_socket(
      "POST /v1.47/exec/e1/start HTTP/1.1\r\nHost: skep\r\nConnection: Upgrade\r\n"
      "Upgrade: tcp\r\nContent-Length: 2\r\n\r\n{}");
  CHECK(after_head(answer) == std::string("\x01\0\0\0\0\0\0\x09", 8) + "one line\n");
}

// An exception used to leave the client waiting.
TEST_CASE("a stream whose handler fails or throws ends at once, without its last chunk") {
  ApiWorld world;
  world.add_container("c1");
  const auto copied = [&world](const std::string& path) {
    return after_head(
        world.ask_over_socket("GET /containers/c1/archive?path=" + path + " HTTP/1.1\r\n\r\n"));
  };
  CHECK(copied("/") == "3\r\ntar\r\n0\r\n\r\n");
  CHECK(copied("/fails") == "3\r\ntar\r\n");
  CHECK(copied("/throws") == "3\r\ntar\r\n");
}

TEST_CASE("a request rejected before it is fully read gets the reason") {
  ApiWorld world;
  const std::string long_head =
      "GET /_ping HTTP/1.1\r\nHost: skep\r\nX-Long: " + std::string(1'100'000, 'x') + "\r\n\r\n" +
      kMore;
  CHECK(after_head(world.ask_over_socket(long_head)) ==
        "{\"message\":\"the request's header is larger than 1 MiB\"}");
  const std::string answer = world.ask_over_socket("no HTTP\r\n\r\n" + kMore);
  CHECK(answer.find("not an HTTP request") != std::string::npos);
  CHECK(answer.ends_with("}"));
}

TEST_CASE("a request that its role may not send is refused before its body is read") {
  ApiWorld world;
  world.principal = {"user:ann", model::Role::read};
  const std::string answer = world.ask_over_socket(
      "POST /skep/v1/snapshot/restore HTTP/1.1\r\nExpect: 100-continue\r\n"
      "Content-Length: 900000000\r\n\r\nGET /_ping HTTP/1.1\r\n\r\n");
  CHECK(answer.starts_with("HTTP/1.1 403 "));
  CHECK(answer.ends_with("has the role read\"}"));  // the body isn't taken for a request
}

TEST_CASE(
    "the role read can't make the daemon buffer much, in a header, a body or a chunk's line") {
  ApiWorld world;
  world.principal = {"user:ann", model::Role::read};
  for (const char* begun :
       {"X-Long: ", "Content-Length: 100000\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n1;"}) {
    CHECK_THAT(world.ask_over_socket(std::string("GET /_ping HTTP/1.1\r\n") + begun + kMore),
               Catch::EndsWith(" is larger than 64 KiB\"}"));
  }
}

TEST_CASE("a request that stops halfway is refused, although its client stays") {
  const std::string half = GENERATE(as<std::string>(), "GET /_ping HTTP/1.1\r\nHo",
                                    "POST /auth HTTP/1.1\r\nContent-Length: 9\r\n\r\n{");
  ApiWorld world;
  auto client = world.connect();
  asio::write(client, asio::buffer(half));
  std::string answer;
  asio::async_read(client, asio::dynamic_buffer(answer),
                   [&](const boost::system::error_code&, size_t) { client.close(); });
  world.loop().restart();
  world.loop().run();
  CHECK(after_head(answer) == "{\"message\":\"the rest of the request didn't arrive\"}");
}

// --- raw requests
//
// Tests raw HTTP requests, exactly as clients send them.

std::string status_of(const std::string& answer) {
  return answer.substr(0, answer.find("\r\n"));
}

TEST_CASE("the target of a request line may name a scheme and a host") {
  CHECK(path_and_query("/info?x=http://y") == "/info?x=http://y");
  CHECK(path_and_query("http://host:80/v1.47/info?a=b") == "/v1.47/info?a=b");
  CHECK(path_and_query("HTTP://host/info") == "/info");
  CHECK(path_and_query("https://host/info") == "/info");
  CHECK(path_and_query("http:/info") == "/info");
  CHECK(path_and_query("http://host?a=b") == "?a=b");
  CHECK(path_and_query("http://host") == "");
}

TEST_CASE("a request in absolute form is served, over HTTP/1.0 without a host too") {
  ApiWorld world;
  const std::string absolute = world.ask_over_socket(
      "GET http://host/_ping HTTP/1.1\r\nHost: host\r\nConnection: close\r\n\r\n");
  CHECK(status_of(absolute) == "HTTP/1.1 200 OK");
  // As npm's systeminformation sends it. It reads to the end of the connection.
  const std::string old = world.ask_over_socket("GET http:/_ping HTTP/1.0\r\n\r\n");
  CHECK(status_of(old) == "HTTP/1.1 200 OK");
  CHECK(old.ends_with("\r\n\r\nOK"));
  const std::string kept =
      world.ask_over_socket("GET /_ping HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
  CHECK(kept.find("Connection: close") != std::string::npos);
}

TEST_CASE("request headers are limited to one mebibyte") {
  ApiWorld world;
  const auto ask = [&](size_t query_bytes, const std::string& fields) {
    return world.ask_over_socket("GET /_ping?x=" + std::string(query_bytes, 'x') + " HTTP/1.1\r\n" +
                                 fields + "Connection: close\r\n\r\n");
  };
  CHECK(status_of(ask(1'000'000, "")) == "HTTP/1.1 200 OK");
  const std::string too_long = ask(1'100'000, "");
  CHECK(status_of(too_long) == "HTTP/1.1 413 Payload Too Large");
  CHECK(too_long.find("the request's header is larger than 1 MiB") != std::string::npos);
  // Beast would throw an uncaught exception for fields this long. dockerode sends the second one.
  CHECK(status_of(ask(1, "X-Long: " + std::string(70'000, 'x') + "\r\n")) == "HTTP/1.1 200 OK");
  CHECK(status_of(ask(1, "X-Registry-Auth: " + std::string(200'000, 'x') + "\r\n")) ==
        "HTTP/1.1 200 OK");
}

TEST_CASE("an image that can't be pulled as requested isn't replaced by another") {
  ApiWorld world;
  const Response all_tags = world.ask("POST", "/images/create?fromImage=httpd");
  CHECK(told(all_tags) ==
        "501 not implemented yet: pulling all tags of httpd; name one, such as httpd:latest");
  const Response foreign =
      world.ask("POST", "/images/create?fromImage=httpd&tag=2&platform=linux/other");
  CHECK(told(foreign).starts_with("501 not implemented yet: pulling for linux/other on a node of"));
}

TEST_CASE("an exec starts after the headers are sent, so a failure appears in the stream") {
  ApiWorld world;
  world.exec_refusal = Error{ErrorKind::unavailable, "the runtime is away"};
  const auto start = [&](const std::string& body, const std::string& fields) {
    return world.ask_over_socket("POST /exec/e/start HTTP/1.1\r\n" + fields + "Content-Length: " +
                                 std::to_string(body.size()) + "\r\n\r\n" + body);
  };
  const std::string upgraded = start("{}", "Connection: Upgrade\r\nUpgrade: tcp\r\n");
  CHECK(status_of(upgraded) == "HTTP/1.1 101 UPGRADED");
  CHECK(upgraded.ends_with("the runtime is away\r\n"));
  const std::string detached = start(R"({"Detach":true})", "Connection: close\r\n");
  CHECK(status_of(detached) == "HTTP/1.1 503 Service Unavailable");
}

}  // namespace
}  // namespace skep::api::test
