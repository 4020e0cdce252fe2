// Decides whether to answer, forward or drop one DNS message from a container. Does no I/O.
//
// Address queries for names in the client's networks are answered here. If such a name currently
// has no address, it gets NXDOMAIN, so that no outside server can answer for it. Queries for its
// other record types, such as TXT, are forwarded if the name has a dot. If it has no dot, or the
// upstream server fails, the answer is empty: musl and nginx would take NXDOMAIN to mean that the A
// record is gone too.
//
// All other names are forwarded, but never to the machine's DNS servers if the client has no
// outside access (Client::confined). The input is untrusted; tests/fuzz/dns_fuzz.cpp fuzzes it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <string_view>

#include "daemon/dns/name_table.hpp"

namespace skep::dns {

// The largest query accepted. Its question takes up to 271 bytes; the rest is for EDNS and padding.
inline constexpr size_t kQueryBytesMax = 1024;
// The TTL of DNS answers. It limits how long a client may cache the address of a removed task.
inline constexpr uint32_t kTtlSeconds = 1;

enum class Transport : uint8_t { udp, tcp };

struct Decision {
  enum class Action : uint8_t { drop, reply, forward };
  Action action = Action::drop;
  std::string reply;        // with `forward`: what to send if no upstream answers
  bool known_name = false;  // `reply` also replaces an upstream's error
};

// Decides how to handle the query in `message`. Addresses are shuffled with `random`. If they don't
// all fit in a UDP reply, it carries as many as fit and has the TC (truncated) flag.
Decision decide(std::string_view message, Transport transport, const NameTable& names,
                const Client& client, std::minstd_rand& random);

// Returns what to send the client for a forwarded query, given the upstream server's reply, if any.
// Requires: that reply has passed is_reply_to().
std::string forwarded_reply(Decision decision, std::optional<std::string> upstream);

// Whether an upstream's message is a response with the query's id.
bool is_reply_to(std::string_view query, std::string_view reply);
// Whether `reply` is SERVFAIL or REFUSED, so that the next upstream server is worth trying.
// Requires: it has passed is_reply_to().
bool is_server_failure(std::string_view reply);

}  // namespace skep::dns
