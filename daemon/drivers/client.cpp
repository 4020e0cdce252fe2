// The code shared by all typed driver clients. It picks a call's ordering key and deadline, splits
// large requests into pages, and parses replies. The generated methods are included at the end.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/client.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <nlohmann/json.hpp>
#include <utility>

#include "clients/lb.hpp"
#include "clients/network.hpp"
#include "clients/runtime.hpp"
#include "clients/volume.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/plugin.hpp"
#include "lib/schema/json_schema.hpp"
#include "sdk/os/json.hpp"
#include "skep/cpp/fields.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

constexpr int64_t kStopExtraMs = 15'000;  // added to the grace, for the kill and cleanup
// A long list goes to a driver in several requests, each with at most this many bytes of entries.
// That leaves 1 KiB for the request's other fields.
constexpr size_t kPageBytesMax = SKEP_REQUEST_MAX - 1024;
// Serialization yields to the event loop after this much JSON, which takes a few milliseconds.
constexpr size_t kBytesPerBatch = 64 << 10;

using OnItem = std::function<void(std::string_view)>;
template <class T>
using Reader = T (*)(const sdk::Fields&);

// Parses JSON text that came from a driver. Invalid text becomes null, which counts as absent.
json from_text(const std::string& text) {
  const json value = parse_json(text);
  return value.is_discarded() ? json() : value;
}

// Returns a driver call's ordering key. Calls with the same key run one after the other. A call
// with an empty key waits for no other call.
std::string key_of(const host::Operation& operation, const json& request) {
  const std::string key = request.value(std::string(operation.key), "");
  // For network and balancer drivers, even read-only calls get an ordering key, which makes them
  // wait for earlier changes. Otherwise a `check` call could see a half-done change, and report
  // that the kernel's state is wrong.
  if (operation.interface == SKEP_NETWORK_1) return request.value("endpoint", key);
  if (operation.interface == SKEP_LB_1) return key;
  // Changes to an image are ordered by its reference. That may be too long for an ordering key, so
  // only its end is used. If two references end alike, their calls merely wait for each other.
  if (operation.interface == SKEP_RUNTIME_IMAGES_1 && operation.effect != host::Effect::reads)
    return key.substr(key.size() - std::min<size_t>(key.size(), SKEP_ID_MAX));
  return operation.effect == host::Effect::changes ? key : "";
}

int64_t deadline_ms_of(const host::Operation& operation, const json& request) {
  if (operation.interface != SKEP_RUNTIME_1) return operation.deadline_ms;
  if (request.contains("grace_ms")) return request.at("grace_ms").get<int64_t>() + kStopExtraMs;
  for (const json& mount : request.value("mounts", json::array())) {
    if (mount.contains("populate")) return host::kFillingCreateMs;
  }
  return operation.deadline_ms;
}

// Calls `operation` on the driver. If a `read` callback is given, passes it the parsed reply.
asio::awaitable<Status> ask(Plugin* plugin, const host::Operation& operation, json request,
                            OnItem on_item, std::function<void(const json&)> read = nullptr) {
  if (plugin == nullptr)
    co_return fail(ErrorKind::unimplemented, "no driver has " + std::string(operation.interface));
  CallOptions options{deadline_ms_of(operation, request), std::move(on_item)};
  SKEP_CO_TRY_ASSIGN(const std::string reply,
                     co_await plugin->call(operation, key_of(operation, request), to_text(request),
                                           std::move(options)));
  co_return read ? read_document(*plugin, reply, read) : Status();
}

template <class T>
asio::awaitable<Result<T>> ask(Plugin* plugin, const host::Operation& operation, json request,
                               OnItem on_item, Reader<T> read) {
  T value{};
  const auto keep = [&value, read](const json& reply) { value = read(sdk::Fields(reply)); };
  SKEP_CO_TRY(co_await ask(plugin, operation, std::move(request), std::move(on_item), keep));
  co_return value;
}

// Parses each item of a stream for `on_item`. A malformed item is logged and skipped, since the
// next may be fine.
template <class T>
OnItem items_to(std::function<void(T)> on_item, const Plugin* plugin, Reader<T> read) {
  if (!on_item) return nullptr;
  return [on_item = std::move(on_item), plugin, read](std::string_view text) {
    T value{};
    const Status status =
        read_document(*plugin, text, [&](const json& item) { value = read(sdk::Fields(item)); });
    if (status) return on_item(std::move(value));
    base::log_error("drivers", "plugin misbehaving: " + status.error().message);
  };
}

// Converts one entry of a NumberedChange to JSON when called.
using LazyDocument = std::function<json()>;

template <class Entry>
NumberedChange<LazyDocument> as_documents(NumberedChange<Entry> change,
                                          json (*write)(const Entry&)) {
  NumberedChange<LazyDocument> documents{
      change.base_generation, change.generation, {}, std::move(change.remove)};
  for (Entry& entry : change.upsert)
    documents.upsert.push_back([write, own = std::move(entry)] { return write(own); });
  return documents;
}

