// Decides whether a task still matches its service's spec or must be replaced.
//
// Only the task template matters: changing the replica count, service labels or update settings
// replaces nothing. A running task adopts the new spec in place if only these have changed:
//  - placement constraints, if its node still meets them;
//  - registry credentials, if the image is already pulled;
//  - the drain time and the features' labels, which its node reads from the task's own spec;
//  - configs, secrets and networks, if the task reloads (TaskSpec::reload_signal);
//  - ingress ports, if its node has a balancer. The task must adopt them because, during a later
//    update, its own spec says on which ports it serves (core/endpoints/entries.hpp).
//
// Each version of the spec is compared once, however many tasks have it.
//
// The rules: docs/reference/semantics.md#what-replaces-a-task
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "core/store/view.hpp"

namespace skep::update {

// Whether changing a service's task spec from `before` to `after` replaces all its tasks, wherever
// they run. False if only placement constraints or registry credentials differ, or the
// files and networks of tasks that reload.
bool replaces_tasks(const model::TaskSpec& before, const model::TaskSpec& after);

class Match {
 public:
  // Both arguments must outlive this object. `service` must have been read from `view`.
  Match(const store::View& view, const model::Service& service);

  enum class Verdict : uint8_t {
    current,     // nothing to do
    takes_over,  // can adopt the new spec: only its spec_version has to change
    outdated,    // has to be replaced
  };
  Verdict judge(const model::Task& task);
  bool outdated(const model::Task& task) { return judge(task) == Verdict::outdated; }

 private:
  enum class Difference : uint8_t { none, adoptable, constraints_or_credentials, template_ };
  Difference difference(uint64_t spec_version);

  const store::View& view_;
  const model::Service& service_;
  store::Row<model::ServiceSpec> present_;
  std::map<uint64_t, Difference> differences_;  // by version of the spec
};

}  // namespace skep::update
