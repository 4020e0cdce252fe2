// Fuzzes the answers of the HTTP servers that drivers ask: registries and Docker's volume plugins.
//
// The first byte selects the reader. The rest holds one answer for each request, with '|' between
// them. The server is also the proxy for all addresses, so a redirect never leaves this machine.
// SPDX-License-Identifier: Apache-2.0
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <fstream>
#include <mutex>
#include <thread>

#include "plugins/volume-rexray/client.hpp"
#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/registry_client.hpp"
#include "sdk/os/descriptor.hpp"
#include "tests/fuzz/answers.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::fuzz {
namespace {

class ScriptedServer {
 public:
  ScriptedServer() {
    sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    auto* name = reinterpret_cast<sockaddr*>(&address);
    const int fd = listener_.get();
    SKEP_ASSERT(
        bind(fd, name, size) == 0 && listen(fd, 8) == 0 && getsockname(fd, name, &size) == 0,
        "a port is free");
    const std::string place = "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
    for (const char* variable : {"http_proxy", "https_proxy"}) setenv(variable, place.c_str(), 1);
    for (const char* variable : {"no_proxy", "NO_PROXY"}) unsetenv(variable);
    std::ofstream(plugins.file("fuzzed.spec")) << "tcp://" << place;
    thread_ = std::jthread([this] { serve(); });
  }
  ~ScriptedServer() { shutdown(listener_.get(), SHUT_RDWR); }

  void play(std::string script) {
    const std::lock_guard lock(mutex_);
    script_ = std::move(script);
  }

  const testing::TemporaryFolder plugins;

 private:
  void serve() {
    while (const Descriptor client{accept(listener_.get(), nullptr, nullptr)}) {
      std::unique_lock lock(mutex_);
      const std::string next = script_.substr(0, script_.find('|'));
      script_.erase(0, next.size() + 1);
      lock.unlock();
      const std::string answer = as_http_answer(next);
      send(client.get(), answer.data(), answer.size(), MSG_NOSIGNAL);
      shutdown(client.get(), SHUT_WR);
      for (std::array<char, 4096> request;
           recv(client.get(), request.data(), request.size(), 0) > 0;)
        continue;
    }
  }

  const Descriptor listener_{socket(AF_INET, SOCK_STREAM, 0)};
  std::mutex mutex_;
  std::string script_;
  std::jthread thread_;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  static ScriptedServer server;
  const std::string script = with_nesting(data + 1, size - 1);
  server.play(script);
  const std::chrono::seconds limit(1);
  containerd::RegistryClient registry({.url = "http://registry.invalid/v2"}, {"user", "password"},
                                      "scope", std::chrono::steady_clock::now() + limit,
                                      [] { return false; });
  volume_rexray::Client plugin("fuzzed", {server.plugins.path()}, limit);
  const std::function<void()> readers[] = {
      [&] { containerd::Manifests().describe(registry, "app", "latest", ""); },
      [&] {
        registry.put_blob("/app", {{}, [] { return [] { return std::string(); }; }});
      },
      [&] { containerd::own_manifests(containerd::parse_document(script)); },
      [&] { plugin.probe(); },
      [&] { plugin.look_up("data"); },
      [&] { plugin.change("Mount", "data", {}).text("/Mountpoint"); }};
  // A driver turns these two exceptions into the call's error.
  try {
    readers[static_cast<uint8_t>(data[0] - 'a') % std::size(readers)]();
  } catch (const sdk::Failure&) {
  } catch (const sdk::json::exception&) {
  }
  return 0;
}

}  // namespace skep::fuzz
