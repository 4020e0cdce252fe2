// A correct runtime driver with selectable mistakes. Its containers are plain processes.
//
// All state is stored in the configured folder, as if a runtime daemon held it. So a killed driver
// recovers everything, and two instances see the same state. Only pending waits and streams are in
// memory. One thread watches for keeper exits and cancellations. Each container is a folder, and
// each exec process a subfolder. A folder's relative path is its key.
//
// Limitations: an exec process outlives the main process until the container is removed, and there
// is no terminal.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "skep/cpp/base.hpp"
#include "skep/runtime.h"
#include "tests/fakes/wrong/images.hpp"
#include "tests/fakes/wrong/keeper.hpp"
#include "tests/fakes/wrong/put_off.hpp"
#include "tests/fakes/wrong/wrong.hpp"

namespace wrong_driver {

using skep::sdk::Call;
using skep::sdk::Failure;
using skep::sdk::Members;
using Clock = std::chrono::steady_clock;

constexpr int kKilled = 137;

class Containers final : public skep::sdk::BaseDriver {
 public:
  ~Containers() override;

  void configure(const Members& config, const skep::sdk::Place& place) override;
  void restore_done(const std::vector<std::string>& named) override;

  template <class D>
  static const void* table_of(std::string_view id) {
    if (id == SKEP_BASE_1) return base_table<D>();
    if (id == SKEP_RUNTIME_1) return &runtime_table();
    if (id == SKEP_RUNTIME_EXEC_1) return &exec_table();
    if (id == SKEP_RUNTIME_ATTACH_1 || id == SKEP_RUNTIME_FILES_1) return idle_table();
    return id == SKEP_RUNTIME_IMAGES_1 ? &images_table() : nullptr;
  }

 private:
  using Me = Containers;
  static const skep_runtime_1& runtime_table();
  static const skep_runtime_exec_1& exec_table();
  static const void* idle_table();  // null, unless that is the mistake
  skep::sdk::json do_nothing(const skep::sdk::json&) { return skep::sdk::json::object(); }
  static const skep_runtime_images_1& images_table();

  json capabilities_document() override {
    return {{"stats", true}, {"exec", true}, {"images", true}};
  }
  void restore_object(const Members& object) override;

  // ---- operations; containers.cpp
  json create(const json& request);
  json start(const json& request);
  json stop(const json& request);
  json send_signal(const json& request);
  json remove(const json& request);
  json inspect(const json& request);
  json list(const json& request);
  json stats(const json& request);
  // container_watch.cpp
  void fingerprint(Call call);
  void events(Call call);
  void wait(Call call);
  // execs.cpp
  json exec_create(const json& request);
  json exec_start(const json& request);
  json exec_resize(const json& request);
  void exec_wait(Call call);
  json exec_close_stdin(const json& request);
  json exec_signal(const json& request);
  // containers.cpp; delegates to images.hpp
  void pull(Call call);
  json image_inspect(const json& request);
  json image_list(const json& request);
  json image_remove(const json& request);
  json image_resolve(const json& request);

  // Every operation calls this first.
  void begin() {
    check_in_service();
    put_off_.catch_up();
  }
  // Mistakes that apply before a request is examined.
  struct Refusal {
    skep_status code;
    std::string_view text;
  };
  std::optional<Refusal> refused(skep_op* operation, std::string_view request) noexcept;
  bool take_turn() noexcept;
  void end_turn() noexcept;
  template <auto Method>
  static skep_status plain(void* self, skep_op* operation, skep_str request) noexcept;

  // ---- state on disk
  std::string folder(const std::string& key) const { return state_ + "/" + key; }
  bool known(const std::string& id) const;
  void needed(const std::string& id) const;
  std::vector<std::string> ids() const;
  std::vector<std::string> execs_of(const std::string& id) const;  // their keys
  json spec_of(const std::string& id) const;
  bool runs(const std::string& key) const {
    return started_of(folder(key)) && !exit_of(folder(key));
  }
  json container(const std::string& id) const;
  json end_of(const std::string& id, const Exit& exit) const;
  Launch launch_of(const std::string& id) const;
  Launch exec_launch_of(const std::string& id, const json& asked) const;
  // The key of the existing exec named by the request's "id" and "exec_id".
  std::string exec_named(const json& request) const;
  void take_away(const std::string& id);

  // ---- calls in progress
  struct Stream {
    Call call;
    skep_op* op;  // for the mistake that needs it
  };
  void keep(Call call);
  void wake() const;
  void tell(const std::string& key, const char* type);
  void tell_locked(const std::string& key, std::string_view type, json more);
  bool watch(const std::string& key);
  void ended(const std::string& key);
  void report_exit(const std::string& key);
  void answer_waits(const std::string& key, const Exit& exit);
  void fail_waits(const std::string& key);
  // Returns false on timeout or, if `cancellable`, on cancellation.
  bool until_ended(const std::string& id, Clock::time_point until, bool cancellable = false);
  void look();
  void drop_cancelled();

  std::string state_;
  PutOff put_off_;
  std::optional<Images> images_;
  int wake_ = -1;
  std::atomic<bool> ending_ = false;
  std::thread watcher_;
  std::mutex lock_;
  std::condition_variable changed_;
  int64_t seq_ = 0;
  std::list<Stream> streams_;      // fingerprint's
  std::list<Stream> subscribers_;  // of events
  std::multimap<std::string, Call> waits_;
  std::map<std::string, int> watched_;  // key -> pidfd of its keeper
  // State used only by mistakes.
  std::map<std::string, json> withheld_;
  std::set<std::string> started_here_;
  std::set<std::string> forgotten_;
  std::set<std::string> stopping_;
  bool in_turn_ = false;
  bool call_rejected_ = false;
};

// In the format of the JSON documents.
std::string time_text(const Moment& at);
Moment now();
std::string text_of_file(const std::string& path);
int signal_number(const std::string& text);
// Resolves the program in the machine's file system. `otherwise` is the error code on failure.
std::string program_of(const std::vector<std::string>& argv, skep_status otherwise);
// Strips unknown members, such as a newer host's, from the request.
json known_of(const json& request, std::initializer_list<const char*> names);
// The path of its control groups.
std::string group_of(const json& spec);

// The operation that runs on this thread, for streams.
inline thread_local skep_op* current_stream_op = nullptr;
// Records the operation alongside its Call.
template <auto Method>
skep_status stream(void* self, skep_op* operation, skep_str request) noexcept {
  current_stream_op = operation;
  return skep::sdk::op<Method>(self, operation, request);
}

constexpr const char* kSearchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

}  // namespace wrong_driver
