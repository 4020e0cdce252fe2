// Splits a name such as "web.2" or "agent.NODE" into a service and a slot.
//
// The names of services and of nodes may both have dots, so only the store can tell where the first
// ends. The longest name of a service wins.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/validate.hpp"
#include "core/store/view.hpp"

namespace skep::api {

struct SlotName {
  store::Row<model::Service> service;  // null: no service's name stands before a dot
  std::string_view slot;
};

// The result refers to `name`.
inline SlotName split_slot_name(const store::View& store, std::string_view name) {
  for (size_t dot = name.rfind('.', model::kNameLengthMax); dot != name.npos && dot > 0;
       dot = name.rfind('.', dot - 1)) {
    if (auto service = store.service_by_name(name.substr(0, dot)))
      return {std::move(service), name.substr(dot + 1)};
  }
  return {};
}

}  // namespace skep::api
