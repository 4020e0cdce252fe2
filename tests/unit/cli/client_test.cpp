// Tests addresses, the choice of a daemon, the HTTP client, and which requests fail over.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <thread>

#include "cli/client/daemon.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sockets.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::cli {

TEST_CASE("an address is completed, and nothing in it can reach a shell or pose as an option") {
  CHECK(DaemonAddress::parse("/a.sock").value().url == "unix:///a.sock");
  CHECK(DaemonAddress::parse("m1:99").value().url == "tcp://m1:99");
  CHECK(DaemonAddress::parse("tcp://[::1]/", TlsSettings()).value().url == "tcp://[::1]:2376");
  const DaemonAddress full = DaemonAddress::parse("ssh://a@b.c@[::1]:22/run/x.sock").value();
  CHECK(full.machine.user == "a@b.c");
  CHECK(full.machine.host == "::1");
  CHECK(full.socket == "/run/x.sock");
  for (const char* bad : {"", "m1", "unix://a", "http://m1", "ssh://", "ssh://-oX", "ssh://-l@m1",
                          "ssh://a:secret@m1", "ssh://m1:65536", "ssh://m1/a;b", "ssh://`a`",
                          "ssh://@m1", "ssh://[]", "tcp://a@m1", "tcp://m1/path"}) {
    CAPTURE(bad);
    CHECK_FALSE(DaemonAddress::parse(bad).has_value());
  }
}

TEST_CASE("flags, variables and contexts have docker's precedence") {
  const testing::TemporaryFolder folder;
  const auto forget = [] {
    for (const char* name : {"SKEP_HOST", "DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG",
                             "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH"})
      unsetenv(name);
  };
  const auto chosen = [](const std::string& host = "", const ConnectionFlags& flags = {}) {
    const Result<Destination> found = choose_destination(host, flags);
    return found ? found->context.hosts.front() : found.error().message;
  };
  forget();
  setenv("DOCKER_CONFIG", folder.path().c_str(), 1);
  os::must(os::write_file(folder.file("config.json"), R"({"credsStore":"kept"})"));
  for (const std::string name : {"current", "variable", "flag"})
    REQUIRE(save_context({name, {"ssh://" + name, "ssh://second"}}).has_value());
  CHECK(chosen() == kLocalHost);
  REQUIRE(use_context("current").has_value());
  CHECK(chosen() == "ssh://current");
  CHECK(chosen("", {"default"}) == kLocalHost);
  setenv("DOCKER_CONTEXT", "variable", 1);
  CHECK(chosen() == "ssh://variable");
  setenv("DOCKER_HOST", "/docker", 1);
  CHECK(chosen() == "/docker");
  setenv("SKEP_HOST", "/skep", 1);
  CHECK(chosen() == "/skep");
  CHECK(chosen("/host") == "/host");
  CHECK(chosen("", {"flag"}) == "ssh://flag");
  CHECK(chosen("ssh://second", {"flag"}) == "ssh://second");
  CHECK_THAT(chosen("/host", {"flag"}), Catch::Contains("must be one of its managers"));
  CHECK_THAT(chosen("/host", {.tls = true}), Catch::Contains("the TLS flags need"));
  setenv("DOCKER_TLS_VERIFY", "1", 1);
  CHECK_THAT(chosen("m1:1"), Catch::Contains("ca.pem: No such file"));
  CHECK_FALSE(choose_destination("m1:1", {.tls_verify = false}).value().context.tls.value().verify);
  REQUIRE(remove_context("current").has_value());
  CHECK(os::read_or_empty(folder.file("config.json")) == "{\n    \"credsStore\": \"kept\"\n}\n");
  forget();
}

TEST_CASE("a context that docker has pointed elsewhere loses its managers") {
  const Context context = parse_context(R"({"Metadata":{"skep.hosts":["ssh://a","ssh://b"]},
    "Endpoints":{"docker":{"Host":"ssh://other"}}})")
                              .value();
  CHECK(context.hosts == std::vector<std::string>{"ssh://other"});
  CHECK_FALSE(context.made_by_skep);
}

TEST_CASE("a response that is cut short or isn't HTTP is an error") {
  const auto outcome = [](const std::string& answer) {
    os::SocketPair ends = os::must(os::socket_pair(SOCK_STREAM));
    os::must(os::write_all(ends.theirs.get(), answer, "the answer"));
    ::shutdown(ends.theirs.get(), SHUT_WR);
    HttpCall call(Connection(std::move(ends.ours)), "h", Method::get, "/a\r\nb", {}, {});
    const Status read = call.read_all();
    CHECK(os::must(os::read_up_to(ends.theirs.get(), 14, "the request")) == "GET /a%0D%0Ab ");
    return read ? call.response().body : read.error().message;
  };
  const std::string ok = "HTTP/1.1 200 OK\r\n";
  const std::string chunk = ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n";
  CHECK(outcome(chunk + "0\r\n\r\n") == "ab");
  CHECK(outcome(ok + "\r\nto the end") == "to the end");
  for (const std::string& cut :
       {std::string(), ok, chunk, ok + "Content-Length: 99999999999\r\n\r\na"})
    CHECK(outcome(cut) == "it closed before the answer was complete");
  CHECK(outcome("Welcome!\n" + ok + "\r\n").starts_with("the answer isn't HTTP: Welcome!"));
  CHECK(outcome(chunk + std::string(110'000, '0')).starts_with("the answer isn't HTTP"));
}

TEST_CASE("a change whose answer is lost is not sent to the next manager") {
  const testing::TemporaryFolder folder;
  const Context context{.hosts = {folder.file("down"), folder.file("dies"), folder.file("next")}};
  const Descriptor dies = os::must(os::listen_unix(context.hosts[1], SOCK_STREAM));
  const Descriptor next = os::must(os::listen_unix(context.hosts[2], SOCK_STREAM | SOCK_NONBLOCK));
  const std::jthread answers_only_gets([&] {
    const Descriptor client(::accept(dies.get(), nullptr, nullptr));
    ::shutdown(dies.get(), SHUT_RDWR);
    for (char request[4096]; ::read(client.get(), request, sizeof request) > 0 && *request == 'G';)
      os::must(os::write_all(client.get(), "HTTP/1.1 204 OK\r\n\r\n", "the answer"));
  });
  const Result<Response> lost =
      EngineClient::open(context, DaemonKind::skep).value().request(Method::post, "/x");
  REQUIRE_FALSE(lost.has_value());
  CHECK(lost.error().kind == ErrorKind::unknown_outcome);
  CHECK(::accept(next.get(), nullptr, nullptr) < 0);
}

}  // namespace skep::cli
