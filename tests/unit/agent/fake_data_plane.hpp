// In-memory fakes of an overlay driver, a balancer and a resolver that follow the contracts.
//
// They outlive the agent, as the kernel's state and skep-dns do.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "tests/unit/agent/world.hpp"

namespace skep::agent::test {

template <class Entry, std::string Entry::*Key>
struct FakeSet {
  Result<int64_t> apply(const drivers::NumberedChange<Entry>& change) {
    if (change.generation <= generation) return generation;
    if (change.base_generation == 0) {
      entries.clear();
    } else if (change.base_generation != generation) {
      return fail(ErrorKind::precondition, "another base");
    }
    for (const Entry& entry : change.upsert) entries[entry.*Key] = entry;
    for (const std::string& key : change.remove) entries.erase(key);
    last = change;
    return generation = change.generation;
  }

  int64_t generation = 0;
  std::map<std::string, Entry> entries;
  drivers::NumberedChange<Entry> last;
};

struct FakeOverlay final : FakeNetwork {
  Reply<drivers::CreatedNetwork> create(drivers::CreateNetwork request) override {
    if (request.encryption && !encryption_error.empty())
      co_return fail(ErrorKind::unavailable, encryption_error);
    inner_addresses[request.network] = request.encryption ? request.encryption->address : "";
    co_return co_await FakeNetwork::create(std::move(request));
  }
  Reply<void> remove(std::string network) override {
    networks.erase(network);
    peers.erase(network);
    co_return Status();
  }
  Reply<int64_t> peers_apply(std::string network,
                             drivers::NumberedChange<drivers::Peer> change) override {
    if (!refusal.empty()) co_return fail(ErrorKind::internal, refusal);
    co_return peers[network].apply(change);
  }
  Reply<int64_t> nodes_apply(drivers::NumberedChange<drivers::ClusterNode> change) override {
    co_return nodes.apply(change);
  }
  Reply<int64_t> vips_apply(std::string,
                            drivers::NumberedChange<drivers::VirtualIp> change) override {
    co_return vips.apply(change);
  }
  Reply<std::string> ingress_tunnel(std::string) override { co_return std::string("{}"); }
  Reply<drivers::NodeKey> key(std::string name) override {
    const drivers::NodeKey own{name, encryption_error};
    co_return own;
  }

  std::string refusal;                                 // of peers; empty: accepted
  std::string encryption_error;                        // to encryption; empty: none
  std::map<std::string, std::string> inner_addresses;  // by network; empty: it is clear
  std::map<std::string, FakeSet<drivers::Peer, &drivers::Peer::endpoint>> peers;
  FakeSet<drivers::ClusterNode, &drivers::ClusterNode::node> nodes;
  FakeSet<drivers::VirtualIp, &drivers::VirtualIp::service> vips;
};

struct FakeBalancer final : drivers::BalancerDriver {
  using Service = drivers::LbService;

  Reply<void> endpoint_attach(drivers::BalancerEndpoint endpoint) override {
    attached.insert(endpoint.endpoint);
    co_return Status();
  }
  Reply<void> endpoint_detach(std::string, std::string endpoint) override {
    attached.erase(endpoint);
    co_return Status();
  }
  Reply<int64_t> apply(std::string scope, drivers::NumberedChange<Service> change) override {
    if (!refusal.empty()) co_return fail(ErrorKind::unavailable, refusal);
    co_return scopes[scope].apply(change);
  }
  Reply<void> cut(std::string, std::string task) override {
    cuts.insert(task);
    co_return Status();
  }
  Reply<void> release(std::string scope) override {
    if (before_release) SKEP_CO_TRY(before_release());
    scopes.erase(scope);
    co_return Status();
  }
  Reply<std::vector<std::string>> check(std::string scope) override {
    if (!scopes.contains(scope)) co_return fail(ErrorKind::not_found, "no such scope");
    co_return std::vector<std::string>();
  }
  Reply<drivers::BalancerStats> stats(std::string) override {
    co_return drivers::BalancerStats{tables};
  }
  Reply<void> ingress_tunnel_set(std::string, std::string) override { co_return Status(); }
  Reply<void> restore_from(drivers::RestoreSource from) override {
    source = std::move(from);
    if (const auto ids = source().ids) co_return co_await restore_done(*ids);
    co_return Status();
  }
  void forget_source() override { source = nullptr; }
  Reply<void> restore_done(std::vector<std::string> ids) override {
    std::erase_if(scopes, [&](const auto& one) { return std::ranges::count(ids, one.first) == 0; });
    co_return Status();
  }

  std::map<std::string, FakeSet<Service, &Service::service>> scopes;
  std::set<std::string> attached;
  std::set<std::string> cuts;
  std::vector<drivers::LbTableStats> tables;
  std::string refusal;  // of services; empty: accepted
  std::function<Status()> before_release;
  drivers::RestoreSource source;
};

struct FakeReservations final : ports::Reservations {
  boost::asio::awaitable<Result<ports::Reserved>> apply(ports::WantedPorts wanted) override {
    for (const auto& [port, one] : held) {
      if (!wanted.contains(port)) freed.insert(port);
    }
    held = std::move(wanted);
    ++applies;
    co_return ports::Reserved{strangers, strangers.empty()};
  }
  boost::asio::awaitable<Result<ports::Taken>> taken(std::set<model::Port>) override {
    co_return strangers;
  }
  boost::asio::awaitable<Result<std::vector<std::string>>> check() override {
    co_return std::vector<std::string>();
  }

  ports::WantedPorts held;
  std::set<model::Port> freed;  // ever
  ports::Taken strangers;
  int applies = 0;
};

// Has one zone.
struct FakeResolver final : dns::Resolver {
  void change(dns::ZoneChange change) override {
    if (change.full) records.clear();
    for (const dns::Record& record : change.upsert) records[record.key] = record;
    for (const std::string& key : change.remove) records.erase(key);
  }
  void remove_zone(const std::string&) override { records.clear(); }
  boost::asio::awaitable<Status> attach(dns::Client client) override {
    clients.insert(client.task);
    last_client = client;
    co_return Status();
  }
  void detach(const std::string& task) override { clients.erase(task); }
  boost::asio::awaitable<Result<std::vector<std::string>>> check() override { co_return drift; }
  void repair() override { drift.clear(); }
  void drop_unknown() override { ++drops; }

  std::set<std::string> lookup(const std::string& name) const {
    std::set<std::string> addresses;
    for (const auto& [key, record] : records) {
      if (std::ranges::count(record.names, name) > 0) addresses.insert(record.address.str());
    }
    return addresses;
  }

  std::map<std::string, dns::Record> records;
  std::set<std::string> clients;
  dns::Client last_client;
  std::vector<std::string> drift;
  int drops = 0;
};

}  // namespace skep::agent::test
