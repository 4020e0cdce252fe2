// The ways past a site's password, login or list of clients that a user's change can open.
//
// A change is refused only for a door that it opens. So an unchanged file deploys, and a restore always
// works. A rollback leaves a door shut (rollback.hpp). `skep status` names each door that is open. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/principal.hpp"
#include "core/store/view.hpp"

namespace skep::https {

struct SideDoor {
  store::Row<model::Service> service;
  std::string what;  // "web publishes port 80 of its protected site"
  std::string cure;
};

// Whether `port` leads from other machines to the containers' TCP port `target`.
bool is_open_port(const model::PortConfig& port, uint16_t target);
// Whether the service has such a port, and no list of clients for it.
bool is_published_to_all(const model::ServiceSpec& spec, uint16_t target);

std::vector<SideDoor> side_doors(const store::View& view);

// See FeatureRules::vet_change. Errors: invalid for a new door; denied if a service gets a part of a name
// whose other services the user may not change.
Status vet_sites(const store::View& before, const store::View& after,
                 const model::Principal& principal);

}  // namespace skep::https
