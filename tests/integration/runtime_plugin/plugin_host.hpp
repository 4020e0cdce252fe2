// A minimal host. It loads the driver's .so, creates instances and runs JSON operations, as single
// calls or streams. It relies on the ABI's rules: completing an operation twice terminates the
// program.
//
// Every reply, item and successful request is validated against the published schemas (lib/schema).
// A mismatch fails the test in finish().
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "lib/schema/documents.hpp"
#include "skep/runtime.h"

namespace skep::test {

using json = nlohmann::json;
using std::chrono_literals::operator""ms;
using std::chrono_literals::operator""s;

struct Outcome {
  int status = SKEP_E_INTERNAL;
  json reply;
  std::string error;
  bool ok() const { return status == SKEP_OK; }
};

// Identifies a call's operation for schema lookup; empty if it is in no table.
struct OperationName {
  std::string_view interface;
  std::string_view operation;
};

// One operation in flight. The destructor waits for it to complete.
class Operation {
 public:
  ~Operation();
  // Waits for completion. Fails the test on timeout.
  Outcome finish(std::chrono::milliseconds limit = 60s);
  void cancel();
  // Returns the first item at or after `from` that matches `wanted`, and the next position. Fails
  // the test on timeout.
  std::pair<json, size_t> item(size_t from, const std::function<bool(const json&)>& wanted,
                               std::chrono::milliseconds limit = 30s);
  std::vector<json> items();

 private:
  friend class Plugin;
  // Requires mutex_. Records the first mismatch.
  void validate_against_schema(schema::Part part, const std::string& document);

  std::mutex mutex_;
  std::condition_variable changed_;
  const skep_instance* instance_ = nullptr;  // set once the operation has begun
  bool over_ = false;
  bool cancelled_ = false;
  Outcome outcome_;
  std::vector<json> items_;
  OperationName name_;
  std::string request_;
  std::string misfit_;
};
using OperationPtr = std::shared_ptr<Operation>;

// One instance of the driver.
class Plugin {
 public:
  // Loads the library (once per process), then creates and configures an instance.
  Plugin(const json& config, const std::string& node, const std::string& data_dir);
  ~Plugin();
  Plugin(const Plugin&) = delete;
  Plugin& operator=(const Plugin&) = delete;

  OperationPtr begin(skep_call function, const json& request);
  Outcome call(skep_call function, const json& request) {
    return begin(function, request)->finish();
  }

  const skep_base_1* base = nullptr;
  const skep_runtime_1* runtime = nullptr;
  const skep_runtime_exec_1* exec = nullptr;
  const skep_runtime_images_1* images = nullptr;
  Outcome configured;

  // The plugin's descriptor, without an instance, for testing configure itself.
  static const skep_plugin* descriptor();

 private:
  static skep_host make_host();
  OperationName name_of(skep_call function) const;
  skep_host host_;
  const skep_instance* instance_ = nullptr;
};

}  // namespace skep::test
