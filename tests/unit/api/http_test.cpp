// Tests raw HTTP requests, exactly as clients send them.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <string>

#include "daemon/api/http/http.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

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
