// A *stack* is the set of services that share a value of the label com.docker.stack.namespace.
//
// The label alone says what belongs to a stack, so Docker's clients and ours see the same stacks.
// skep adds a history: each *revision* holds the specs of all services at one time.
//
// Owners. Anybody who creates an object can write that label, so it gives no rights. For those, an
// object has an *owner*: the name of the stack whose deploy has made it, or empty. Only the managers
// set it, and it never changes once it is set. A volume also gets one if an administrator creates it
// with that label.
//
// The rules: docs/reference/deploys.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr const char* kStackLabel = "com.docker.stack.namespace";
// As Docker's client sets it: the image as the file names it.
inline constexpr const char* kStackImageLabel = "com.docker.stack.image";
// Set by skep: The original name of a stack's config or secret, which is stored under a versioned
// name.
inline constexpr const char* kOriginalNameLabel = "skep.stack.original-name";
// Service label: Whether the service's Compose file was written for one `machine` or for a `swarm`.
// Those for one machine stay with the services whose network or Docker socket they use. It is also
// the default of `skep.startup`. Without the label, `skep stack deploy` decides by the keys that the
// file uses.
// Example: skep.written-for=swarm
inline constexpr const char* kWrittenForLabel = "skep.written-for";
// Service label: How a task with a health check starts. With `compose`, failed checks don't count
// until one has passed, and the service's name leads to starting tasks while none is healthy, as
// the members of a clustered program need. With `swarm`, a task gets no connections until it is
// healthy, and is replaced after `start_period` and `retries`. The default is `swarm`, unless the
// service was written for one machine.
// Example: skep.startup=compose
inline constexpr const char* kStartupLabel = "skep.startup";

// Whether a service with these labels starts as under Docker Compose (kStartupLabel).
inline bool starts_as_in_compose(const Labels& labels) {
  const std::string given = label_value(labels, kStartupLabel);
  return given.empty() ? label_value(labels, kWrittenForLabel) == "machine" : given == "compose";
}

// The container label with the `container_name` of a Compose service. While the service has one
// task, the API takes that name for the task's container.
inline constexpr const char* kContainerNameLabel = "com.docker.compose.container-name";

// The label of a service that `skep import` has created and is still migrating from Docker Swarm.
//
// cli/import/plan.hpp describes its value. The daemon uses it only to refuse a deploy over such a
// service. The same string labels copied volumes, and names the config that lists the swarm's
// machines.
inline constexpr const char* kImportName = "swarm-import";

// The stack that an object with these labels belongs to; empty if it has none.
inline std::string stack_name(const Labels& labels) {
  return label_value(labels, kStackLabel);
}

using StackRevisionId = Id<struct StackRevisionTag>;

// The specs of a stack's services at one time. Only `notes` and `deploy` ever change.
struct StackRevision {
  StackRevisionId id;
  Meta meta;
  std::string stack;
  uint64_t number = 0;                // from 1
  std::string user;                   // empty: unknown
  std::string reason;                 // "deploy", "rollback to 3"
  std::vector<ServiceSpec> services;  // as stored, in order of name
  std::vector<std::string> changed;   // the services that differ from the revision before
  uint64_t rollback_to = 0;           // the revision that it restored; 0: it is no rollback
  std::vector<std::string> notes{};   // as in the StackChange of the last deploy
  std::string message{};              // as in the StackChange
  Deploy deploy{};
  bool operator==(const StackRevision&) const = default;

  // Null if the stack had no such service.
  const ServiceSpec* spec_of(const std::string& service) const {
    const auto found = std::ranges::find(services, service, &ServiceSpec::name);
    return found == services.end() ? nullptr : &*found;
  }
};

// A deploy or a rollback (core/requests/stack_requests.hpp).
struct StackChange {
  std::string stack;
  uint64_t base = 0;  // the fingerprint of the stack that it was planned for
  std::string user{};
  uint64_t rollback_to = 0;  // a revision's number; 0: it is a deploy
  bool skips_jobs = false;   // changed jobs are stored, but don't run
  // The networks, configs and secrets to create.
  std::vector<NetworkSpec> networks{};
  std::vector<FileSpec> configs{};
  std::vector<FileSpec> secrets{};
  std::vector<ServiceSpec> services{};  // created or updated; files are found by name
  std::vector<std::string> removed{};   // names of services
  // A short hash of each note that the client has for its user. A later deploy doesn't repeat these.
  std::vector<std::string> notes{};
  std::string reason{};    // for the history, if it is neither a deploy nor a rollback: "stop"
  std::string message{};   // for the history: the user's words, or the commit that was deployed
  Nanoseconds timeout{};   // for its services to be up; zero: kDeployTimeoutDefault
  bool goes_back = false;  // if it fails
  std::string backup{};    // see Deploy::backup
  bool operator==(const StackChange&) const = default;
};

}  // namespace skep::model
