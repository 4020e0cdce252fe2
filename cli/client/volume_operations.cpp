// Polls quickly at first, so that a small move isn't kept waiting, and then a few times a second.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/volume_operations.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <thread>
#include <utility>

#include "cli/clock.hpp"
#include "cli/output/copy_bar.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"

namespace skep::cli {
namespace {

constexpr const char* kOperationsPath = "/skep/v1/volume-operations";
constexpr std::chrono::milliseconds kWatchPauseStep{5}, kWatchPauseMax{250};
constexpr std::chrono::minutes kManagerSilenceMax{1};  // far above an election or a restart

std::string operation_path(const std::string& id) {
  return kOperationsPath + ("/" + url_escape(id));
}

VolumeOperation operation_in(const Json& json) {
  const auto text = [&](const char* path) { return model::printable(text_at(json, path)); };
  VolumeOperation operation{.id = text("/ID"),
                            .volumes = {},
                            .node = text("/Node"),
                            .hostname = text("/Hostname"),
                            .to = text("/To"),
                            .to_hostname = text("/ToHostname"),
                            .bytes = static_cast<uint64_t>(integer_at(json, "/Bytes")),
                            .failure = text("/Failure"),
                            .warning = text("/Warning")};
  for (const Json& name : array_at(json, "/Volumes"))
    operation.volumes.push_back(model::printable(text_at(name, "")));
  return operation;
}

// Asks until a manager answers. `manager` may be tied to one that is down, and is then replaced.
Result<Json> poll_operation(Daemon& manager, const std::string& id) {
  for (const model::WallTime since = now();; std::this_thread::sleep_for(kWatchPauseMax)) {
    Result<Json> json = manager.get(operation_path(id));
    if (json || json.error().kind == ErrorKind::not_found) return json;
    if (now() - since > kManagerSilenceMax)
      return fail(
          json.error().within("the cluster goes on without this command; repeat it to watch"));
    manager = Daemon{manager.host, std::nullopt, manager.flags};
  }
}

}  // namespace

Result<Json> begin_operation(const Daemon& manager, const std::string& kind,
                             const std::vector<std::string>& volumes, const std::string& node,
                             const std::string& to) {
  std::string query = "?kind=" + kind + "&node=" + url_escape(node) + "&to=" + url_escape(to);
  for (const std::string& name : volumes) query += "&volume=" + url_escape(name);
  return manager.post(kOperationsPath + query);
}

Result<std::vector<VolumeOperation>> running_operations(const Daemon& manager,
                                                        const std::string& kind,
                                                        const std::string& volume,
                                                        const std::string& node) {
  SKEP_TRY_ASSIGN(const Json all, manager.get(kOperationsPath + ("?node=" + url_escape(node))));
  std::vector<VolumeOperation> found;
  for (const Json& json : all) {
    VolumeOperation operation = operation_in(json);
    if (text_at(json, "/Kind") == kind && std::ranges::count(operation.volumes, volume) > 0)
      found.push_back(std::move(operation));
  }
  return found;
}

Status call_off_operation(const Daemon& manager, const std::string& id) {
  SKEP_TRY(manager.del(operation_path(id)));
  return {};
}

Result<VolumeOperation> watch_operation(const Daemon& manager, const std::string& id,
                                        std::string notice) {
  Daemon asked = manager;
  std::optional<CopyBar> bar;
  std::string shown;
  for (std::chrono::milliseconds pause{};; std::this_thread::sleep_for(pause)) {
    pause = std::min(pause + kWatchPauseStep, kWatchPauseMax);
    SKEP_TRY_ASSIGN(const Json json, poll_operation(asked, id));
    VolumeOperation operation = operation_in(json);
    const std::string step = text_at(json, "/Step");
    if (step != "working") bar.reset();
    if (step != "checking" && operation.failure.empty() && !notice.empty())
      say(std::exchange(notice, ""));
    if (step == "ended") return operation;
    const std::string reason = text_at(json, "/WaitsFor");
    if (!reason.empty() && std::exchange(shown, reason) != reason)
      say(model::printable(reason), stderr);
    if (step != "working") continue;
    if (!bar) bar.emplace(model::join(operation.volumes, ", "), operation.bytes);
    (*bar)(static_cast<uint64_t>(integer_at(json, "/DoneBytes")));
  }
}

}  // namespace skep::cli
