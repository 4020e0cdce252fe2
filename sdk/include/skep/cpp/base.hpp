// The base class of C++ volume, network and balancer drivers: defaults for the operations that all
// drivers share (skep.base/1), and the macro that turns a class into a plugin.
//
//     class MyVolumes final : public skep::sdk::VolumeDriver { ... };
//     SKEP_PLUGIN(MyVolumes, "my-volumes", "1.0.0", .config_schema = schema);
//
// A driver class overrides the operations it implements. An optional operation that it doesn't
// override is detected at compile time and left out of its function table, so skepd knows it is
// missing. Operations fail with SKEP_E_PRECONDITION before configure.
//
// Methods run on the plugin host's threads: concurrently for different objects (such as volumes),
// one at a time for the same object (see skep/abi.h). The driver must lock any shared state.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <mutex>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "skep/cpp/driver.hpp"
#include "skep/cpp/fields.hpp"

namespace skep::sdk {

// Where a driver runs: the two directories for its own state (absolute paths, which exist), the
// directory that contains its shared library, and the node's name.
struct Place {
  std::string run_dir = {};   // lost on reboot
  std::string data_dir = {};  // persists
  std::string plugin_dir = {};
  std::string node = {};
};

// Whether a driver can work at this moment.
struct Health {
  enum class State { ready, not_ready, broken };
  State state = State::ready;
  std::string reason = {};  // a message, unless ready

  static Health not_ready(std::string reason) { return {State::not_ready, std::move(reason)}; }
  static Health broken(std::string reason) { return {State::broken, std::move(reason)}; }
};

class BaseDriver : public Driver {
 public:
  // Called once, before everything else. If `config` is wrong, throw Failure(SKEP_E_INVALID) and
  // name the field. `config` has already been validated against PluginOptions::config_schema.
  virtual void configure(const Fields& config, const Place& place) {
    (void)config;
    (void)place;
  }
  // Reports whether the driver can work now. Must be cheap; called every 10 s.
  virtual Health probe() { return {}; }
  // At startup, skepd calls `restore` for each object (such as a volume) that it knows, and then
  // calls this with the ids of those objects. Only now may the driver delete objects that aren't in
  // `ids`.
  virtual void restore_done(const std::vector<std::string>& ids) { (void)ids; }
  virtual void shutdown() {}
  // Optional: applies a new configuration to the running driver. If the change needs a restart,
  // fail with SKEP_E_PRECONDITION and change nothing.
  virtual void reconfigure(const Fields& config) {
    (void)config;
    throw Failure(SKEP_E_UNIMPLEMENTED, "this driver is reconfigured by a restart");
  }

  const void* interface(std::string_view) noexcept final { return nullptr; }

 protected:
  // The driver's directory for files that are lost on reboot (Place::run_dir). It is set just
  // before configure() is called.
  const std::string& run_directory() const { return run_directory_; }
  // Throws unless the driver is configured. Volume, network and balancer operations call it first.
  void require_configured() const {
    if (!configured_) throw Failure(SKEP_E_PRECONDITION, "configure must precede any operation");
  }
  // Runs the removal `take`, and ignores SKEP_E_NOTFOUND: removing what doesn't exist succeeds.
  template <class Take>
  static void ignore_not_found(Take&& take) {
    try {
      take();
    } catch (const Failure& failure) {
      if (failure.code() != SKEP_E_NOTFOUND) throw;
    }
  }
  [[noreturn]] static void unimplemented() {
    throw Failure(SKEP_E_UNIMPLEMENTED, "this driver does not implement this operation");
  }
  virtual json capabilities_document() = 0;
  virtual void restore_object(const Fields& object) = 0;

  // The function table's entry for an optional operation. If the driver's method (Own) overrides
  // the base class's (Inherited), the entry calls Wrapper. Otherwise it is nullptr: not
  // implemented.
  template <auto Own, auto Inherited, auto Wrapper>
  static constexpr skep_call if_overridden() {
    return std::is_same_v<decltype(Own), decltype(Inherited)> ? nullptr : skep_call(op<Wrapper>);
  }

  template <class D>
  static const skep_base_1* base_table() {
    static const skep_base_1 table = {
        sizeof table,
        0,
        op<&BaseDriver::call_capabilities>,
        op<&BaseDriver::call_configure>,
        op<&BaseDriver::call_probe>,
        op<&BaseDriver::call_restore>,
        op<&BaseDriver::call_restore_done>,
        op<&BaseDriver::call_shutdown>,
        if_overridden<&D::reconfigure, &BaseDriver::reconfigure, &BaseDriver::call_reconfigure>()};
    return &table;
  }

