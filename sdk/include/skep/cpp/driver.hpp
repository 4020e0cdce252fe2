// The low-level C++ driver API: a class with one method per operation, and documents as JSON.
//
// New drivers should start with the typed layer, where requests and replies are structs
// (volume.hpp, lb.hpp). That layer is built on this one. Use this one directly for streams, and for
// replies that are sent later from another thread.
//
// A method has one of two forms. The plain form takes the request and returns the reply. An
// exception becomes the operation's error and never crosses the boundary (Failure keeps its code,
// bad JSON access is SKEP_E_INVALID, out of memory is SKEP_E_EXHAUSTED, anything else is
// SKEP_E_INTERNAL):
//
//     json create(const json& request);
//
// The other form takes a Call, which it may keep and finish later from any thread. A Call that is
// destroyed unfinished completes with SKEP_E_INTERNAL, so an operation can't be forgotten. If the
// method throws while it still has the Call, the exception becomes the operation's error as above:
//
//     void wait(Call call);
//
// A table then looks like this:
//     static const skep_runtime_1 table = {.struct_size = sizeof table, .create = op<&Me::create>};
//
// A request that is too long, too deep, not UTF-8 or not an object never reaches a method. Null
// fields count as absent and are removed first, at every depth, except inside "handle", "context",
// "source" and "config", whose content belongs to the driver. The strings in the request's
// "secrets" field are overwritten when the operation's Call is destroyed.
//
// Requires nlohmann_json 3.11 and C++20. In all headers of this folder, the namespace `detail` is
// internal and may change in any release.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string.h>
#include <time.h>

#include <cerrno>
#include <cstring>
#include <exception>
#include <iterator>
#include <new>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>

#include "skep/abi.h"

namespace skep::sdk {

using json = nlohmann::json;

inline skep_str view(std::string_view text) noexcept {
  return {text.data(), text.size()};
}

// An error with a status code, thrown by a driver method or passed to Call::fail. The message is
// human-readable and must not contain secrets. The optional `detail` is a machine-readable object.
class Failure : public std::runtime_error {
 public:
  Failure(skep_status code, const std::string& message, json detail = nullptr)
      : std::runtime_error(message), code_(code), detail_(std::move(detail)) {}
  skep_status code() const noexcept { return code_; }
  const json& detail() const noexcept { return detail_; }

 private:
  skep_status code_;
  json detail_;
};

namespace detail {
// When a driver method throws, stack unwinding may destroy its Call, which would fail the operation
// without the exception's message. So ~Call only sets `left_open` here, and op<>, the method's C
// wrapper, catches the exception and fails the operation with the message. Each running op<> has an
// Unwound on its stack. ~Call finds it through a thread-local pointer, so a Call that was handed to
// another thread doesn't use it.
struct Unwound {
  skep_op* operation;
  int exceptions;  // in flight when the method was entered
  bool left_open = false;
  Unwound* outer;
};
inline thread_local Unwound* unwound = nullptr;

// The error message for an operation whose Call was destroyed unfinished.
inline constexpr std::string_view dropped = "the driver dropped the operation";

// While this thread runs a synchronous driver method, these point to the operation being served and
// to the host's table of callbacks. Otherwise they are nullptr.
inline thread_local skep_op* running = nullptr;
inline thread_local const skep_host* running_host = nullptr;

// The maximum nesting of objects and arrays, so that code can walk a document recursively.
inline constexpr int depth_max = 64;

inline bool too_deep(std::string_view text) noexcept {
  int depth = 0;
  bool quoted = false;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (quoted) {
      if (c == '\\') {
        ++i;
      } else if (c == '"') {
        quoted = false;
      }
    } else if (c == '"') {
      quoted = true;
    } else if (c == '{' || c == '[') {
      if (++depth > depth_max) return true;
    } else if (c == '}' || c == ']') {
      --depth;
    }
  }
  return false;
}

// Truncates to at most `size` bytes, at a character boundary.
inline std::string_view cut(std::string_view text, size_t size) noexcept {
  if (text.size() <= size) return text;
  while (size > 0 && (static_cast<unsigned char>(text[size]) & 0xc0u) == 0x80u) --size;
  return text.substr(0, size);
}

// Overwrites every string in `value`, in place.
inline void wipe(json& value) noexcept {
  if (value.is_string()) {
    std::string& text = value.get_ref<std::string&>();
    explicit_bzero(text.data(), text.size());
  } else if (value.is_structured()) {
    for (json& member : value) wipe(member);
  }
}

// The status code for an errno that a library reported through std::system_error.
inline skep_status code_of_errno(int number) noexcept {
  switch (number) {
    case ENOSPC:
    case EDQUOT:
    case ENOMEM:
    case EMFILE:
    case ENFILE:
      return SKEP_E_EXHAUSTED;
    case EBUSY:
      return SKEP_E_BUSY;
    case EACCES:
    case EPERM:
    case EROFS:
      return SKEP_E_DENIED;
    default:
      return SKEP_E_INTERNAL;
  }
}

// Passes the current exception's code, message and detail to `ended`, which must not throw. Call it
// inside a catch block.
template <class Ended>
void tell_exception(Ended&& ended) noexcept {
  const json no_detail;
  try {
    throw;
  } catch (const Failure& failure) {
    ended(failure.code(), failure.what(), failure.detail());
  } catch (const json::exception& bad) {
    ended(SKEP_E_INVALID, bad.what(), no_detail);
  } catch (const std::bad_alloc&) {
    ended(SKEP_E_EXHAUSTED, "out of memory", no_detail);
  } catch (const std::system_error& bad) {
    const bool known = bad.code().category() == std::generic_category() ||
                       bad.code().category() == std::system_category();
    ended(known ? code_of_errno(bad.code().value()) : SKEP_E_INTERNAL, bad.what(), no_detail);
  } catch (const std::exception& other) {
    ended(SKEP_E_INTERNAL, other.what(), no_detail);
  } catch (...) {
    ended(SKEP_E_INTERNAL, "unknown exception", no_detail);
  }
}
}  // namespace detail

