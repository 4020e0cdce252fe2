// The part of a restore's plan that isn't about volumes: services' specs, what they refer to, and the
// cluster's settings. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/rules/substitutes.hpp"

namespace skep::backup {

class RestoreObjects {
 public:
  // The references must outlive this object.
  RestoreObjects(const Restore& restore, const Substitutes& substitutes, RestorePlan& plan)
      : restore_(restore), substitutes_(substitutes), plan_(plan) {}

  // Whether the wish includes the object with this name and these labels.
  bool is_wanted(const std::string& name, const model::Labels& labels) const;
  // Adds the cluster's settings, the nodes' labels, the users and the features' state.
  void add_settings();
  // Adds what the features need before any volume is filled. A partial restore only names it.
  void add_prerequisites();
  // The spec with which `service` is restored. Its constraints name the substitutes.
  model::ServiceSpec spec_for(const model::Service& service);
  // Whether `node`, with the labels that the plan gives it, meets the constraints of `spec`.
  bool fits(const model::Node& node, const model::ServiceSpec& spec) const;
  // Fails if `what`, such as "volume data", had the owner `saved` in the backup, and its name is now that of an object of
  // the stack `present`, which a user for some stacks can change. That user must neither get the data nor supply it.
  Status check_owner(const std::string& what, const std::string& saved,
                     const std::string& present) const;
  // The same for each network, config and secret of `spec`, a spec of the backup.
  Status check_owners(const model::ServiceSpec& spec) const;
  void add_service(model::ServiceSpec spec);
  // Adds the networks, configs, secrets and images that are wanted, or that the services use. Then
  // tries all writes, and leaves out those that fail.
  void finish(model::IdSource& ids);

 private:
  model::RestoreContext context();
  void rewrite_constraint(const std::string& service, std::string& text);
  template <class Object>
  void add_missing(std::vector<decltype(Object::spec)>& specs);
  void add_images();
  // Leaves out each service that would be open, because the one whose rules it inherited is gone or has changed.
  void leave_out_unprotected();

  const Restore& restore_;
  const Substitutes& substitutes_;
  RestorePlan& plan_;
  std::set<std::string> used_;  // the ids and digests of what the restored services refer to
};

}  // namespace skep::backup
