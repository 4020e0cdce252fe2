// Changes to the list of receivers, and the feature's one write. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>

#include "core/rules/features.hpp"

namespace skep::notify {

// The names of model::Receiver::Format, in its order.
inline constexpr std::array<std::string_view, 5> kFormatNames = {"json", "ntfy", "slack", "mail",
                                                                 "ping"};

// The host in a receiver's URL. The rest may be a password or a token.
std::string host_of(const model::Receiver& receiver);

// Adds `receiver`, which will get the notices from now on. If it has no name, it gets its format's.
// The same one again changes nothing. Returns its name. Errors: invalid, conflict, exhausted. None quotes the URL.
Result<std::string> add_receiver(model::Notifications& state, model::Receiver receiver);
// Errors: not_found.
Status remove_receiver(model::Notifications& state, const std::string& name);
// The receiver of this name. Points into `state`. Errors: not_found.
Result<model::Receiver*> find_receiver(model::Notifications& state, const std::string& name);

// The write that stores `state`. It fails with `conflict` if the stored one has changed since it was read.
model::FeatureRequest request_for(const model::Notifications& state);
// See model::FeatureRules::apply.
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

}  // namespace skep::notify
