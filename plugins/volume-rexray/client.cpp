// Sends requests to a Docker volume plugin: the handshake, read-only queries, and changes such as
// Mount. A query that times out is abandoned, but a change stays open until it is answered.
// SPDX-License-Identifier: Apache-2.0
#include "client.hpp"

#include <algorithm>
#include <thread>

namespace skep::volume_rexray {
namespace {

using sdk::Failure;
using sdk::json;
using std::chrono::milliseconds;

constexpr milliseconds kProbeTimeout{2'000};  // two must fit into a probe's 5 s
constexpr milliseconds kLockWaitMax{2'000};   // more than a FUSE mount takes on a busy machine
constexpr milliseconds kCallGap{100};
constexpr milliseconds kLockCheckPeriod{50};

std::string unanswered(const Request& request, milliseconds timeout) {
  return "no answer to " + request.method() + " within " + std::to_string(timeout.count()) + " ms";
}

}  // namespace

Endpoint Client::endpoint() const {
  if (std::optional<Endpoint> found = find_endpoint(name_, directories_)) return *found;
  std::string places;
  for (const std::string& directory : directories_) {
    places += (places.empty() ? " in " : ", ") + directory;
  }
  throw Failure(SKEP_E_UNAVAILABLE, "there is no " + name_ + ".sock, .spec or .json" + places);
}

Answer Client::query(const std::string& method, const json& body, milliseconds timeout) {
  try {
    Request request(endpoint(), method, body.dump());
    if (!request.wait(timeout)) throw Failure(SKEP_E_UNAVAILABLE, unanswered(request, timeout));
    return request.answer();
  } catch (const Failure&) {
    activated_ = false;  // the next answer may come from a new process
    throw;
  }
}

void Client::activate(milliseconds timeout) {
  if (activated_) return;
  Answer answer = query("Plugin.Activate", json::object(), timeout);
  if (!answer.ok()) throw Failure(SKEP_E_UNAVAILABLE, answer.refusal);
  const json& kinds = answer.document["Implements"];
  if (std::find(kinds.begin(), kinds.end(), "VolumeDriver") == kinds.end()) {
    throw Failure(SKEP_E_UNIMPLEMENTED, "the Docker plugin " + name_ + " is not a volume plugin");
  }
  activated_ = true;
}

sdk::Health Client::probe() {
  try {
    activate(kProbeTimeout);
    // A Docker volume plugin needn't implement the Capabilities call. If it answers with an error,
    // assume Docker's default scope, "local".
    const Answer answer = query("VolumeDriver.Capabilities", json::object(), kProbeTimeout);
    global_ = answer.text("/Capabilities/Scope") == "global";
    return {};
  } catch (const Failure& failure) {
    return failure.code() == SKEP_E_UNIMPLEMENTED ? sdk::Health::broken(failure.what())
                                                  : sdk::Health::not_ready(failure.what());
  }
}

std::unique_ptr<Request> Client::finish(const std::string& volume) {
  std::unique_lock lock(mutex_);
  const auto entry = open_.find(volume);
  if (entry == open_.end()) return nullptr;
  Request& request = *entry->second;
  lock.unlock();
  if (!request.wait(timeout_)) throw Failure(SKEP_E_DEADLINE, unanswered(request, timeout_));
  lock.lock();
  return std::move(open_.extract(entry).mapped());
}

// Mount and Unmount requests are sent one at a time, kCallGap apart, to avoid a deadlock in the
// Docker plugin of rclone 1.60. After each such request, a background thread of rclone needs a lock
// inside rclone, and hangs if the next request takes that lock first. A request holds mount_mutex_
// for kLockWaitMax at most, so that one volume that hangs doesn't block the others.
void Client::send(const std::string& volume, std::unique_ptr<Request> request) {
  Request& sent = *request;
  std::unique_lock mount_lock(mount_mutex_, std::defer_lock);
  if (sent.method() == "VolumeDriver.Mount" || sent.method() == "VolumeDriver.Unmount") {
    while (!mount_lock.try_lock_for(kLockCheckPeriod)) sdk::throw_if_cancelled();
    std::this_thread::sleep_until(next_mount_at_);
  }
  {
    const std::scoped_lock lock(mutex_);
    open_[volume] = std::move(request);
  }
  if (!mount_lock) return;
  sent.wait(kLockWaitMax);
  next_mount_at_ = std::chrono::steady_clock::now() + kCallGap;
}

Answer Client::change(const std::string& verb, const std::string& volume, json arguments) {
  arguments["Name"] = volume;
  const std::string method = "VolumeDriver." + verb;
  const std::string body = arguments.dump();
  const std::unique_ptr<Request> earlier = finish(volume);
  if (earlier && earlier->method() == method && earlier->body() == body) return earlier->answer();
  activate(timeout_);
  send(volume, std::make_unique<Request>(endpoint(), method, body));
  return finish(volume)->answer();
}

bool Client::awaits(const std::string& verb, const std::string& volume) const {
  const std::scoped_lock lock(mutex_);
  const auto entry = open_.find(volume);
  return entry != open_.end() && entry->second->method() == "VolumeDriver." + verb;
}

std::optional<std::string> Client::look_up(const std::string& volume) {
  finish(volume);
  activate(timeout_);
  const Answer got = query("VolumeDriver.Get", {{"Name", volume}}, timeout_);
  if (got.ok() && !got.text("/Volume/Name").empty()) return got.text("/Volume/Mountpoint");
  // The plugin's Get call returns errors without a code, so a missing volume looks the same as a
  // storage outage. Call List to tell the two apart.
  Answer all = query("VolumeDriver.List", json::object(), timeout_);
  if (!all.ok()) throw Failure(SKEP_E_UNAVAILABLE, all.refusal);
  for (const json& one : all.document["Volumes"]) {
    if (one.contains("Name") && one.at("Name") == volume) return std::string();
  }
  return std::nullopt;
}

}  // namespace skep::volume_rexray
