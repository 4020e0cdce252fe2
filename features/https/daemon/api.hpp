// The endpoints of `skep https`. None of them returns a private key.
//
//   GET    /skep/v1/https                          {"Settings", "PrivateCA", "Names": [..]}
//   POST   /skep/v1/https/settings                 changes the settings that the body names
//   POST   /skep/v1/https/rotate                   replaces the accounts, the private CA and all keys
//   POST   /skep/v1/https/certificates             imports the body: a chain and its key, in PEM
//   DELETE /skep/v1/https/certificates/NAME        removes imported certificates
//   POST   /skep/v1/https/certificates/NAME/renew
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"

namespace skep::https {

extern const api::Routes kApiRoutes;

}  // namespace skep::https
