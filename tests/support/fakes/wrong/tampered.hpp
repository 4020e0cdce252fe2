// Mistakes that only traffic shows: a shipped driver, behind a layer that tampers with its calls.
//
// SKEP_WRONG_SHIPPED is the path of that driver. A process has one such instance at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <dlfcn.h>

#include <map>
#include <string>

#include "tests/support/fakes/wrong/rewritten.hpp"
#include "tests/support/fakes/wrong/wrong.hpp"

namespace wrong_driver {

class Tampered {
 public:
  // Creates an instance of the shipped driver; nullptr if its file can't be loaded.
  static const skep_instance* load(const skep_host* host) {
    void* const library = dlopen(SKEP_WRONG_SHIPPED, RTLD_NOW);
    if (library == nullptr) return nullptr;
    host_ = host;
    shipped_ = reinterpret_cast<decltype(&skep_plugin_query)>(dlsym(library, "skep_plugin_query"))()
                   ->create(host);
    static skep_instance outer;
    outer = *shipped_;
    outer.get_interface = [](void* self, const char* id) {
      return tables_.contains(id) ? tables_.at(id) : shipped_->get_interface(self, id);
    };
    return &outer;
  }

  // From now on the operation reads every `from` in its request as `to`.
  template <class Table, skep_call Table::*Slot>
  static void misread(const char* interface, const char* from, const char* to) {
    static std::map<std::string, std::string> changes;
    changes[from] = to;
    static const skep_call right = table<Table>(interface).*Slot;
    table<Table>(interface).*Slot = [](void* self, skep_op* op, skep_str request) {
      std::string text(request.ptr, request.len);
      for (const auto& change : changes) {
        text = replaced({text.data(), text.size()}, change.first, change.second);
      }
      return right(self, op, {text.data(), text.size()});
    };
  }

  // From now on the operation does nothing, and succeeds with `reply`.
  template <class Table, skep_call Table::*Slot>
  static void pretend(const char* interface, const char* reply) {
    static const std::string text = reply;
    table<Table>(interface).*Slot = [](void*, skep_op* op, skep_str) {
      host_->complete(host_, op, SKEP_OK, {text.data(), text.size()}, {});
      return SKEP_PENDING;
    };
  }

  // The table that the host sees.
  template <class Table>
  static Table& table(const char* interface) {
    static Table copy =
        *static_cast<const Table*>(shipped_->get_interface(shipped_->self, interface));
    tables_[interface] = &copy;
    return copy;
  }

 private:
  static inline const skep_host* host_ = nullptr;
  static inline const skep_instance* shipped_ = nullptr;
  static inline std::map<std::string, const void*> tables_;
};

}  // namespace wrong_driver
