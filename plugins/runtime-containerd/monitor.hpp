// The driver's single subscription to containerd's task events. It feeds two streams to the plugin
// host: fingerprint(), the driver's health, and events(). There a "gap" item says that events may
// have been missed, so the containers must be listed again. containerd doesn't confirm a
// subscription, so the monitor publishes a test event, and reports "healthy" and the gap only after
// that event comes back. If the connection breaks, it retries forever with a bounded, jittered
// back-off.
//
// Events for other clients' containers are dropped. Our containers' ids come from create() and,
// after each reconnect, from a listing that finishes before the gap is emitted.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "runtime-containerd/cdi.hpp"
#include "runtime-containerd/config.hpp"
#include "runtime-containerd/pending.hpp"
#include "runtime-containerd/rpc.hpp"

namespace skep::containerd {

class Monitor {
 public:
  // `log` gets a line on each change of health.
  Monitor(Rpc& rpc, const Config& config, std::function<void(int, std::string)> log);

  // Starts connecting to containerd. Call it once. `on_return` runs on Rpc's callback thread
  // whenever containerd is back after an outage.
  void begin(std::function<void()> on_return);
  // add_fingerprint() streams reports on containerd's health to the call `held`, starting at once.
  // add_events() streams container events, starting when the driver has subscribed to containerd's
  // events. [any-thread]
  void add_fingerprint(PendingCallPtr held);
  void add_events(PendingCallPtr held);
  // Starts forwarding this container's events. Call it before creating the task. [any-thread]
  void own(const std::string& id);
  // Stops forwarding the container's events, except for a delete event that arrives late. Call it
  // once the container is fully removed.
  void disown(const std::string& id);

  struct Health {
    bool healthy = false;
    std::string reason;
    std::string version;
  };
  Health health() const;

 private:
  enum class Stage { none, created, started, exited, deleted };

  void check_devices();  // tells the host if the CDI files have changed
  void connect();
  void subscribe();
  void publish_proof(int attempt);
  void on_envelope(std::string_view bytes);
  void on_standing();
  void ping(uint64_t generation);
  void on_broken(const std::string& reason);
  void set_health(bool healthy, const std::string& reason);
  void on_task_event(const std::string& topic, const std::string& bytes, const std::string& time);
  // Keeps a container's events in the order create, start, exit, delete, by recording that it has
  // reached `stage`. If an exit arrives before the start, emits the start event now. Returns false
  // if the container had already reached this stage, or isn't ours.
  bool advance(const std::string& id, Stage stage, const std::string& time);
  void report_if_gone(const std::string& id);
  void broadcast(sdk::json item);
  sdk::json fingerprint_item() const;  // requires mutex_

  Rpc& rpc_;
  const Config& config_;
  std::function<void(int, std::string)> log_;

  mutable std::mutex mutex_;
  Health health_;
  CdiInventory devices_;
  std::vector<PendingCallPtr> fingerprints_;
  std::vector<PendingCallPtr> events_;
  std::set<std::string> own_;
  std::map<std::string, Stage> stages_;
  std::deque<std::string> deleted_;  // the finished ids in stages_, oldest first
  uint64_t seq_ = 0;

  // Used only on the callback thread.
  std::minstd_rand random_;
  std::function<void()> on_return_;
  int failures_ = 0;
  uint64_t generation_ = 0;
  bool subscribed_ = false;
  std::string proof_topic_;
  CallHandlePtr subscription_;
};

}  // namespace skep::containerd