// Long-running synchronous driver methods should call this repeatedly; it costs less than a system
// call. Throws Failure with SKEP_E_DEADLINE if no more than `spare_ms` remain until the deadline,
// or with SKEP_E_CANCELLED if the call was cancelled. `spare_ms` reserves time for work that must
// follow. If the driver keeps running, its process is killed half a second after the deadline,
// which fails all its other calls too. Does nothing on a thread that isn't running such a method.
// [any-thread]
inline void throw_if_cancelled(int64_t spare_ms = 0) {
  skep_op* const operation = detail::running;
  if (operation == nullptr) return;
  const skep_host* const host = detail::running_host;
  const int64_t deadline = host->deadline_ms(host, operation);
  timespec now = {};
  clock_gettime(CLOCK_MONOTONIC, &now);
  if (deadline >= 0 &&
      int64_t{now.tv_sec} * 1000 + now.tv_nsec / 1'000'000 >= deadline - spare_ms) {
    throw Failure(SKEP_E_DEADLINE, "it ran past its deadline");
  }
  if (host->cancelled(host, operation) != 0) {
    throw Failure(SKEP_E_CANCELLED, "the caller is no longer waiting");
  }
}

// One operation in flight. Move-only; finish it once with reply() or fail(). [any-thread]
class Call {
 public:
  Call(const skep_host* host, skep_op* op, json request_document)
      : request(std::move(request_document)), host_(host), op_(op) {}
  Call(Call&& other) noexcept
      : request(std::move(other.request)),
        host_(other.host_),
        op_(std::exchange(other.op_, nullptr)) {}
  Call& operator=(Call&& other) noexcept {
    if (this != &other) {
      forget_secrets();
      abandon();
      request = std::move(other.request);
      host_ = other.host_;
      op_ = std::exchange(other.op_, nullptr);
    }
    return *this;
  }
  ~Call() {
    forget_secrets();
    abandon();
  }

  // Completes the operation successfully. `document` may hold any text; invalid UTF-8 is replaced.
  void reply(const json& document) {
    const std::string text = document.dump(-1, ' ', false, json::error_handler_t::replace);
    if (skep_op* op = std::exchange(op_, nullptr)) {
      host_->complete(host_, op, SKEP_OK, view(text), view(""));
    }
  }
  // Completes the operation with an error. Messages over SKEP_ERROR_MAX are truncated. A detail
  // that can't be serialized is omitted.
  void fail(skep_status code, std::string_view message, const json& detail = nullptr) noexcept {
    if (skep_op* op = std::exchange(op_, nullptr)) {
      fail_operation(host_, op, code, message, detail);
    }
  }
  // Like fail(), for an operation whose Call object doesn't exist yet or was already destroyed.
  static void fail_operation(const skep_host* host, skep_op* op, skep_status code,
                             std::string_view message, const json& detail = nullptr) noexcept {
    std::string document;
    try {
      if (detail.is_object())
        document = detail.dump(-1, ' ', false, json::error_handler_t::replace);
    } catch (const std::bad_alloc&) {
      document.clear();
    }
    host->complete(host, op, code, view(document), view(detail::cut(message, SKEP_ERROR_MAX)));
  }
  // Sends one item of a stream. Returns true if the plugin host asks the driver to pause.
  bool emit(const json& item) {
    const std::string text = item.dump(-1, ' ', false, json::error_handler_t::replace);
    return op_ != nullptr && host_->emit(host_, op_, view(text)) != 0;
  }
  bool cancelled() const noexcept { return op_ == nullptr || host_->cancelled(host_, op_) != 0; }
  // The call's deadline in CLOCK_MONOTONIC milliseconds, or -1 if it has none.
  int64_t deadline_ms() const noexcept { return op_ ? host_->deadline_ms(host_, op_) : -1; }
  bool finished() const noexcept { return op_ == nullptr; }
  const skep_host* host() const noexcept { return host_; }

