// Queries and replies as a DNS client sees them, for the tests of the resolver.
// SPDX-License-Identifier: Apache-2.0
#pragma once

// Without this ldns defines `bool` as a macro.
#define HAVE_STDBOOL_H 1
#include <ldns/ldns.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "daemon/dns/records.hpp"

namespace skep::dns {

using Texts = std::vector<std::string>;

// A record whose key is its address.
inline Record record(const std::string& address, Texts names, std::string stack = "") {
  return {address, *model::Ipv4::parse(address), std::move(names), std::move(stack)};
}

// The longest possible name, of 127 labels.
inline std::string longest_name() {
  std::string name = "a";
  while (name.size() < 253) name += ".a";
  return name;
}

inline std::string query_for(const std::string& name, ldns_rr_type type = LDNS_RR_TYPE_A,
                             uint16_t edns_bytes = 0) {
  ldns_pkt* packet = nullptr;
  ldns_pkt_query_new_frm_str(&packet, name.c_str(), type, LDNS_RR_CLASS_IN, LDNS_RD);
  ldns_pkt_set_id(packet, 0x1234);
  ldns_pkt_set_edns_udp_size(packet, edns_bytes);
  // Encodes the query without name compression, which takes ldns 18 ms for the longest name.
  ldns_buffer* buffer = ldns_buffer_new(512);
  ldns_pkt2buffer_wire_compress(buffer, packet, nullptr);
  std::string wire(ldns_buffer_begin(buffer), ldns_buffer_current(buffer));
  ldns_buffer_free(buffer);
  ldns_pkt_free(packet);
  return wire;
}

struct Reply {
  explicit Reply(const std::string& wire) : bytes(wire.size()) {
    ldns_pkt* packet = nullptr;
    if (ldns_wire2pkt(&packet, reinterpret_cast<const uint8_t*>(wire.data()), bytes) !=
        LDNS_STATUS_OK)
      return;
    code = ldns_pkt_edns_extended_rcode(packet) << 4 | ldns_pkt_get_rcode(packet);
    truncated = ldns_pkt_tc(packet);
    edns = ldns_pkt_edns(packet);
    for (size_t index = 0; index < ldns_pkt_ancount(packet); ++index) {
      const ldns_rr* answer = ldns_rr_list_rr(ldns_pkt_answer(packet), index);
      char* text = ldns_rdf2str(ldns_rr_rdf(answer, 0));
      answers.emplace_back(text);
      std::free(text);
      ttl = ldns_rr_ttl(answer);
    }
    ldns_pkt_free(packet);
  }

  size_t bytes;
  int code = -1;  // stays so if the message can't be parsed
  bool truncated = false;
  bool edns = false;
  uint32_t ttl = 0;
  Texts answers;
};

}  // namespace skep::dns
