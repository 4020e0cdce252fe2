// Defines each operation's key and deadline.
//
// Mutations that must be ordered (create, start, stop, remove) are keyed by container. Reads and
// waits have no key. Neither does signal, because `kill` must get through during a `stop` with a
// long grace period.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/runtime_driver.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/drivers/plugin.hpp"
#include "daemon/drivers/runtime_documents.hpp"
#include "daemon/drivers/typed_call.hpp"
#include "skep/runtime.h"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

constexpr int64_t kCreateDeadlineMs = 60'000;
constexpr int64_t kStopExtraMs = 15'000;  // added to the grace, for the kill and cleanup
constexpr int64_t kImageRemoveDeadlineMs = 120'000;

CallOptions within_ms(int64_t deadline_ms) {
  CallOptions options;
  options.deadline_ms = deadline_ms;
  return options;
}

json id_document(const std::string& id) {
  json document = json::object();
  document["id"] = id;
  return document;
}

json exec_document(const std::string& id, const std::string& exec_id) {
  json document = id_document(id);
  document["exec_id"] = exec_id;
  return document;
}

json image_document(const std::string& reference) {
  json document = json::object();
  document["image"] = reference;
  return document;
}

// A reference with a digest is often longer than a key may be. Two that end alike merely wait for
// each other.
std::string image_key(const std::string& reference) {
  return reference.substr(reference.size() - std::min<size_t>(reference.size(), SKEP_ID_MAX));
}

int64_t read_pid(const json& document) {
  return document.at("pid").get<int64_t>();
}
AttachPoints read_attach_points(const json& document) {
  return {document.at("output").get<std::string>(), document.value("stdin", "")};
}
RuntimeEvent read_runtime_event(const json& document) {
  return {document.at("type").get<std::string>(), document.value("id", "")};
}
int64_t read_container_size(const json& document) {
  constexpr int64_t kBytesMax = int64_t{1} << 48;  // so that sums can't overflow
  return std::clamp(document.value("size_bytes", int64_t{0}), int64_t{0}, kBytesMax);
}
int64_t read_process_count(const json& document) {
  const json& all = document.at("stats");
  return all.empty() ? 0 : all.at(0).at("pids").get<int64_t>();
}
int64_t read_exit_code(const json& document) {
  return document.at("exit_code").get<int64_t>();
}

// Drivers ignore members that they don't know, which could leave a container unconfined.
asio::awaitable<Status> check_members(Plugin& plugin, std::vector<std::string> needed) {
  if (needed.empty()) co_return Status();
  const host::Operation& capabilities = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, capabilities);
  SKEP_CO_TRY_ASSIGN(
      const std::vector<std::string> honoured,
      co_await ask(plugin, capabilities, std::string(), "{}", CallOptions(), &honoured_members));
  for (const std::string& name : needed) {
    if (std::ranges::count(honoured, name) > 0) continue;
    co_return fail(ErrorKind::unimplemented,
                   "the runtime driver doesn't support the setting " + name);
  }
  co_return Status();
}

}  // namespace

#define RUNTIME_CALL(field) SKEP_OPERATION(SKEP_RUNTIME_1, skep_runtime_1, field)
#define EXEC_CALL(field) SKEP_OPERATION(SKEP_RUNTIME_EXEC_1, skep_runtime_exec_1, field)
#define ATTACH_CALL(field) SKEP_OPERATION(SKEP_RUNTIME_ATTACH_1, skep_runtime_attach_1, field)
#define IMAGES_CALL(field) SKEP_OPERATION(SKEP_RUNTIME_IMAGES_1, skep_runtime_images_1, field)

RuntimeDriver::RuntimeDriver(Plugin& plugin) : plugin_(&plugin) {}

asio::awaitable<Status> RuntimeDriver::fingerprint(std::function<void(RuntimeHealth)> on_item) {
  CallOptions options = stream_of(*plugin_, &runtime_health, std::move(on_item));
  return call_for_status(*plugin_, RUNTIME_CALL(fingerprint), {}, "{}", std::move(options));
}

asio::awaitable<Status> RuntimeDriver::events(std::function<void(RuntimeEvent)> on_item) {
  CallOptions options = stream_of(*plugin_, &read_runtime_event, std::move(on_item));
  return call_for_status(*plugin_, RUNTIME_CALL(events), {}, "{}", std::move(options));
}

