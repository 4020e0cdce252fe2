// Mistakes in reading a request. The C++ wrapper doesn't let a driver make them, so the text of the
// request is changed before the wrapper sees it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "skep/abi.h"

namespace wrong_driver {

// The request with every `from` replaced by `to`.
inline std::string replaced(skep_str request, std::string_view from, std::string_view to) {
  std::string text(request.ptr == nullptr ? "" : request.ptr, request.len);
  for (size_t at = 0; (at = text.find(from, at)) != std::string::npos; at += to.size()) {
    text.replace(at, from.size(), to);
  }
  return text;
}

// A copy of `instance` whose operation `Slot` of `interface` reads every `from` as `to`. There is
// one such copy in a process; the three texts must be literals.
template <class Table, skep_call Table::*Slot>
const skep_instance* rewritten(const skep_instance* instance, const char* interface,
                               std::string_view from, std::string_view to) {
  static const std::string_view table_id = interface, old_text = from, new_text = to;
  static const auto right_interface = instance->get_interface;
  static const Table right = *static_cast<const Table*>(right_interface(instance->self, interface));
  static Table table = right;
  table.*Slot = [](void* self, skep_op* op, skep_str request) {
    const std::string text = replaced(request, old_text, new_text);
    return (right.*Slot)(self, op, {text.data(), text.size()});
  };
  static skep_instance changed;
  changed = *instance;
  changed.get_interface = [](void* self, const char* id) -> const void* {
    return id == table_id ? &table : right_interface(self, id);
  };
  return &changed;
}

}  // namespace wrong_driver
