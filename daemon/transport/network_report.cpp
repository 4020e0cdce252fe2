// An unknown state from a newer node is decoded as "unchecked".
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/network_report.hpp"

#include <algorithm>

#include "core/model/codec/common.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::transport {

void encode_report(const netcheck::NodeReport& report, rpc::NetworkReport* out) {
  out->set_node(codec::encode_id(report.node));
  out->set_name(report.name);
  for (const netcheck::Finding& one : report.findings) {
    rpc::NetworkFinding* finding = out->add_findings();
    finding->set_network(one.network);
    finding->set_text(one.text);
    finding->set_state(static_cast<uint32_t>(one.state));
    finding->set_age_ms(static_cast<uint32_t>(one.age.count()));
  }
  for (const auto& [topic, digest] : report.views) {
    rpc::ViewDigest* view = out->add_views();
    view->set_topic(codec::encode_id(topic));
    view->set_digest(digest);
  }
}

Result<netcheck::NodeReport> decode_report(const rpc::NetworkReport& from) {
  using State = netcheck::Finding::State;
  netcheck::NodeReport report{.name = from.name()};
  SKEP_TRY_ASSIGN(report.node, codec::decode_id_or_none<model::NodeId>(from.node(), "node"));
  for (const rpc::NetworkFinding& one : from.findings()) {
    const uint32_t state = std::min(one.state(), static_cast<uint32_t>(State::unchecked));
    report.findings.push_back({one.network(), one.text(), static_cast<State>(state),
                               std::chrono::milliseconds(one.age_ms())});
  }
  for (const rpc::ViewDigest& view : from.views()) {
    SKEP_TRY_ASSIGN(const auto topic,
                    codec::decode_id_or_none<model::NetworkId>(view.topic(), "topic"));
    report.views[topic] = view.digest();
  }
  return report;
}

}  // namespace skep::transport
