// Parses, validates and allocates generic resources, such as GPUs. A named unit ("gpu=a") counts as
// an amount of 1, so the same code handles named and counted ("licence=3") resources.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/generic_resources.hpp"

#include <algorithm>
#include <cctype>
#include <charconv>

#include "core/base/text.hpp"

namespace skep::model {
namespace {

// Whether `text` may be a resource's kind or name. Both end up in an environment variable, where a
// comma separates names.
bool is_resource_word(const std::string& text) {
  constexpr size_t kBytesMax = 255;
  return !text.empty() && text.size() <= kBytesMax && std::ranges::all_of(text, [](char c) {
    return c > ' ' && c <= '~' && c != '=' && c != ',';
  });
}

}  // namespace

Result<GenericResources> parse_node_resources(const std::vector<std::string>& entries) {
  GenericResources all;
  for (const std::string& word : entries) {
    const size_t equals = word.find('=');
    const GenericResource one{word.substr(0, equals), 1,
                              equals == word.npos ? "" : word.substr(equals + 1)};
    if (!is_resource_word(one.kind) || !is_resource_word(one.name)) {
      return fail(ErrorKind::invalid, "'" + word + "' is not KIND=NUMBER or KIND=NAME");
    }
    if (std::ranges::count(all, one) > 0)
      return fail(ErrorKind::invalid, "'" + word + "' is there twice");
    all.push_back(one);
  }
  for (GenericResource& one : all) {
    const char* const end = one.name.data() + one.name.size();
    int64_t count = 0;
    const auto [stop, error] = std::from_chars(one.name.c_str(), end, count);
    if (stop != end || std::ranges::count(all, one.kind, &GenericResource::kind) > 1) continue;
    if (error != std::errc() || count < 0) {
      return fail(ErrorKind::invalid, "the number of '" + one.kind + "' is out of range");
    }
    one.count = count;
    one.name.clear();
  }
  return all;
}

Status validate_generic_reservations(const GenericResources& wanted) {
  constexpr size_t kKindsMax = 64;  // each kind is compared with those of every node
  if (wanted.size() > kKindsMax) return fail(ErrorKind::invalid, "more than 64 kinds");
  for (const GenericResource& one : wanted) {
    const auto bad = [&](const char* why) {
      return fail(ErrorKind::invalid, "'" + one.kind.substr(0, 100) + "' " + why);
    };
    if (!is_resource_word(one.kind)) return bad("is not a valid kind");
    if (!one.name.empty() && !is_resource_word(one.name))
      return bad("has a unit whose name is not valid");
    if (one.count < 0) return bad("has a negative number");
    const auto is_same = [&one](const GenericResource& other) {
      return other.kind == one.kind && other.name == one.name;
    };
    if (std::ranges::count_if(wanted, is_same) > 1) return bad("is there twice");
  }
  return {};
}

std::vector<std::string> resource_variables(const GenericResources& given) {
  std::map<std::string, std::string> values;
  for (const GenericResource& one : given) {
    std::string& value = values[upper_case(one.kind)];
    append_item(value, ",", one.name.empty() ? std::to_string(one.count) : one.name);
  }
  std::vector<std::string> variables;
  for (const auto& [kind, value] : values)
    variables.push_back("DOCKER_RESOURCE_" + kind + "=" + value);
  return variables;
}

void GenericClaims::count(const GenericResources& given, int64_t by) {
  for (const GenericResource& one : given) {
    const auto entry = counts_.try_emplace({one.kind, one.name}, 0).first;
    // Add unsigned, as the sum can overflow: a task and its replacement may each hold INT64_MAX.
    entry->second = static_cast<int64_t>(static_cast<uint64_t>(entry->second) +
                                         static_cast<uint64_t>(by * one.count));
    if (entry->second == 0) counts_.erase(entry);
  }
}

int64_t GenericClaims::free_of(const GenericResource& declared) const {
  const auto entry = counts_.find({declared.kind, declared.name});
  const int64_t taken = entry == counts_.end() ? 0 : entry->second;
  return taken >= 0 && declared.count > taken ? declared.count - taken : 0;
}

std::optional<GenericResources> GenericClaims::choose(const GenericResources& declared,
                                                      const GenericResources& wanted) const {
  GenericResources given;
  for (const GenericResource& want : wanted) {
    int64_t missing = want.count;
    bool has_kind = false;
    for (const GenericResource& one : declared) {
      if (one.kind != want.kind) continue;
      has_kind = true;
      // If `wanted` asks for this unit by name (one particular GPU), don't also count it towards a
      // request for any N units of its kind.
      const bool is_named = !one.name.empty() && std::ranges::count(wanted, one) > 0;
      if (want.name.empty() ? is_named : want.name != one.name) continue;
      const int64_t taken = std::min(missing, free_of(one));
      if (taken > 0) given.push_back({one.kind, taken, one.name});
      missing -= taken;
    }
    if (!has_kind || missing > 0) return std::nullopt;
  }
  return given;
}

bool GenericClaims::has_free(const GenericResources& declared,
                             const GenericResources& given) const {
  return std::ranges::all_of(given, [&](const GenericResource& part) {
    return std::ranges::any_of(declared, [&](const GenericResource& one) {
      return one.kind == part.kind && one.name == part.name && free_of(one) >= part.count;
    });
  });
}

}  // namespace skep::model
