// Subscribes to containerd's events. The states are: connecting (query the version) -> subscribing
// (publish test events until one comes back) -> established -> broken -> connecting. Everything
// runs on the gRPC callback thread. `generation_` lets it ignore an earlier attempt's callbacks.
//
// A shim sends its container's events in order, but duplicates and reorders them after containerd
// was unavailable. advance() restores the order create, start, exit, delete: it drops an event for
// a stage that was already passed, and emits the start first if an exit arrives before it.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/monitor.hpp"

#include <google/protobuf/empty.pb.h>

#include <algorithm>

#include "github.com/containerd/containerd/api/events/task.pb.h"
#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "github.com/containerd/containerd/api/services/events/v1/events.pb.h"
#include "github.com/containerd/containerd/api/services/version/v1/version.pb.h"
#include "runtime-containerd/text.hpp"

namespace skep::containerd {

namespace containers = ::containerd::services::containers::v1;
namespace events = ::containerd::services::events::v1;
namespace task_events = ::containerd::events;
namespace version = ::containerd::services::version::v1;

namespace {

constexpr int kPauseMinMs = 100;
constexpr int kPauseMaxMs = 2'000;
constexpr int kProofIntervalMs = 30;
constexpr int kProofAttemptsMax = 200;  // 6 s, then the attempt counts as broken
constexpr int kPingPauseMs = 10'000;
constexpr int kPingTimeoutMs = 10'000;
constexpr size_t kRememberedDeletedMax = 1024;

template <class Event>
Event parse(const std::string& bytes) {
  Event event;
  event.ParseFromString(bytes);
  return event;
}

}  // namespace

Monitor::Monitor(Rpc& rpc, const Config& config, std::function<void(int, std::string)> log)
    : rpc_(rpc), config_(config), log_(std::move(log)), random_(std::random_device{}()) {
  health_.reason = "not yet connected to containerd at " + config_.address;
}

void Monitor::begin(std::function<void()> on_return) {
  on_return_ = std::move(on_return);
  rpc_.after(0, [this] { connect(); });
}

Monitor::Health Monitor::health() const {
  const std::lock_guard lock(mutex_);
  return health_;
}

void Monitor::connect() {
  ++generation_;
  subscribed_ = false;
  const uint64_t generation = generation_;
  rpc_.async<version::VersionResponse>(
      "Version/Version", google::protobuf::Empty(), {.timeout_ms = 5'000},
      [this, generation](RpcStatus status, version::VersionResponse& reply) {
        if (rpc_.closing() || generation != generation_) return;
        if (!status.ok()) return on_broken(status.message);
        {
          const std::lock_guard lock(mutex_);
          health_.version = reply.version();
        }
        subscribe();
      });
}

void Monitor::subscribe() {
  const uint64_t generation = generation_;
  proof_topic_ = "/skep/subscribed/" + std::to_string(random_()) + "-" + std::to_string(generation);
  events::SubscribeRequest request;
  const std::string space = "namespace==" + filter_quoted(config_.space);
  request.add_filters(space + ",topic~=\"^/tasks/\"");
  request.add_filters(space + ",topic==" + filter_quoted(proof_topic_));
  subscription_ = rpc_.stream(
      "Events/Subscribe", request, {.timeout_ms = 0},
      [this](std::string_view bytes) { on_envelope(bytes); },
      [this, generation](RpcStatus status) {
        if (rpc_.closing() || generation != generation_) return;
        on_broken(status.message.empty() ? "the connection ended" : status.message);
      });
  publish_proof(0);
}

void Monitor::publish_proof(int attempt) {
  const uint64_t generation = generation_;
  if (attempt == kProofAttemptsMax) {
    subscription_->cancel();
    return;
  }
  events::PublishRequest request;
  request.set_topic(proof_topic_);
  request.mutable_event()->set_type_url("io.skep/subscribed");
  rpc_.async<google::protobuf::Empty>(
      "Events/Publish", request, {},
      [this, generation, attempt](RpcStatus, google::protobuf::Empty&) {
        rpc_.after(kProofIntervalMs, [this, generation, attempt] {
          if (generation == generation_ && !subscribed_) publish_proof(attempt + 1);
        });
      });
}

void Monitor::on_envelope(std::string_view bytes) {
  events::Envelope envelope;
  if (!envelope.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return;
  if (envelope.topic() == proof_topic_) {
    if (!std::exchange(subscribed_, true)) on_standing();
    return;
  }
  on_task_event(envelope.topic(), envelope.event().value(), rfc3339(envelope.timestamp()));
}

void Monitor::on_standing() {
  const uint64_t generation = generation_;
  containers::ListContainersRequest request;
  request.add_filters("labels.\"io.skep.node\"==" + filter_quoted(config_.node));
  auto found = std::make_shared<std::set<std::string>>();
  rpc_.stream(
      "Containers/ListStream", request, {},
      [found](std::string_view bytes) {
        containers::ListContainerMessage message;
        if (message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
          found->insert(message.container().id());
        }
      },
      [this, generation, found](RpcStatus status) {
        if (rpc_.closing() || generation != generation_) return;
        if (!status.ok()) return subscription_->cancel();
        if (std::exchange(failures_, 0) > 0) on_return_();
        {
          const std::lock_guard lock(mutex_);
          own_.insert(found->begin(), found->end());
          stages_.clear();
          deleted_.clear();
        }
        check_devices();
        set_health(true, "");
        broadcast({{"type", "gap"}, {"time", now_rfc3339()}});
        ping(generation);
      });
}

// Asks for the version periodically, because a containerd that hangs keeps its connection open.
void Monitor::ping(uint64_t generation) {
  check_devices();
  rpc_.async<version::VersionResponse>(
      "Version/Version", google::protobuf::Empty(), {.timeout_ms = kPingTimeoutMs},
      [this, generation](RpcStatus status, version::VersionResponse&) {
        if (rpc_.closing() || generation != generation_) return;
        if (status.ok()) return rpc_.after(kPingPauseMs, [this, generation] { ping(generation); });
        on_broken(status.message);
        subscription_->cancel();
      });
}

void Monitor::on_broken(const std::string& reason) {
  ++generation_;
  subscribed_ = false;
  set_health(false, "containerd at " + config_.address + " does not answer: " + reason);
  const int doubled = kPauseMinMs << std::min(failures_++, 5);
  const int pause_ms = std::min(doubled, kPauseMaxMs);
  const int jitter_ms = static_cast<int>(random_() % static_cast<unsigned>(pause_ms / 2 + 1));
  rpc_.after(pause_ms / 2 + jitter_ms, [this] { connect(); });
}

void Monitor::set_health(bool healthy, const std::string& reason) {
  std::vector<PendingCallPtr> listeners;
  sdk::json item;
  {
    const std::lock_guard lock(mutex_);
    const bool changed = health_.healthy != healthy;
    health_.healthy = healthy;
    health_.reason = reason;
    if (!changed) return;
    std::erase_if(fingerprints_, [](const PendingCallPtr& held) { return held->finished(); });
    listeners = fingerprints_;
    item = fingerprint_item();
  }
  log_(healthy ? SKEP_LOG_INFO : SKEP_LOG_WARNING, healthy ? "containerd answers" : reason);
  for (const PendingCallPtr& held : listeners) held->emit(item);
}

void Monitor::check_devices() {
  const CdiInventory found = list_cdi_devices();
  const std::lock_guard lock(mutex_);
  if (std::exchange(devices_, found) == found) return;
  if (!found.problem.empty()) log_(SKEP_LOG_WARNING, found.problem);
  if (!health_.healthy) return;  // the next item has them
  for (const PendingCallPtr& held : fingerprints_) held->emit(fingerprint_item());
}

sdk::json Monitor::fingerprint_item() const {
  sdk::json item = {{"healthy", health_.healthy},
                    {"name", "containerd"},
                    {"version", health_.version},
                    {"oci_runtime", config_.oci_runtime.name}};
  if (!devices_.names.empty()) item["cdi_devices"] = devices_.names;
  if (!health_.healthy) item["reason"] = health_.reason;
  return item;
}

void Monitor::add_fingerprint(PendingCallPtr held) {
  const std::lock_guard lock(mutex_);
  held->emit(fingerprint_item());
  fingerprints_.push_back(std::move(held));
}

void Monitor::add_events(PendingCallPtr held) {
  const std::lock_guard lock(mutex_);
  if (health_.healthy) {
    held->emit({{"seq", ++seq_}, {"type", "gap"}, {"time", now_rfc3339()}});
  }
  events_.push_back(std::move(held));
}

void Monitor::own(const std::string& id) {
  const std::lock_guard lock(mutex_);
  own_.insert(id);
  stages_[id] = Stage::none;
}

void Monitor::disown(const std::string& id) {
  {
    const std::lock_guard lock(mutex_);
    own_.erase(id);
  }
  rpc_.after(0, [this, id] { report_if_gone(id); });
}

// A shim of containerd 2 sometimes exits before it has sent its delete event.
void Monitor::report_if_gone(const std::string& id) {
  {
    const std::lock_guard lock(mutex_);
    if (own_.contains(id) || !stages_.contains(id) || stages_.at(id) != Stage::exited) return;
  }
  const std::string time = now_rfc3339();
  if (advance(id, Stage::deleted, time))
    broadcast({{"type", "delete"}, {"id", id}, {"time", time}});
}

void Monitor::broadcast(sdk::json item) {
  const std::lock_guard lock(mutex_);
  std::erase_if(events_, [](const PendingCallPtr& held) { return held->finished(); });
  item["seq"] = ++seq_;
  for (const PendingCallPtr& held : events_) held->emit(item);
}

bool Monitor::advance(const std::string& id, Stage stage, const std::string& time) {
  bool start_missing = false;
  {
    const std::lock_guard lock(mutex_);
    const auto known = stages_.find(id);
    if (known == stages_.end() && !own_.contains(id)) return false;
    const Stage before = known == stages_.end() ? Stage::none : known->second;
    if (stage <= before) return false;
    start_missing = stage == Stage::exited && before == Stage::created;
    stages_[id] = stage;
    if (stage == Stage::deleted) {
      deleted_.push_back(id);
      if (deleted_.size() > kRememberedDeletedMax) {
        stages_.erase(deleted_.front());
        deleted_.pop_front();
      }
    }
  }
  if (start_missing) broadcast({{"type", "start"}, {"id", id}, {"time", time}});
  return true;
}

void Monitor::on_task_event(const std::string& topic, const std::string& bytes,
                            const std::string& time) {
  const auto is_ours = [this](const std::string& id) {
    const std::lock_guard lock(mutex_);
    return own_.contains(id);
  };
  const auto report = [&](const char* type, Stage stage, const std::string& id) {
    if (advance(id, stage, time)) broadcast({{"type", type}, {"id", id}, {"time", time}});
  };
  if (topic == "/tasks/create") {
    report("create", Stage::created, parse<task_events::TaskCreate>(bytes).container_id());
  } else if (topic == "/tasks/start") {
    report("start", Stage::started, parse<task_events::TaskStart>(bytes).container_id());
  } else if (topic == "/tasks/exit") {
    const auto event = parse<task_events::TaskExit>(bytes);
    const bool main_process = event.id().empty() || event.id() == event.container_id();
    sdk::json item = {{"type", "exit"},
                      {"id", event.container_id()},
                      {"exit_code", event.exit_status()},
                      {"time", rfc3339(event.exited_at())}};
    if (main_process) {
      if (advance(event.container_id(), Stage::exited, time)) broadcast(std::move(item));
      report_if_gone(event.container_id());
      return;
    }
    item["exec_id"] = event.id();
    if (is_ours(event.container_id())) broadcast(std::move(item));
  } else if (topic == "/tasks/oom") {
    const std::string id = parse<task_events::TaskOOM>(bytes).container_id();
    if (is_ours(id)) broadcast({{"type", "oom"}, {"id", id}, {"time", time}});
  } else if (topic == "/tasks/delete") {
    const auto event = parse<task_events::TaskDelete>(bytes);
    const bool main_process = event.id().empty() || event.id() == event.container_id();
    if (main_process) report("delete", Stage::deleted, event.container_id());
  }
}

}  // namespace skep::containerd
