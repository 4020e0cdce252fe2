// Join tokens: the one secret a machine needs to become a node.
//
//   SWMTKN-1-<digest>-<secret>
//
// The digest is the SHA-256 of the cluster's root certificate (DER) in base 36, padded to 50
// characters. A joining node checks the presented root against it before sending anything. The
// secret is 16 random bytes in base 36, padded to 25. The cluster has two secrets, and the one that
// matches determines the role. The caller supplies digest and secret; this code does no hashing,
// random generation or I/O. The secrets' bytes are compared in constant time, so timing doesn't
// reveal a near miss.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::identity {

using Digest = std::array<uint8_t, 32>;  // SHA-256
using Secret = std::array<uint8_t, 16>;

struct JoinToken {
  Digest root_digest{};
  Secret secret{};

  std::string str() const;
};

// Parses a join token. Errors: invalid, with a message that says what is wrong but never includes
// the token's secret.
Result<JoinToken> parse_join_token(std::string_view text);

// Compares two secrets in a time that depends only on their lengths.
bool same_secret(std::string_view a, std::string_view b);
// Compares digest and secret in constant time.
bool same_token(const JoinToken& a, const JoinToken& b);

// Returns the role that `given` grants, or nullopt if it matches neither of the cluster's tokens.
// Malformed text also yields nullopt, so a caller without a valid token learns nothing. Both tokens
// are always compared.
std::optional<model::NodeRole> role_of_token(std::string_view given, std::string_view worker_token,
                                             std::string_view manager_token);

}  // namespace skep::identity
