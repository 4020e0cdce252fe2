// Container options with structured values: ulimits, hosts, name servers, search domains and
// capabilities. Each is parsed as the docker CLI parses it, and rejected with the same message
// before the daemon is contacted. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/grammar/grammar.hpp"
#include "cli/json.hpp"
#include "core/model/result.hpp"

namespace skep::cli {

// "nofile=1024" or "nofile=1024:2048" (soft:hard) as the API's Ulimit; -1 is no limit.
Result<Json> parse_ulimit(const std::string& text);

// Converts "name:address" or "name=address" to the API's form, "address name".
Result<Json> parse_host(const std::string& text);

// Validates an IPv4 or IPv6 address and returns it unchanged.
Result<Json> parse_name_server(const std::string& text);

// Returns the domain without its trailing dot; a lone "." is kept.
Result<Json> parse_search_domain(const std::string& text);

// Removes "name" or "name:address" from the lines "address name [alias...]". Drops lines with no
// name left.
Words without_hosts(const Words& lines, const Words& removed);

// Changes a container's CapabilityAdd and CapabilityDrop. Adding a dropped capability only cancels
// the drop; it must be named again to be added, and vice versa. "RESET" clears the existing
// entries, "ALL" supersedes the others, and adding wins over dropping. An unchanged list is left as
// it is.
void change_capabilities(Json& container, const Words& add, const Words& drop);

}  // namespace skep::cli
