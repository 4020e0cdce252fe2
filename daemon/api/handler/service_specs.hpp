// Checks and completes the service spec that a client sent, before it is stored. Used for single
// services and for stack deploys. All functions may run on any thread, and read no file but a time
// zone's.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/model/principal.hpp"
#include "core/store/view.hpp"

namespace skep::api {

// Fails if the registry login uses a feature that nodes don't support yet, and names the feature.
// An unparseable login is accepted, because some clients send arbitrary data.
Status login_is_usable(const std::string& registry_auth);

// Returns the registry login for a service that is updated to `image` without a new login: normally
// the one in `stored`. Returns "" if the image moves to another registry and the stored login
// doesn't say which registry it is for, so that it isn't sent to the wrong one. A scoped user keeps it
// only for the same repository.
std::string inherited_login(const model::Principal& principal, const model::TaskSpec& stored,
                            const std::string& image);

// Checks that the user's role allows changing `service`. The role required depends on the settings
// in the service's current spec. Until the service's last update has succeeded, the previous spec
// is checked too: tasks with that spec may still run, and a rollback would restore it. Errors:
// denied.
Status may_change_service(const model::Principal& principal, const store::View& store,
                          const model::Service& service);

// Checks that the user's role allows `spec` to join its placement group, or to change where the group
// may run. Either can move the other members, so the user must be allowed to change each of them.
// `before` is the service's current spec, or null. Errors: denied.
Status may_steer_group(const model::Principal& principal, const store::View& store,
                       const model::ServiceSpec& spec, const model::ServiceSpec* before);

// Whether the features have a say in a change to this spec.
bool needs_vetting(const model::ServiceSpec& spec);
// See FeatureLabel::may_be_off. A Compose file's variable can't leave a label out.
void drop_labels_that_are_off(model::Labels& labels);

// Asks each feature. See FeatureRules::vet_change.
Status vet_change(const store::View& before, const store::View& after,
                  const model::Principal& principal);

// `skep stack deploy` may turn a Compose path such as ./data into a volume, whereas Docker's CLI makes it a
// bind. Fails with conflict if such a bind replaces the volume, because the service would no longer see its data.
Status check_folder_volumes(const model::ContainerSpec& before, const model::ContainerSpec& after);

// Appends a warning if model::amend_rollback() has made `amended` differ from `previous` in its labels.
void warn_of_kept_labels(const model::ServiceSpec& previous, const model::ServiceSpec& amended,
                         std::vector<std::string>& warnings);

// Appends a warning for each service of `after` that loses a protection with the service `removed`.
void warn_of_heirs(const store::View& after, const model::ServiceSpec& removed,
                   std::vector<std::string>& warnings);

// Returns warnings about kept labels, and data that tasks may lose, in a rollback from `present` to `previous`.
std::vector<std::string> rollback_warnings(const model::ServiceSpec& present,
                                           const model::ServiceSpec& previous);

// Finishes `spec` just before it is stored, by setting the fields that Docker's JSON lacks.
// `before` is the service's current spec, or null. May append to `warnings`. Errors: invalid; conflict.
Status settle_spec(model::ServiceSpec& spec, const model::ServiceSpec* before,
                   const store::View& store, std::vector<std::string>& warnings);

}  // namespace skep::api