  json request;

 private:
  void forget_secrets() noexcept {
    if (!request.is_object()) return;
    if (const auto found = request.find("secrets"); found != request.end()) detail::wipe(*found);
  }
  void abandon() noexcept {
    if (op_ == nullptr) return;
    detail::Unwound* const method = detail::unwound;
    if (method != nullptr && method->operation == op_ &&
        std::uncaught_exceptions() > method->exceptions) {
      method->left_open = true;
      op_ = nullptr;
      return;
    }
    fail(SKEP_E_INTERNAL, detail::dropped);
  }

  const skep_host* host_;
  skep_op* op_;
};

// The base of every driver class. Gives access to the plugin host's callbacks and to the log.
class Driver {
 public:
  Driver() = default;  // the host is set once the instance is created, not in the constructor
  explicit Driver(const skep_host* host) : host_(host) {}
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;
  virtual ~Driver() = default;

  // The driver's function table for an interface id such as "skep.volume/1", or nullptr.
  virtual const void* interface(std::string_view id) noexcept = 0;
  // Called when the host has cancelled a call, which it also does at the call's deadline. A driver
  // that keeps Call objects can then look for those that are cancelled(), instead of polling them.
  // The call may have ended already, or not have reached its method yet. Must not block.
  // [any-thread]
  virtual void on_cancel() noexcept {}

  const skep_host* host() const noexcept { return host_; }
  // Writes a line to the daemon's log. Inside a synchronous driver method, the line is tagged with
  // the current operation. [any-thread]
  void log(int32_t level, std::string_view message) const noexcept {
    host_->log(host_, detail::running, level, view(message));
  }
  // Inside a synchronous driver method: whether the current call was cancelled, and its deadline in
  // CLOCK_MONOTONIC milliseconds (-1 for none).
  bool cancelled() const noexcept {
    return detail::running != nullptr && host_->cancelled(host_, detail::running) != 0;
  }
  int64_t deadline_ms() const noexcept {
    return detail::running != nullptr ? host_->deadline_ms(host_, detail::running) : -1;
  }

  template <class D>
  friend const skep_instance* make_instance(const skep_host* host) noexcept;

 private:
  const skep_host* host_ = nullptr;
  skep_instance instance_{};
};

