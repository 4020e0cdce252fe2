// Fuzzes a container's DNS queries. Every reply must be valid for ldns and within the size limit.
//
// The input is tried as it is, and laid over valid queries with XOR, so that a few changed bytes
// of an empty seed already reach the code behind the parser. Both `./dev fuzz dns` and the short
// run of `./dev test --all` have the leak checker of AddressSanitizer.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/result.hpp"
#include "daemon/dns/answer.hpp"
#include "tests/unit/dns/messages.hpp"

namespace skep::dns {
namespace {

NameTable sample_names() {
  ZoneChange change{.zone = "z", .name = "net"};
  for (int host = 1; host <= 40; ++host)
    change.upsert.push_back(record("10.0.1." + std::to_string(host), {"web"}));
  NameTable names;
  names.apply(change);
  return names;
}

void check_query(std::string_view query, Transport transport) {
  static const NameTable names = sample_names();
  std::minstd_rand random;
  const Decision decision = decide(query, transport, names, {.zones = {"z"}}, random);
  if (decision.action == Decision::Action::drop) return;
  SKEP_ASSERT(!is_reply_to(query, query), "a query must not pass as an upstream's reply");
  const Reply reply(decision.reply);
  SKEP_ASSERT(is_reply_to(query, decision.reply), "the client must recognise the reply");
  SKEP_ASSERT(reply.code >= 0, "the reply must parse");
  SKEP_ASSERT(transport == Transport::tcp || reply.bytes <= (reply.edns ? 4096 : 512),
              "the reply must fit");
}

}  // namespace
}  // namespace skep::dns

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace skep::dns;
  check_query({reinterpret_cast<const char*>(data), size}, Transport::udp);
  for (std::string query : {query_for("web", LDNS_RR_TYPE_A, 1232),
                            query_for("1.1.0.10.in-addr.arpa", LDNS_RR_TYPE_PTR),
                            query_for(longest_name(), LDNS_RR_TYPE_ANY, 512)}) {
    for (size_t index = 0; index < size && index < query.size(); ++index)
      query[index] ^= data[index];
    check_query(query, size % 2 == 0 ? Transport::udp : Transport::tcp);
  }
  return 0;
}
