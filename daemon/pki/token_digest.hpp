// Digests of bearer tokens, with which a node can check a token without having it.
//
// Comparing digests needs no constant time: a client can't choose the bytes of one. Any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

namespace skep::pki {

// The SHA-256 of `token` without the white space around it, in base64. Empty if nothing else is left.
std::string token_digest(std::string_view token);

}  // namespace skep::pki
