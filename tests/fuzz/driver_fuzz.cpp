// Fuzzes a driver's replies and stream items, through the daemon's typed clients.
//
// The first byte selects the call, and the rest is the reply. This file takes the place of
// plugin.cpp.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include "daemon/agent/images/image_config.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/drivers/config_view.hpp"
#include "daemon/drivers/content_driver.hpp"
#include "daemon/drivers/network_driver.hpp"
#include "daemon/drivers/plugin.hpp"
#include "daemon/drivers/runtime_driver.hpp"
#include "daemon/drivers/volume_driver.hpp"
#include "tests/fuzz/answers.hpp"

// Logging is off, because each malformed stream item would write a line.
void skep::base::log(LogLevel, std::string_view, std::string_view) {}

namespace skep::drivers {
namespace {

using boost::asio::awaitable;

std::string fuzzed_reply;

// Makes the chosen call; there is a call for each parser of replies. The fuzzed text also serves as
// the opaque JSON that the daemon passes back to a driver, such as a handle.
awaitable<void> make_fuzzed_call(uint8_t choice) {
  Result<std::unique_ptr<Plugin>> begun =
      co_await Plugin::begin(PluginConfig(), PluginEnvironment());
  Plugin& plugin = **begun;
  RuntimeDriver runtime(plugin);
  ContentDriver content(&plugin, "");
  FilesDriver files(&plugin, "");
  NetworkDriver network(plugin);
  BalancerDriver balancer(plugin);
  VolumeDriver volume(plugin);
  const model::ClusterVolume shared;
  const model::VolumeStep step{.action = model::VolumeAction::create};
  // clang-format off
  switch (choice % 32) {
    case 0: co_await runtime.fingerprint([](RuntimeHealth) {}); break;
    case 1: co_await runtime.create({}); break;
    case 2: co_await runtime.start(""); break;
    case 3: co_await runtime.wait(""); break;
    case 4: co_await runtime.list(); break;
    case 5: co_await runtime.attach_open(""); break;
    case 6: co_await runtime.image_pull("", {}, [](PullProgress) {}); break;
    case 7: co_await runtime.image_list(); break;
    case 8: co_await runtime.image_remove("", {}); break;
    case 9: co_await runtime.image_resolve("", {}); break;
    case 10: co_await content.manifest(""); break;
    case 11: co_await content.space(); break;
    case 12: co_await files.stat({}); break;
    case 13: co_await network.capabilities(); break;
    case 14: co_await network.create({}); break;
    case 15: co_await network.endpoint_create({}); break;
    case 16: co_await network.join({}); break;
    case 17: co_await network.check("", ""); break;
    case 18: co_await network.list(); break;
    case 19: co_await network.nodes_apply({}); break;
    case 20: co_await network.key(""); break;
    case 21: co_await network.reach({}); break;
    case 22: co_await balancer.stats(""); break;
    case 23: co_await balancer.ingress_tunnel_set("", fuzzed_reply); break;
    case 24: co_await volume.list(1, ""); break;
    case 25: co_await volume.remove("", fuzzed_reply, {}); break;
    case 26: co_await volume.publish({}); break;
    case 27: co_await volume.usage(""); break;
    case 28: co_await volume.cluster_support(); break;
    case 29: co_await volume.perform(shared, step); break;
    case 30: agent::parse_image_config(fuzzed_reply); break;
    case 31: shown_config(R"({"a":{"b":["c"]}})", fuzzed_reply); break;
  }
  // clang-format on
}

}  // namespace

Plugin::Plugin(std::shared_ptr<CallTable>, std::shared_ptr<DriverHost>, Isolation isolation)
    : isolation_(isolation) {}
Plugin::~Plugin() = default;

awaitable<Result<std::unique_ptr<Plugin>>> Plugin::begin(PluginConfig, PluginEnvironment,
                                                         std::function<void()>) {
  co_return std::unique_ptr<Plugin>(new Plugin(nullptr, nullptr, Isolation::process));
}

awaitable<Result<std::string>> Plugin::call(const host::Operation&, std::string, std::string,
                                            CallOptions options) {
  if (options.on_item) options.on_item(fuzzed_reply);
  co_return fuzzed_reply;
}

bool Plugin::has(std::string_view) const {
  return true;
}

PluginIdentity Plugin::identity() const {
  return {};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  fuzzed_reply = fuzz::with_nesting(data + 1, size - 1);
  boost::asio::io_context loop(1);
  boost::asio::co_spawn(loop, make_fuzzed_call(data[0]), [](const std::exception_ptr& thrown) {
    if (thrown) std::rethrow_exception(thrown);
  });
  loop.run();
  return 0;
}

}  // namespace skep::drivers