asio::awaitable<Result<CreatedContainer>> RuntimeDriver::create(ContainerRequest request) {
  const json document = to_json(request);
  SKEP_CO_TRY(co_await check_members(*plugin_, optional_members(document)));
  const bool fills = std::any_of(request.mounts.begin(), request.mounts.end(),
                                 [](const ContainerMount& mount) { return mount.populate; });
  co_return co_await ask(*plugin_, RUNTIME_CALL(create), request.id, to_text(document),
                         within_ms(fills ? host::kFillingCreateMs : kCreateDeadlineMs),
                         &created_container);
}

asio::awaitable<Result<StartedContainer>> RuntimeDriver::start(std::string id) {
  return ask(*plugin_, RUNTIME_CALL(start), id, to_text(id_document(id)), CallOptions(),
             &started_container);
}

asio::awaitable<Result<ContainerExit>> RuntimeDriver::wait(std::string id) {
  return ask(*plugin_, RUNTIME_CALL(wait), {}, to_text(id_document(id)), within_ms(kNoDeadline),
             &container_exit);
}

asio::awaitable<Status> RuntimeDriver::stop(std::string id, std::string signal, int64_t grace_ms) {
  json request = id_document(id);
  if (!signal.empty()) request["signal"] = signal;
  request["grace_ms"] = grace_ms;
  return call_for_status(*plugin_, RUNTIME_CALL(stop), id, to_text(request),
                         within_ms(grace_ms + kStopExtraMs));
}

asio::awaitable<Status> RuntimeDriver::signal(std::string id, std::string signal) {
  json request = id_document(id);
  request["signal"] = signal;
  return call_for_status(*plugin_, RUNTIME_CALL(signal), {}, to_text(request), CallOptions());
}

asio::awaitable<Status> RuntimeDriver::remove(std::string id, bool force) {
  json request = id_document(id);
  request["force"] = force;
  return call_for_status(*plugin_, RUNTIME_CALL(remove), id, to_text(request),
                         within_ms(kCreateDeadlineMs));
}

asio::awaitable<Result<ContainerState>> RuntimeDriver::inspect(std::string id) {
  return ask(*plugin_, RUNTIME_CALL(inspect), {}, to_text(id_document(id)), CallOptions(),
             &container_state);
}

asio::awaitable<Result<int64_t>> RuntimeDriver::size(std::string id) {
  const json request = {{"id", id}, {"size", true}};
  return ask(*plugin_, RUNTIME_CALL(inspect), {}, to_text(request), CallOptions(),
             &read_container_size);
}

asio::awaitable<Result<std::vector<ContainerState>>> RuntimeDriver::list() {
  return ask(*plugin_, RUNTIME_CALL(list), {}, "{}", CallOptions(), &container_states);
}

asio::awaitable<Result<int64_t>> RuntimeDriver::process_count(std::string id) {
  const json request = {{"ids", json::array({id})}};
  return ask(*plugin_, RUNTIME_CALL(stats), {}, to_text(request), CallOptions(),
             &read_process_count);
}

asio::awaitable<Status> RuntimeDriver::release(std::string id) {
  return call_for_status(*plugin_, RUNTIME_CALL(release), id, to_text(id_document(id)),
                         within_ms(kCreateDeadlineMs));
}

asio::awaitable<Status> RuntimeDriver::pause(std::string id, bool paused) {
  json request = id_document(id);
  request["paused"] = paused;
  return call_for_status(*plugin_, RUNTIME_CALL(pause), id, to_text(request), CallOptions());
}

asio::awaitable<Status> RuntimeDriver::update(ContainerRequest request) {
  json document = id_document(request.id);
  document["resources"] = to_json(request).value("resources", json::object());
  co_return co_await call_for_status(*plugin_, RUNTIME_CALL(update), request.id, to_text(document),
                                     CallOptions());
}

asio::awaitable<Status> RuntimeDriver::exec_create(ExecRequest request) {
  return call_for_status(*plugin_, EXEC_CALL(create), request.exec_id, to_text(to_json(request)),
                         CallOptions());
}

asio::awaitable<Result<int64_t>> RuntimeDriver::exec_start(std::string id, std::string exec_id) {
  return ask(*plugin_, EXEC_CALL(start), exec_id, to_text(exec_document(id, exec_id)),
             CallOptions(), &read_pid);
}

asio::awaitable<Status> RuntimeDriver::exec_resize(std::string id, std::string exec_id,
                                                   int64_t rows, int64_t columns) {
  json request = exec_document(id, exec_id);
  request["rows"] = rows;
  request["cols"] = columns;
  return call_for_status(*plugin_, EXEC_CALL(resize), exec_id, to_text(request), CallOptions());
}