 private:
  json call_capabilities(const json&) { return capabilities_document(); }
  json call_configure(const json& request) {
    const Fields members(request);
    members.with({"config", "run_dir", "data_dir"});
    const Place place = {members.text("run_dir", ""), members.text("data_dir", ""),
                         members.text("plugin_dir", ""), members.text("node", "")};
    const Fields config = members.object("config");
    const std::scoped_lock lock(configuring_);
    // An identical request succeeds: it is a retry after the first reply was lost.
    if (configured_ && request == configured_with_) return json::object();
    if (configured_) {
      throw Failure(SKEP_E_PRECONDITION,
                    "the driver is already configured; use reconfigure to change it");
    }
    run_directory_ = place.run_dir;
    configure(config, place);
    configured_with_ = request;
    configured_ = true;
    return json::object();
  }
  json call_probe(const json&) {
    const Health health = probe();
    const char* const words[] = {"ready", "not_ready", "broken"};
    return {{"state", words[static_cast<int>(health.state)]}, {"reason", health.reason}};
  }
  json call_restore(const json& request) {
    require_configured();
    restore_object(Fields(request));
    return json::object();
  }
  json call_restore_done(const json& request) {
    require_configured();
    const std::vector<std::string> ids = Fields(request).with({"ids"}).ids("ids");
    restore_done(ids);
    return json::object();
  }
  json call_shutdown(const json&) {
    shutdown();
    return json::object();
  }
  json call_reconfigure(const json& request) {
    require_configured();
    reconfigure(Fields(request).with({"config"}).object("config"));
    return json::object();
  }

  std::mutex configuring_;
  json configured_with_;
  std::string run_directory_;
  std::atomic<bool> configured_ = false;
};

// The named options that SKEP_PLUGIN accepts after the version. All strings are literals.
struct PluginOptions {
  const char* vendor = "";
  // JSON Schemas for the driver's "config" and for a volume's or network's "options". skepd rejects
  // a mismatch before the driver sees it. The default for "config" accepts no fields.
  const char* config_schema = R"({"type": "object", "additionalProperties": false})";
  const char* options_schema = nullptr;  // any
  uint32_t flags = 0;                    // SKEP_PLUGIN_*
};

namespace detail {
template <size_t Size>
constexpr size_t append(char (&text)[Size], size_t at, std::string_view part) {
  if (at + part.size() >= Size) throw "the note of this plugin is too long";
  for (const char c : part) text[at++] = c;
  return at;
}

// Builds the ELF note that identifies the plugin, with the same bytes as SKEP_DECLARE_NOTE.
consteval skep_note note_of(std::string_view id, std::string_view version,
                            std::string_view interfaces) {
  skep_note note = {5, SKEP_NOTE_DESC_SIZE, SKEP_NOTE_TYPE, "skep", {}};
  size_t at = append(note.desc, 0,
                     "abi=" SKEP_TEXT_(SKEP_ABI_MAJOR) "." SKEP_TEXT_(SKEP_ABI_MINOR)
                     ";host=" SKEP_TEXT_(SKEP_ABI_TARGET_MINOR) ";id=");
  at = append(note.desc, at, id);
  at = append(note.desc, at, ";ver=");
  at = append(note.desc, at, version);
  at = append(note.desc, at, ";ifs=");
  append(note.desc, at, interfaces);
  return note;
}

template <class D>
constexpr skep_plugin plugin_of(const char* id, const char* version, const PluginOptions& options) {
  return {sizeof(skep_plugin),
          SKEP_ABI_MAJOR,
          SKEP_ABI_MINOR,
          SKEP_ABI_TARGET_MINOR,
          id,
          version,
          options.vendor,
          D::plugin_interfaces,
          options.config_schema,
          make_instance<D>,
          options.flags,
          0,
          options.options_schema};
}
}  // namespace detail

}  // namespace skep::sdk

// Makes the library a plugin: defines its ELF note, its skep_plugin and the one exported function.
// Use it once per library, outside any namespace. Members of PluginOptions may follow the version,
// as in `.vendor = "me"`.
#define SKEP_PLUGIN(Class, ID, VERSION, ...)                                                       \
  __attribute__((used, aligned(4), section(".note.skep"))) static constexpr skep_note skep_note_ = \
      ::skep::sdk::detail::note_of(ID, VERSION, Class::plugin_interfaces);                         \
  const skep_plugin* skep_plugin_query(void) {                                                     \
    static const skep_plugin plugin = ::skep::sdk::detail::plugin_of<Class>(                       \
        ID, VERSION, ::skep::sdk::PluginOptions{__VA_ARGS__});                                     \
    return &plugin;                                                                                \
  }                                                                                                \
  extern "C" SKEP_EXPORT const skep_plugin* skep_plugin_query(void)
