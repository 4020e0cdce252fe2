// Option parsers, and set operations on capabilities.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/container_options.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <nlohmann/json.hpp>
#include <set>

#include "core/model/words.hpp"

namespace skep::cli {
namespace {

constexpr std::array<std::string_view, 15> kUlimits = {
    "core",   "cpu",   "data", "fsize",  "locks",  "memlock",    "msgqueue", "nice",
    "nofile", "nproc", "rss",  "rtprio", "rttime", "sigpending", "stack"};
constexpr int64_t kNoLimit = -1;

Result<int64_t> parse_limit(const std::string& text) {
  if (const auto limit = model::parse_number<int64_t>(text)) return *limit;
  return fail(ErrorKind::invalid, "\"" + text + "\" is not a number");
}

std::string limit_text(int64_t limit) {
  return std::to_string(limit) + (limit == kNoLimit ? " (unlimited)" : "");
}

bool is_address(const std::string& text) {
  std::array<unsigned char, sizeof(in6_addr)> bytes;
  return ::inet_pton(AF_INET, text.c_str(), bytes.data()) == 1 ||
         ::inet_pton(AF_INET6, text.c_str(), bytes.data()) == 1;
}

bool is_domain(std::string_view text) {
  constexpr size_t kCharactersMax = 254;
  const auto is_letter = [](char c) { return std::isalpha(static_cast<unsigned char>(c)) != 0; };
  if (text.size() > kCharactersMax || std::ranges::none_of(text, is_letter)) return false;
  while (!text.empty()) {
    const size_t dot = std::min(text.find('.'), text.size());
    const std::string_view label = text.substr(0, dot);
    const bool readable = std::ranges::all_of(
        label, [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '-'; });
    if (label.empty() || !readable || label.front() == '-' || label.back() == '-') return false;
    if (dot + 1 == text.size()) return false;  // a second final dot
    text.remove_prefix(std::min(dot + 1, text.size()));
  }
  return true;
}

using Capabilities = std::set<std::string>;
constexpr const char* kAll = "ALL";
constexpr const char* kReset = "RESET";

// "net_admin" as "CAP_NET_ADMIN".
Capabilities capabilities(const Words& words) {
  Capabilities out;
  for (std::string word : words) {
    std::ranges::transform(word, word.begin(), [](unsigned char c) { return std::toupper(c); });
    const bool whole = word == kAll || word == kReset || word.starts_with("CAP_");
    out.insert(whole ? word : "CAP_" + word);
  }
  return out;
}

Capabilities present(const Json& container, const char* key) {
  return capabilities(array_at(container, std::string("/") + key).get<Words>());
}

void store(Json& container, const char* key, Capabilities now) {
  if (now.contains(kAll)) now = {kAll};
  if (now != present(container, key)) container[key] = now;
}

}  // namespace

Result<Json> parse_ulimit(const std::string& text) {
  const size_t equals = text.find('=');
  if (equals == std::string::npos) {
    return fail(ErrorKind::invalid, "invalid ulimit argument: " + text);
  }
  const std::string name = text.substr(0, equals);
  if (std::ranges::find(kUlimits, name) == kUlimits.end()) {
    return fail(ErrorKind::invalid, "invalid ulimit type: " + name);
  }
  const std::string limits = text.substr(equals + 1);
  const size_t colon = limits.find(':');
  SKEP_TRY_ASSIGN(const int64_t soft, parse_limit(limits.substr(0, colon)));
  int64_t hard = soft;
  if (colon != std::string::npos) {
    SKEP_TRY_ASSIGN(hard, parse_limit(limits.substr(colon + 1)));
  }
  if (hard != kNoLimit && (soft == kNoLimit || soft > hard)) {
    return fail(ErrorKind::invalid, "ulimit soft limit must be less than or equal to hard limit: " +
                                        limit_text(soft) + " > " + limit_text(hard));
  }
  return Json{{"Name", name}, {"Hard", hard}, {"Soft", soft}};
}

Result<Json> parse_host(const std::string& text) {
  constexpr const char* kGateway = "host-gateway";  // the daemon's alias for its address
  const size_t split = text.find_first_of(":=");
  if (split == std::string::npos || split == 0) {
    return fail(ErrorKind::invalid, "bad format for add-host: \"" + text + "\"");
  }
  std::string address = text.substr(split + 1);
  if (address.size() > 2 && address.front() == '[' && address.back() == ']') {
    address = address.substr(1, address.size() - 2);
  }
  if (address != kGateway && !is_address(address)) {
    return fail(ErrorKind::invalid, "invalid IP address in add-host: \"" + address + "\"");
  }
  return Json(address + " " + text.substr(0, split));
}

Result<Json> parse_name_server(const std::string& text) {
  if (is_address(text)) return Json(text);
  return fail(ErrorKind::invalid, "IP address is not correctly formatted: " + text);
}

Result<Json> parse_search_domain(const std::string& text) {
  if (text == ".") return Json(text);
  const std::string domain = text.ends_with('.') ? text.substr(0, text.size() - 1) : text;
  if (!is_domain(domain)) return fail(ErrorKind::invalid, text + " is not a valid domain");
  return Json(domain);
}

Words without_hosts(const Words& lines, const Words& removed) {
  Words kept;
  for (const std::string& line : lines) {
    const size_t space = std::min(line.find(' '), line.size());
    const std::string address = line.substr(0, space);
    std::string names;
    for (size_t start = space; start < line.size();) {
      const size_t end = std::min(line.find(' ', start + 1), line.size());
      const std::string name = line.substr(start + 1, end - start - 1);
      start = end;
      const bool gone = std::ranges::any_of(removed, [&](const std::string& word) {
        return word == name || word == name + ":" + address;
      });
      if (!gone && !name.empty()) names += " " + name;
    }
    if (!names.empty()) kept.push_back(address + names);
  }
  return kept;
}

void change_capabilities(Json& container, const Words& add, const Words& drop) {
  Capabilities added = present(container, "CapabilityAdd");
  Capabilities dropped = present(container, "CapabilityDrop");
  Capabilities to_add = capabilities(add);
  Capabilities to_drop = capabilities(drop);
  if (to_add.erase(kReset) > 0) added.clear();
  if (to_drop.erase(kReset) > 0) dropped.clear();
  for (const std::string& one : to_drop) {
    if (!to_add.contains(one) && added.erase(one) == 0) dropped.insert(one);
  }
  for (const std::string& one : to_add) {
    if (dropped.erase(one) == 0) added.insert(one);
  }
  store(container, "CapabilityAdd", std::move(added));
  store(container, "CapabilityDrop", std::move(dropped));
}

}  // namespace skep::cli
