// A correct network driver with selectable mistakes.
//
// The correct driver is the SDK's unmodified net-ip example, included without its entry point. Each
// mistake wraps one of its methods. Mistakes in kernel state are real, made with the example's
// `ip`.
// SPDX-License-Identifier: Apache-2.0
#include "skep/cpp/network.hpp"

#include <algorithm>
#include <cstdlib>
#include <mutex>

#undef SKEP_PLUGIN
#define SKEP_PLUGIN(...) static_assert(true)
#include "sdk/examples/net-ip/driver.cpp"
#include "tests/support/fakes/wrong/rewritten.hpp"
#include "tests/support/fakes/wrong/wrong.hpp"

namespace wrong_driver {

const char* const interfaces = SKEP_BASE_1 " " SKEP_NETWORK_1;
const char* const config_schema = PluginOptions().config_schema;

namespace {

class Networks final : public Bridges {
 public:
  void configure(const Fields& config, const Place& place) override {
    Bridges::configure(config, place);
    if (wrong("sweeps-before-restore-done")) Bridges::restore_done({});
  }

  void remove(const std::string& network) override {
    if (wrong("removes-only-what-it-remembers") && !knows(network)) return;
    const NetworkList before = list();
    if (wrong("removes-with-endpoints")) {
      for (const ListedEndpoint& one : before.endpoints) {
        if (one.network == network) Bridges::endpoint_remove(network, one.endpoint);
      }
    }
    if (wrong("remove-of-unknown-fails") &&
        std::ranges::find(before.networks, network, &ListedNetwork::network) ==
            before.networks.end()) {
      throw Failure(SKEP_E_INVALID, "there is no network " + network);
    }
    Bridges::remove(network);
    if (wrong("remove-keeps-its-rules") && std::system("nft add table ip kept") != 0) {
      throw Failure(SKEP_E_INTERNAL, "no table can be made");
    }
    if (!wrong("remove-keeps-the-bridge")) return;
    ip({"link", "add", bridge_of(network), "type", "bridge"});
  }

  CreatedNetwork create(const CreateNetwork& request) override {
    remember(request.network);
    return Bridges::create(request);
  }
  CreatedEndpoint endpoint_create(const CreateEndpoint& request) override;
  void endpoint_remove(const std::string& network, const std::string& endpoint) override {
    if (wrong("removes-only-what-it-remembers") && !knows(endpoint)) return;
    Bridges::endpoint_remove(network, endpoint);
  }

  std::string join(const JoinEndpoint& request) override;

  void leave(const std::string& network, const std::string& endpoint,
             const std::string& netns) override {
    if (wrong("leave-wants-the-namespace") && !netns.empty()) ip({"link"}, netns);
    if (wrong("removes-only-what-it-remembers") && !knows(endpoint)) return;
    Bridges::leave(network, endpoint, netns);
  }

  std::vector<std::string> check(const std::string& network, const std::string& endpoint) override {
    if (wrong("check-knows-everybody") && !listed(endpoint)) return {};
    std::vector<std::string> drift = Bridges::check(network, endpoint);
    if (wrong("check-sees-nothing")) drift.clear();
    if (wrong("check-always-drifts")) drift.emplace_back("something is otherwise");
    return drift;
  }

  void restore(const RestoreNetworkObject& request) override {
    if (!request.handle.is_null()) remember(request.id);
    const bool endpoint = request.handle.is_object() && request.handle.contains("address");
    if (wrong("restored-addresses-are-free") && endpoint) return;
    Bridges::restore(request);
  }

  void restore_done(const std::vector<std::string>& ids) override {
    if (wrong("never-sweeps")) return;
    Bridges::restore_done(wrong("sweeps-what-was-named") ? std::vector<std::string>() : ids);
  }

 private:
  std::optional<ListedEndpoint> listed(const std::string& endpoint) {
    for (const ListedEndpoint& one : list().endpoints) {
      if (one.endpoint == endpoint) return one;
    }
    return std::nullopt;
  }
  // Gives the endpoint the address of another endpoint on its network, if any.
  CreatedEndpoint given_twice(const CreateEndpoint& request, CreatedEndpoint reply) {
    for (const ListedEndpoint& other : list().endpoints) {
      if (other.network != request.network || other.endpoint == request.endpoint) continue;
      reply.address = other.address;
      reply.handle["address"] = other.address;
      Bridges::restore({request.endpoint, reply.handle});
      break;
    }
    return reply;
  }

  void remember(const std::string& id) {
    const std::lock_guard<std::mutex> guard(lock_);
    remembered_.insert(id);
  }
  bool knows(const std::string& id) {
    const std::lock_guard<std::mutex> guard(lock_);
    return remembered_.contains(id);
  }

  std::mutex lock_;                   // guards what follows
  std::set<std::string> remembered_;  // made or restored, by this process
};

CreatedEndpoint Networks::endpoint_create(const CreateEndpoint& request) {
  if (wrong("endpoint-create-is-not-idempotent") && listed(request.endpoint)) {
    throw Failure(SKEP_E_EXISTS, "there is an endpoint " + request.endpoint);
  }
  const bool first = !listed(request.endpoint);
  remember(request.endpoint);
  try {
    CreatedEndpoint reply = Bridges::endpoint_create(request);
    if (first && wrong("gives-an-address-twice")) return given_twice(request, std::move(reply));
    return reply;
  } catch (const Failure& failure) {
    if (failure.code() == SKEP_E_EXISTS && wrong("endpoint-takes-other-arguments")) {
      return Bridges::endpoint_create({request.network, request.endpoint});
    }
    if (failure.code() == SKEP_E_EXHAUSTED && wrong("exhausted-names-nothing")) {
      throw Failure(SKEP_E_EXHAUSTED, "no address is left");
    }
    if (failure.code() == SKEP_E_EXHAUSTED && wrong("exhausted-is-internal")) {
      throw Failure(SKEP_E_INTERNAL, failure.what());
    }
    throw;
  }
}

std::string Networks::join(const JoinEndpoint& request) {
  if (wrong("join-is-not-idempotent") && interface_exists(port_of(request.endpoint))) {
    throw Failure(SKEP_E_EXISTS, "endpoint " + request.endpoint + " has joined");
  }
  JoinEndpoint where = request;
  if (wrong("join-always-routes")) where.default_route = true;
  if (wrong("joins-the-wrong-namespace")) where.netns = "/proc/thread-self/ns/net";
  const std::string interface = Bridges::join(where);
  if (wrong("ports-are-isolated")) {
    ip({"link", "set", port_of(request.endpoint), "type", "bridge_slave", "isolated", "on"});
  }
  if (wrong("join-leaves-it-down")) ip({"link", "set", interface, "down"}, where.netns);
  if (wrong("join-without-a-route")) ip({"route", "del", "default"}, where.netns);
  if (wrong("join-without-the-address")) ip({"address", "flush", "dev", interface}, where.netns);
  return interface;
}

}  // namespace

const skep_instance* make(const skep_host* host) {
  const skep_instance* const instance = skep::sdk::make_instance<Networks>(host);
  if (instance == nullptr || !wrong("null-is-a-value")) return instance;
  return rewritten<skep_network_1, &skep_network_1::endpoint_create>(instance, SKEP_NETWORK_1,
                                                                     ":null", ":0");
}

}  // namespace wrong_driver
