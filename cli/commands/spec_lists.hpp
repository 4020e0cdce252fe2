// Applies options such as --env-add and --env-rm to the lists and maps in a spec's JSON.
//
// An added item replaces the one with the same name, and the others keep their positions. So adding
// an existing item changes nothing and replaces no tasks.
//
// An item that is both added and removed ends up present, with the added value. The docker CLI does
// the same for labels, variables and ulimits. For mounts, constraints, groups and DNS, docker drops
// the item instead; we don't, because the -add option would then be useless.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/grammar/grammar.hpp"
#include "cli/json.hpp"
#include "core/base/result.hpp"

namespace skep::cli {

struct ListChange {
  Strings add;
  Strings remove;

  bool empty() const { return add.empty() && remove.empty(); }
};

// Rejects a label whose name is empty or contains whitespace.
Status check_label(const std::string& label);

// Adds "k=v" pairs to an object, creating it if needed. A bare "k" gets an empty value.
void add_pairs(Json& object, const Strings& pairs);

// Returns the name that identifies a list item: its whole text, or a part such as K in "K=V".
using NameOf = std::function<std::string(const Json& item)>;

// Removes the items named in `remove` from the JSON array `list`, which may be null, and adds the
// items of `add`. `name_of` returns an item's name.
void change_list(Json& list, const Strings& remove, const std::vector<Json>& add,
                 const NameOf& name_of);

// --- the fields of a list's item
//
// The long syntax that --mount, --network and --publish share: "key=value,key=value".
//
// The value is one CSV record: a field in double quotes may contain commas, and a doubled quote
// inside it is a literal quote. Keys are case-insensitive. Pure.

// Splits a CSV record into its fields, without quotes. Errors: invalid, for a misplaced quote.
Result<std::vector<std::string>> fields_of(const std::string& text);

struct OptionPair {
  std::string key;  // in lower case
  std::string value;
};

// Splits a CSV record into pairs. Errors: invalid, for bad quoting or a field that isn't key=value.
Result<std::vector<OptionPair>> pairs_of(const std::string& text);

}  // namespace skep::cli
