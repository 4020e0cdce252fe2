// net-vxlan with one mistake, for the kit's cases on two nodes.
// SPDX-License-Identifier: Apache-2.0
#include "skep/network.h"
#include "tests/support/fakes/wrong/tampered.hpp"

namespace wrong_driver {

const char* const interfaces = SKEP_BASE_1 " " SKEP_NETWORK_1;
const char* const config_schema = R"({"type": "object"})";

const skep_instance* make(const skep_host* host) {
  using Table = skep_network_1;
  const skep_instance* const instance = Tampered::load(host);
  if (instance == nullptr) return nullptr;
  if (wrong("never-removes")) {
    Tampered::misread<Table, &Table::peers_apply>(SKEP_NETWORK_1, "remove", "ignored");
    Tampered::misread<Table, &Table::nodes_apply>(SKEP_NETWORK_1, "remove", "ignored");
    Tampered::misread<Table, &Table::vips_apply>(SKEP_NETWORK_1, "remove", "ignored");
  }
  if (wrong("invents-an-ingress-tunnel")) {
    Tampered::pretend<Table, &Table::ingress_tunnel>(SKEP_NETWORK_1, R"({
      "kind": "vxlan-external", "device": "none", "address": "192.0.2.1", "mtu": 1450})");
  }
  if (wrong("reaches-nobody")) {
    Tampered::pretend<Table, &Table::reach>(SKEP_NETWORK_1, R"({"answers": []})");
  }
  if (wrong("has-one-key")) {
    Tampered::pretend<Table, &Table::key>(SKEP_NETWORK_1, R"({"public_key": "0a"})");
  }
  if (wrong("adopts-nothing")) {
    Tampered::pretend<skep_base_1, &skep_base_1::restore>(SKEP_BASE_1, "{}");
    Tampered::misread<skep_base_1, &skep_base_1::restore_done>(SKEP_BASE_1, "kit-", "other-");
  }
  return instance;
}

}  // namespace wrong_driver
