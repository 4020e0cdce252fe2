// Decides how to handle one DNS message from a container. Bytes in, bytes out, no I/O.
//
// The addresses of a name that the client sees are answered here. A name of the cluster that has no
// address at the moment gets NXDOMAIN: a server outside must not answer for it. Other types, such
// as TXT, are forwarded if the name has a dot. Otherwise, and after an outside error, they get an
// empty answer: musl and nginx would take NXDOMAIN to mean that the A record is gone too.
//
// All other names are forwarded. A confined client's queries never go to the machine's servers. The
// input is hostile; tests/fuzz/dns_fuzz.cpp feeds it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <string_view>

#include "daemon/dns/name_table.hpp"

namespace skep::dns {

// A question has at most 271 bytes; the rest is for EDNS options and padding.
inline constexpr size_t kQueryBytesMax = 1024;
// How long a client may cache the address of a removed task.
inline constexpr uint32_t kTtlSeconds = 1;

enum class Transport : uint8_t { udp, tcp };

struct Decision {
  enum class Action : uint8_t { drop, reply, forward };
  Action action = Action::drop;
  std::string reply;        // with `forward`: what to send if no upstream answers
  bool known_name = false;  // `reply` also replaces an upstream's error
};

// Addresses are shuffled with `random`. A UDP reply that doesn't fit carries as many as do, and TC.
Decision decide(std::string_view message, Transport transport, const NameTable& names,
                const Client& client, std::minstd_rand& random);

// The reply to a forwarded query. Requires: is_reply_to() is true for `upstream`, if there is one.
std::string forwarded_reply(Decision decision, std::optional<std::string> upstream);

// Whether an upstream's message is a response with the query's id.
bool is_reply_to(std::string_view query, std::string_view reply);
// Whether another upstream may do better: SERVFAIL or REFUSED. Requires: is_reply_to() is true.
bool is_server_failure(std::string_view reply);

}  // namespace skep::dns
