// Lists and maps of a spec, changed item by item: what --KEY-add and --KEY-rm do to the JSON that
// the daemon gave.
//
// An added item takes the place of the one with the same name, and the others stay where they are.
// So adding what is there already changes nothing, and no task is replaced for it.
//
// An item that is added and removed at once is there afterwards, with the added value. Docker's
// command ends so for labels, variables and ulimits, but without the item for mounts, constraints,
// groups and DNS, where naming it twice would then be useless.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/grammar.hpp"
#include "cli/json.hpp"

namespace skep::cli {

struct ListChange {
  Words add;
  Words remove;

  bool empty() const { return add.empty() && remove.empty(); }
  // --NAME-add and --NAME-rm.
  void declare(const Command& command, const std::string& name, const std::string& what,
               Check check = nullptr);
};

// Refuses a label whose name is empty or holds whitespace.
Status check_label(const std::string& label);

// "k=v" into an object, which is made if there is none; "k" alone gets the empty value.
void add_pairs(Json& object, const Words& pairs);

// The same for an object of `parent`, where names can be removed as well.
void change_pairs(Json& parent, const char* key, const ListChange& change);

// What an item is known by: its text, or the name in it.
using NameOf = std::function<std::string(const Json& item)>;

// Changes the list parent[key]; `remove` has names.
void change_list(Json& parent, const char* key, const Words& remove, const std::vector<Json>& add,
                 const NameOf& name_of);

// A list of texts, each its own name.
void change_texts(Json& parent, const char* key, const ListChange& change);

}  // namespace skep::cli
