// Hashes each network's state, so that `net check` can compare a node's copy with the store. Uses
// FNV-1a over the entries' fields as text, which detects bugs but not tampering.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/netcheck/view_digest.hpp"

#include "core/endpoints/index.hpp"

namespace skep::netcheck {

uint64_t digest_of(const endpoints::Table& table) {
  if (table.empty()) return 0;
  constexpr uint64_t kFnvPrime = 0x100000001b3;
  uint64_t digest = 0xcbf29ce484222325;
  const auto add = [&digest](const std::vector<std::string>& fields) {
    for (const std::string& field : fields) {
      for (const unsigned char byte : field + "\n") digest = (digest ^ byte) * kFnvPrime;
    }
  };
  for (const auto* node : table.all<endpoints::NodeEntry>()) {
    add({node->id.str(), node->address.str()});
  }
  for (const auto* network : table.all<endpoints::NetworkEntry>()) {
    add({network->id.str(), network->subnet.str(), std::to_string(network->vxlan_id)});
  }
  for (const auto* service : table.all<endpoints::ServiceEntry>()) {
    add({service->id.str(), service->virtual_ip.str(), service->stack});
    add(service->names);
    for (const model::PortConfig& port : service->ports) {
      add({model::port_text({port.published, port.protocol}), std::to_string(port.target)});
    }
  }
  for (const auto* task : table.all<endpoints::TaskEntry>()) {
    add({task->id.str(), task->address.str(), task->node.address.str(), task->serves ? "1" : "0"});
  }
  return digest;
}

std::map<endpoints::Topic, endpoints::Table> topics_of(const store::View& store) {
  const endpoints::Snapshot all(store);
  std::map<endpoints::Topic, endpoints::Table> tables;
  tables[endpoints::kDirectory].apply(all.full(endpoints::kDirectory));
  store.each_network([&](const auto& row) { tables[row->id].apply(all.full(row->id)); });
  if (!tables.contains(all.ingress())) tables[all.ingress()].apply(all.full(all.ingress()));
  return tables;
}

ViewDigests digests_of(const store::View& store) {
  ViewDigests digests;
  for (const auto& [topic, table] : topics_of(store)) digests[topic] = digest_of(table);
  return digests;
}

bool StoreDigests::contradict(const ViewDigests& node, endpoints::Topic topic) const {
  const auto in = [topic](const ViewDigests& all) {
    return all.contains(topic) ? all.at(topic) : 0;
  };
  return !node.empty() && in(before) == in(after) && in(node) != in(after);
}

}  // namespace skep::netcheck
