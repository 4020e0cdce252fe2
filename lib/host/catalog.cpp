// Looks up driver operations in the lists that lib/schema/generate.py makes from the C headers.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/catalog.hpp"

#include <array>
#include <cstddef>

#include "core/base/result.hpp"

namespace skep::host {
namespace {

// Checks that `operations` lists every function pointer of `Table` once, in order. `Table` consists
// of struct_size, a reserved word, and the function pointers.
template <class Table, size_t Size>
constexpr bool complete(const std::array<Operation, Size>& operations) {
  constexpr size_t kHead = 2 * sizeof(uint32_t);
  if (sizeof(Table) != kHead + Size * sizeof(skep_call)) return false;
  for (size_t index = 0; index < Size; ++index) {
    if (operations[index].offset != kHead + index * sizeof(skep_call)) return false;
  }
  return true;
}

#include "skep/catalog.inc"

}  // namespace

std::span<const Interface> interfaces() {
  return kAllInterfaces;
}

const Interface* find_interface(std::string_view id) {
  for (const Interface& interface : kAllInterfaces) {
    if (interface.id == id) return &interface;
  }
  return nullptr;
}

const Operation* find_operation(std::string_view interface, std::string_view name) {
  const Interface* found = find_interface(interface);
  if (found == nullptr) return nullptr;
  for (const Operation& operation : found->operations) {
    if (operation.name == name) return &operation;
  }
  return nullptr;
}

const Operation* find_operation_at(std::string_view interface, uint32_t offset) {
  const Interface* found = find_interface(interface);
  if (found == nullptr) return nullptr;
  for (const Operation& operation : found->operations) {
    if (operation.offset == offset) return &operation;
  }
  return nullptr;
}

const Operation& operation_at(std::string_view interface, uint32_t offset) {
  const Operation* found = find_operation_at(interface, offset);
  SKEP_ASSERT(found != nullptr, "callers name a slot of a table of the catalog");
  return *found;
}

}  // namespace skep::host