// Serializes `fields`, adding `entries` (comma-separated JSON values) as the "upsert" array.
std::string page_text(const json& fields, const std::string& entries) {
  std::string text = to_text(fields);
  if (!entries.empty()) text.insert(text.size() - 1, R"(,"upsert":[)" + entries + "]");
  return text;
}

// Serializes `change` into pages that each fit in one request. Unless `key` is empty, each page has
// a field of that name with the value `scope`.
asio::awaitable<std::vector<std::string>> pages_of(std::string key, std::string scope,
                                                   NumberedChange<LazyDocument> change) {
  const auto loop = co_await asio::this_coro::executor;
  json fields = {{"base_generation", change.base_generation},
                 {"generation", change.generation},
                 {"more", true}};
  if (!key.empty()) fields[key] = scope;
  std::vector<std::string> pages;
  std::string entries;
  size_t bytes_in_batch = 0;
  for (LazyDocument& document : change.upsert) {
    const std::string text = to_text(std::exchange(document, nullptr)());
    if (!entries.empty() && entries.size() + text.size() > kPageBytesMax)
      pages.push_back(page_text(fields, std::exchange(entries, "")));
    entries += (entries.empty() ? "" : ",") + text;
    bytes_in_batch += text.size();
    if (bytes_in_batch < kBytesPerBatch) continue;
    bytes_in_batch = 0;
    co_await asio::post(loop, asio::use_awaitable);
  }
  fields.erase("more");
  if (!change.remove.empty()) fields["remove"] = change.remove;
  pages.push_back(page_text(fields, entries));
  co_return pages;
}

// Sends `change`, an update of a set of entries, to the driver, and returns the set's version
// number (generation) now in effect. A full set is split into as many messages as needed. A delta
// must fit in one message, or the call fails with precondition. Calls with the same `scope`
// argument run in order.
asio::awaitable<Result<int64_t>> apply_in_pages(Plugin* plugin, const host::Operation& operation,
                                                std::string scope,
                                                NumberedChange<LazyDocument> change) {
  if (plugin == nullptr)
    co_return fail(ErrorKind::unimplemented, "no driver has " + std::string(operation.interface));
  const bool full = change.base_generation == 0;
  std::vector<std::string> pages =
      co_await pages_of(std::string(operation.key), scope, std::move(change));
  if (!full && (pages.size() > 1 || pages.front().size() > SKEP_REQUEST_MAX)) {
    co_return fail(ErrorKind::precondition, "the difference is too large for one message");
  }
  const CallOptions options{operation.deadline_ms};
  int64_t in_force = 0;
  const auto keep = [&in_force](const json& reply) {
    in_force = sdk::Fields(reply).integer("generation");
  };
  for (std::string& page : pages) {
    SKEP_CO_TRY_ASSIGN(const std::string reply,
                       co_await plugin->call(operation, scope, std::move(page), options));
    SKEP_CO_TRY(read_document(*plugin, reply, keep));
  }
  co_return in_force;
}

}  // namespace

Status read_document(const Plugin& plugin, std::string_view text,
                     const std::function<void(const json&)>& read) {
  const auto unreadable = [&](const std::string& why) {
    return fail(ErrorKind::internal,
                "driver " + plugin.identity().id + " gave a document that can't be read: " + why);
  };
  const json document = parse_json(text);
  if (document.is_discarded()) return unreadable("it " + why_discarded(text));
  try {
    read(document);
  } catch (const json::exception& bad) {
    return unreadable(bad.what());
  } catch (const sdk::Failure& bad) {
    return unreadable(bad.what());
  }
  return {};
}

std::string to_text(const json& document) {
  return document.dump(-1, ' ', false, json::error_handler_t::replace);
}

asio::awaitable<Status> Client::restore_from(RestoreSource source) {
  return plugin_->restore_from(std::move(source));
}

void Client::forget_source() {
  plugin_->forget_source();
}

asio::awaitable<Status> Client::restore_done(std::vector<std::string> ids) {
  return ask(plugin_, SKEP_OPERATION(SKEP_BASE_1, skep_base_1, restore_done), {{"ids", ids}},
             nullptr);
}

#include "clients/methods.inc"

Status Client::check_options(const std::map<std::string, std::string>& options) const {
  const std::string text = plugin_ ? plugin_->facts().options_schema : "";
  if (text.empty()) return {};
  const Result<schema::JsonSchema> compiled = schema::JsonSchema::compile_text(text);
  if (!compiled) return fail(compiled.error().within("its author must fix its options_schema"));
  return compiled->check_settings(json(options)).map_error([](const Error& error) {
    return error.within("invalid option");
  });
}

}  // namespace skep::drivers
