// A driver of every kind that only records its requests.
//
// Its configuration is {"record": FILE, "replies": {INTERFACE: [{"item"?: ANY, "reply": ANY}..]}},
// with one entry per table slot, in order. Each request becomes a tab-separated line in the file:
// interface, slot number, document. So the caller's real code produces the requests, and the test
// chooses the replies.
// SPDX-License-Identifier: Apache-2.0
#include <array>
#include <fstream>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include "skep/cpp/driver.hpp"
#include "skep/lb.h"
#include "skep/network.h"
#include "skep/runtime.h"
#include "skep/volume.h"

namespace {

using skep::sdk::json;

constexpr size_t kHead = 2 * sizeof(uint32_t);

// Every table is a header followed by slots.
template <class Table>
constexpr size_t kSlots = (sizeof(Table) - kHead) / sizeof(skep_call);
template <size_t Size>
struct AnyTable {
  uint32_t struct_size = kHead + Size * sizeof(skep_call);
  uint32_t reserved = 0;
  std::array<skep_call, Size> calls = {};
};

class Recorder : public skep::sdk::Driver {
 public:
  using Driver::Driver;

  template <const char* const& Id, size_t Slot>
  static skep_status record(void* self, skep_op* op, skep_str request) {
    auto* me = static_cast<Recorder*>(static_cast<Driver*>(self));
    return me->answer(Id, Slot, op, {request.ptr, request.len});
  }

  const void* interface(std::string_view id) noexcept override;

 private:
  skep_status answer(std::string_view id, size_t slot, skep_op* op, std::string_view request) {
    const std::scoped_lock lock(mutex_);
    if (slot == kConfigureSlot && id == SKEP_BASE_1) {
      const json config = json::parse(request).at("config");
      file_.open(config.at("record").get<std::string>());
      replies_ = config.at("replies");
    }
    file_ << id << '\t' << slot << '\t' << request << std::endl;
    const json& known = replies_.at(std::string(id)).at(slot);
    if (known.contains("item")) emit(op, known.at("item").dump());
    const std::string reply = known.at("reply").dump();
    host()->complete(host(), op, SKEP_OK, skep::sdk::view(reply), skep::sdk::view(""));
    return SKEP_OK;
  }
  void emit(skep_op* op, const std::string& item) {
    host()->emit(host(), op, skep::sdk::view(item));
  }

  static constexpr size_t kConfigureSlot =
      (offsetof(skep_base_1, configure) - kHead) / sizeof(skep_call);
  std::mutex mutex_;
  std::ofstream file_;
  json replies_;
};

template <const char* const& Id, size_t... Slot>
AnyTable<sizeof...(Slot)> table_of(std::index_sequence<Slot...>) {
  return {.calls = {&Recorder::record<Id, Slot>...}};
}

#define TABLE(id, type)                                                                  \
  if (asked == id) {                                                                     \
    static constexpr const char* kName = id;                                             \
    static const auto table = table_of<kName>(std::make_index_sequence<kSlots<type>>()); \
    return &table;                                                                       \
  }

const void* Recorder::interface(std::string_view asked) noexcept {
  TABLE(SKEP_BASE_1, skep_base_1)
  TABLE(SKEP_RUNTIME_1, skep_runtime_1)
  TABLE(SKEP_RUNTIME_EXEC_1, skep_runtime_exec_1)
  TABLE(SKEP_RUNTIME_IMAGES_1, skep_runtime_images_1)
  TABLE(SKEP_RUNTIME_CONTENT_1, skep_runtime_content_1)
  TABLE(SKEP_RUNTIME_ATTACH_1, skep_runtime_attach_1)
  TABLE(SKEP_RUNTIME_FILES_1, skep_runtime_files_1)
  TABLE(SKEP_NETWORK_1, skep_network_1)
  TABLE(SKEP_LB_1, skep_lb_1)
  TABLE(SKEP_VOLUME_1, skep_volume_1)
  return nullptr;
}

}  // namespace

#define INTERFACES                                                                     \
  "skep.runtime/1 skep.runtime.exec/1 skep.runtime.images/1 skep.network/1 skep.lb/1 " \
  "skep.volume/1 skep.runtime.content/1 skep.runtime.attach/1 skep.runtime.files/1"
SKEP_DECLARE_NOTE("recorder", "1.0", INTERFACES);

const skep_plugin* skep_plugin_query(void) {
  static const skep_plugin plugin = {
      .struct_size = sizeof plugin,
      .abi_major = SKEP_ABI_MAJOR,
      .abi_minor = SKEP_ABI_MINOR,
      .host_minor_needed = 0,
      .id = "recorder",
      .version = "1.0",
      .vendor = "test",
      .interfaces = INTERFACES,
      .config_schema = "{}",
      .create = skep::sdk::make_instance<Recorder>,
  };
  return &plugin;
}