asio::awaitable<Result<int64_t>> RuntimeDriver::exec_wait(std::string id, std::string exec_id) {
  return ask(*plugin_, EXEC_CALL(wait), {}, to_text(exec_document(id, exec_id)),
             within_ms(kNoDeadline), &read_exit_code);
}

asio::awaitable<Status> RuntimeDriver::exec_close_stdin(std::string id, std::string exec_id) {
  return call_for_status(*plugin_, EXEC_CALL(close_stdin), exec_id,
                         to_text(exec_document(id, exec_id)), CallOptions());
}

asio::awaitable<Status> RuntimeDriver::exec_kill(std::string id, std::string exec_id) {
  json request = exec_document(id, exec_id);
  request["signal"] = "SIGKILL";
  request["group"] = true;
  return call_for_status(*plugin_, EXEC_CALL(signal), {}, to_text(request), CallOptions());
}

asio::awaitable<Result<AttachPoints>> RuntimeDriver::attach_open(std::string id) {
  return ask(*plugin_, ATTACH_CALL(open), {}, to_text(id_document(id)), CallOptions(),
             &read_attach_points);
}

asio::awaitable<Status> RuntimeDriver::attach_resize(std::string id, int64_t rows,
                                                     int64_t columns) {
  const json request = {{"id", id}, {"rows", rows}, {"cols", columns}};
  return call_for_status(*plugin_, ATTACH_CALL(resize), {}, to_text(request), CallOptions());
}

asio::awaitable<Status> RuntimeDriver::attach_close_stdin(std::string id) {
  return call_for_status(*plugin_, ATTACH_CALL(close_stdin), {}, to_text(id_document(id)),
                         CallOptions());
}

asio::awaitable<Result<ImageInfo>> RuntimeDriver::image_pull(
    std::string reference, std::optional<RegistryAuth> auth,
    std::function<void(PullProgress)> on_progress) {
  json request = image_document(reference);
  if (auth) request["auth"] = to_json(*auth);
  CallOptions options = stream_of(*plugin_, &pull_progress, std::move(on_progress));
  return ask(*plugin_, IMAGES_CALL(pull), image_key(reference), to_text(request),
             std::move(options), &image_info);
}

asio::awaitable<Result<ImageInfo>> RuntimeDriver::image_inspect(std::string reference_or_id) {
  return ask(*plugin_, IMAGES_CALL(inspect), {}, to_text(image_document(reference_or_id)),
             CallOptions(), &image_info);
}

asio::awaitable<Result<std::vector<ImageInfo>>> RuntimeDriver::image_list() {
  return ask(*plugin_, IMAGES_CALL(list), {}, "{}", CallOptions(), &image_infos);
}

asio::awaitable<Result<RemovedImage>> RuntimeDriver::image_remove(std::string reference_or_id,
                                                                  bool force) {
  json request = image_document(reference_or_id);
  request["force"] = force;
  return ask(*plugin_, IMAGES_CALL(remove), image_key(reference_or_id), to_text(request),
             within_ms(kImageRemoveDeadlineMs), &removed_image);
}

asio::awaitable<Result<ResolvedImage>> RuntimeDriver::image_resolve(
    std::string reference, std::optional<RegistryAuth> auth) {
  json request = image_document(reference);
  if (auth) request["auth"] = to_json(*auth);
  const host::Operation& resolve = IMAGES_CALL(resolve);
  return ask(*plugin_, resolve, {}, to_text(request), within_ms(resolve.deadline_ms),
             &resolved_image);
}

asio::awaitable<Status> RuntimeDriver::registry_login(std::string registry, RegistryAuth auth) {
  const json request = {{"registry", registry}, {"auth", to_json(auth)}};
  const host::Operation& login = IMAGES_CALL(login);
  return call_for_status(*plugin_, login, {}, to_text(request), within_ms(login.deadline_ms));
}

asio::awaitable<Status> RuntimeDriver::restore_from(RestoreSource source) {
  return plugin_->restore_from(std::move(source));
}

void RuntimeDriver::forget_source() {
  plugin_->forget_source();
}

asio::awaitable<Status> RuntimeDriver::restore_done(std::vector<std::string> ids) {
  return end_restore(*plugin_, std::move(ids));
}

}  // namespace skep::drivers
