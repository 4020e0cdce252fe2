// Parsing and building messages with libldns, which no other file of the program includes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/answer.hpp"

// Without this ldns defines `bool` as a macro.
#define HAVE_STDBOOL_H 1
#include <ldns/ldns.h>

#include <algorithm>
#include <cstdlib>
#include <memory>

#include "core/model/result.hpp"

namespace skep::dns {
namespace {

constexpr size_t kPlainUdpBytes = 512;  // RFC 1035
constexpr size_t kEdnsUdpBytes = 4096;  // replies cross loopback only, so nothing is fragmented
constexpr size_t kTcpBytes = 65535;
constexpr size_t kAddressRecordBytes = 16;  // with a compressed owner name
constexpr uint8_t kBadVersion = 1;          // the upper bits of BADVERS (RFC 6891)

using Packet = std::unique_ptr<ldns_pkt, decltype(&ldns_pkt_free)>;
using Field = std::unique_ptr<ldns_rdf, decltype(&ldns_rdf_deep_free)>;

template <class T>
T* allocated(T* pointer) {
  SKEP_ASSERT(pointer != nullptr, "out of memory");
  return pointer;
}

const uint8_t* octets(std::string_view message) {
  return reinterpret_cast<const uint8_t*>(message.data());
}

std::string to_wire(const Packet& packet) {
  uint8_t* data = nullptr;
  size_t size = 0;
  std::string wire;
  if (ldns_pkt2wire(&data, packet.get(), &size) == LDNS_STATUS_OK) wire.assign(data, data + size);
  std::free(data);
  return wire;
}

Packet reply_header(const uint8_t* query) {
  Packet reply(allocated(ldns_pkt_new()), ldns_pkt_free);
  ldns_pkt_set_id(reply.get(), LDNS_ID_WIRE(query));
  ldns_pkt_set_rd(reply.get(), LDNS_RD_WIRE(query) != 0);
  ldns_pkt_set_qr(reply.get(), true);
  ldns_pkt_set_ra(reply.get(), true);
  return reply;
}

Decision reply_with(const Packet& reply, ldns_pkt_rcode code) {
  ldns_pkt_set_rcode(reply.get(), static_cast<uint8_t>(code));
  return {Decision::Action::reply, to_wire(reply)};
}

// An error in a bare header, for a message that wasn't parsed. ldns can't represent all opcodes.
Decision reject(std::string_view query, ldns_pkt_rcode code) {
  constexpr size_t kIdAndFlagsBytes = 3;
  std::string header(query.substr(0, kIdAndFlagsBytes));
  header.resize(LDNS_HEADER_SIZE);
  auto* wire = reinterpret_cast<uint8_t*>(header.data());
  LDNS_QR_SET(wire);
  LDNS_RCODE_SET(wire, code);
  return {Decision::Action::reply, header};
}

// In lower case and without the final dot. A dot inside a label is escaped.
std::string name_in(const ldns_rr* question) {
  const Field owner(allocated(ldns_rdf_clone(ldns_rr_owner(question))), ldns_rdf_deep_free);
  ldns_dname2canonical(owner.get());
  char* text = ldns_rdf2str(owner.get());
  std::string name = text != nullptr ? text : "";
  std::free(text);
  if (name.ends_with('.')) name.pop_back();
  return name;
}

// 10.0.1.5 for "5.1.0.10.in-addr.arpa".
std::optional<model::Ipv4> reverse_address(std::string_view name) {
  constexpr std::string_view kSuffix = ".in-addr.arpa";
  if (!name.ends_with(kSuffix)) return std::nullopt;
  name.remove_suffix(kSuffix.size());
  const std::optional<model::Ipv4> reversed = model::Ipv4::parse(name);
  if (!reversed) return std::nullopt;
  return model::Ipv4{__builtin_bswap32(reversed->bits)};
}

bool asks_for(const ldns_rr* question, ldns_rr_type type) {
  return ldns_rr_get_type(question) == type || ldns_rr_get_type(question) == LDNS_RR_TYPE_ANY;
}

size_t reply_bytes_max(const Packet& query, Transport transport) {
  if (transport == Transport::tcp) return kTcpBytes;
  return std::clamp<size_t>(ldns_pkt_edns_udp_size(query.get()), kPlainUdpBytes, kEdnsUdpBytes);
}

// The reply takes ownership of `data`.
void add_record(const Packet& reply, const ldns_rr* question, ldns_rr_type type, ldns_rdf* data) {
  ldns_rr* record = allocated(ldns_rr_new());
  ldns_rr_set_owner(record, allocated(ldns_rdf_clone(ldns_rr_owner(question))));
  ldns_rr_set_type(record, type);
  ldns_rr_set_ttl(record, kTtlSeconds);
  ldns_rr_push_rdf(record, data);
  ldns_pkt_push_rr(reply.get(), LDNS_SECTION_ANSWER, record);
}

void add_addresses(const Packet& reply, const ldns_rr* question, std::vector<model::Ipv4> addresses,
                   size_t bytes_max) {
  const size_t fitting = (bytes_max - to_wire(reply).size()) / kAddressRecordBytes;
  if (addresses.size() > fitting) {
    addresses.resize(fitting);
    ldns_pkt_set_tc(reply.get(), bytes_max < kTcpBytes);  // TC means "ask again over TCP"
  }
  for (const model::Ipv4 address : addresses) {
    add_record(reply, question, LDNS_RR_TYPE_A,
               allocated(ldns_native2rdf_int32(LDNS_RDF_TYPE_A, address.bits)));
  }
}

}  // namespace

Decision decide(std::string_view query, Transport transport, const NameTable& names,
                const Client& client, std::minstd_rand& random) {
  const uint8_t* wire = octets(query);
  // Answering a response could start a loop between two servers.
  if (query.size() < LDNS_HEADER_SIZE || LDNS_QR_WIRE(wire)) return {};
  if (LDNS_OPCODE_WIRE(wire) != LDNS_PACKET_QUERY) return reject(query, LDNS_RCODE_NOTIMPL);
  ldns_pkt* parsed = nullptr;
  // Checking the counts first keeps hostile input away from most of the parser. The additional record is EDNS.
  if (query.size() > kQueryBytesMax || LDNS_QDCOUNT(wire) != 1 || LDNS_ANCOUNT(wire) != 0 ||
      LDNS_NSCOUNT(wire) != 0 || LDNS_ARCOUNT(wire) > 1 ||
      ldns_wire2pkt(&parsed, wire, query.size()) != LDNS_STATUS_OK) {
    return reject(query, LDNS_RCODE_FORMERR);
  }
  const Packet request(parsed, ldns_pkt_free);
  const ldns_rr* question = ldns_rr_list_rr(ldns_pkt_question(parsed), 0);

  const Packet reply = reply_header(wire);
  ldns_pkt_push_rr(reply.get(), LDNS_SECTION_QUESTION, allocated(ldns_rr_clone(question)));
  if (ldns_pkt_edns(parsed)) ldns_pkt_set_edns_udp_size(reply.get(), kEdnsUdpBytes);
  if (ldns_pkt_edns_version(parsed) != 0) {
    ldns_pkt_set_edns_extended_rcode(reply.get(), kBadVersion);
    return reply_with(reply, LDNS_RCODE_NOERROR);
  }
  if (ldns_rr_get_class(question) != LDNS_RR_CLASS_IN) return reply_with(reply, LDNS_RCODE_REFUSED);

  const std::string name = name_in(question);
  std::vector<model::Ipv4> addresses = names.addresses(client, name);
  const std::optional<model::Ipv4> reverse = reverse_address(name);
  const std::optional<std::string> host = reverse ? names.name_of(client, *reverse) : std::nullopt;
  const bool absent = addresses.empty() && !host;
  if (absent && !names.knows(client, name)) {
    // A query would carry data out. The client's own servers are asked from its own namespace.
    if (client.confined && client.upstreams.empty()) return reply_with(reply, LDNS_RCODE_SERVFAIL);
    return {Decision::Action::forward, reply_with(reply, LDNS_RCODE_SERVFAIL).reply};
  }

  ldns_pkt_set_aa(reply.get(), true);
  if (absent) return reply_with(reply, LDNS_RCODE_NXDOMAIN);
  if (host && asks_for(question, LDNS_RR_TYPE_PTR)) {
    // A name that is too long for DNS leaves the answer empty.
    if (ldns_rdf* target = ldns_dname_new_frm_str(host->c_str())) {
      add_record(reply, question, LDNS_RR_TYPE_PTR, target);
    }
  } else if (asks_for(question, LDNS_RR_TYPE_A)) {
    std::shuffle(addresses.begin(), addresses.end(), random);
    add_addresses(reply, question, std::move(addresses), reply_bytes_max(request, transport));
  }
  return reply_with(reply, LDNS_RCODE_NOERROR);
}

bool is_reply_to(std::string_view query, std::string_view reply) {
  return reply.size() >= LDNS_HEADER_SIZE && LDNS_QR_WIRE(octets(reply)) &&
         reply.substr(0, 2) == query.substr(0, 2);
}

bool is_server_failure(std::string_view reply) {
  const unsigned code = LDNS_RCODE_WIRE(octets(reply));
  return code == LDNS_RCODE_SERVFAIL || code == LDNS_RCODE_REFUSED;
}

}  // namespace skep::dns