namespace detail {
template <class T>
struct MethodOf;
template <class D>
struct MethodOf<json (D::*)(const json&)> {
  using Class = D;
  static constexpr bool plain = true;
};
template <class D>
struct MethodOf<void (D::*)(Call)> {
  using Class = D;
  static constexpr bool plain = false;
};

// Runs a synchronous driver method, and completes `call` with its result or its exception.
template <class Method>
void run_plain(Call& call, skep_op* operation, Method&& method) noexcept {
  skep_op* const outer = std::exchange(running, operation);
  const skep_host* const outer_host = std::exchange(running_host, call.host());
  try {
    const json reply = method(std::as_const(call.request));
    call.reply(reply);
  } catch (...) {  // report it: nothing may escape
    tell_exception([&call](skep_status code, std::string_view text, const json& detail) noexcept {
      call.fail(code, text, detail);
    });
  }
  running = outer;
  running_host = outer_host;
}

// Runs a driver method that takes ownership of `call`, and handles its exceptions:
// - If it throws and that destroys the unfinished Call, the operation fails with the message.
// - If it throws after finishing the Call or moving it elsewhere, the message is only logged.
// - If an exception destroys the Call but the method catches it, the operation fails with
//   SKEP_E_INTERNAL, because nobody can finish it any more.
template <class Method>
void run_owned(Call call, skep_op* operation, Method&& method) noexcept {
  const skep_host* const host = call.host();
  Unwound here{operation, std::uncaught_exceptions(), false, unwound};
  unwound = &here;
  try {
    method(std::move(call));
    unwound = here.outer;
    if (here.left_open) Call::fail_operation(host, operation, SKEP_E_INTERNAL, dropped);
  } catch (...) {  // report it: nothing may escape
    unwound = here.outer;
    tell_exception([&](skep_status code, std::string_view text, const json& detail) noexcept {
      if (here.left_open) {
        Call::fail_operation(host, operation, code, text, detail);
      } else {
        host->log(host, nullptr, SKEP_LOG_ERROR, view(cut(text, SKEP_ERROR_MAX)));
      }
    });
  }
}

// Recursively removes null fields from `value`. too_deep() bounds the depth.
inline void take_out_nulls(json& value) {
  if (!value.is_structured()) return;
  for (auto member = value.begin(); member != value.end();) {
    if (value.is_object() && member->is_null()) {
      member = value.erase(member);
      continue;
    }
    take_out_nulls(*member);
    ++member;
  }
}

// Removes a request's null fields, so that null means the same as absent. Nulls inside "handle",
// "context", "source" and "config" are kept, because the driver defines their content.
inline void take_out_absent(json& request) {
  for (auto member = request.begin(); member != request.end();) {
    const std::string& name = member.key();
    if (name != "handle" && name != "context" && name != "source" && name != "config") {
      take_out_nulls(*member);
    }
    member = member->is_null() ? request.erase(member) : std::next(member);
  }
}

// Parses a request into `document`. Returns why it is invalid, or nullptr.
inline const char* parse_request(skep_str request, json& document) {
  const std::string_view text(request.ptr == nullptr ? "" : request.ptr, request.len);
  if (text.size() > SKEP_REQUEST_MAX) return "the request is longer than 1 MiB";
  if (too_deep(text)) return "the request is nested more than 64 levels deep";
  document = json::parse(text, nullptr, false);
  if (!document.is_object()) return "the request is not a JSON object in UTF-8";
  take_out_absent(document);
  return nullptr;
}
}  // namespace detail

// Wraps a driver's method as a C function for its function table. `self` is the Driver.
template <auto Method>
skep_status op(void* self, skep_op* operation, skep_str request) noexcept {
  using M = detail::MethodOf<decltype(Method)>;
  auto* driver = static_cast<typename M::Class*>(static_cast<Driver*>(self));
  json document;
  const char* refusal = "out of memory";
  skep_status code = SKEP_E_EXHAUSTED;
  try {
    refusal = detail::parse_request(request, document);
    code = SKEP_E_INVALID;
  } catch (const std::bad_alloc&) {
    document = nullptr;
  }
  if (refusal != nullptr) {
    Call::fail_operation(driver->host(), operation, code, refusal);
    return SKEP_PENDING;
  }
  Call call(driver->host(), operation, std::move(document));
  if constexpr (M::plain) {
    detail::run_plain(call, operation,
                      [driver](const json& asked) { return (driver->*Method)(asked); });
  } else {
    detail::run_owned(std::move(call), operation,
                      [driver](Call owned) { (driver->*Method)(std::move(owned)); });
  }
  return SKEP_PENDING;
}

// Creates a driver of class D; implements skep_plugin::create. The function tables come from
// D::table_of() if it exists (as in VolumeDriver), and otherwise from interface().
template <class D>
const skep_instance* make_instance(const skep_host* host) noexcept {
  try {
    D* made;
    if constexpr (std::is_constructible_v<D, const skep_host*>) {
      made = new D(host);
    } else {
      made = new D();
    }
    Driver* driver = made;
    driver->host_ = host;
    driver->instance_.struct_size = sizeof(skep_instance);
    driver->instance_.self = driver;
    driver->instance_.get_interface = [](void* self, const char* id) -> const void* {
      if constexpr (requires { D::template table_of<D>(std::string_view()); }) {
        return D::template table_of<D>(id);
      } else {
        return static_cast<Driver*>(self)->interface(id);
      }
    };
    driver->instance_.destroy = [](void* self) { delete static_cast<Driver*>(self); };
    driver->instance_.cancel = [](void* self, skep_op*) {
      static_cast<Driver*>(self)->on_cancel();
    };
    return &driver->instance_;
  } catch (...) {  // no exception may escape; nullptr reports the failure to the host
    return nullptr;
  }
}

}  // namespace skep::sdk
