// The secrets that let a browser in. Each one is exchanged for the next:
//
//   code     in the link that `skep ui` prints; good once, within ten minutes
//   token    sent with each request, until the login ends
//   ticket   in the address of a WebSocket; good once, within 30 s, for one request
//
// Only their hashes are kept. A secret has 128 random bits, so guesses need no rate limit. This
// table knows nothing of the cluster: page.hpp checks that a login's users still exist.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/base/time.hpp"
#include "core/model/principal.hpp"

namespace skep::api {

struct Login {
  std::string id;  // the hash of its token; empty until the code is used
  model::Principal principal;
  model::WallTime expires;
  // The login ends if one of these users is removed: the user who made the link, and the user it is
  // for. The value is the time of the user's creation, so a new user of the same name inherits
  // nothing.
  std::map<std::string, int64_t> users;
  std::string node;  // this manager's id, so that leaving the cluster ends the login
};

enum class PassKind : uint8_t { code, token, ticket };

// What a secret stands for.
struct Pass {
  PassKind kind;
  Login login;
  std::string method, target, body;  // the request of a ticket
  model::WallTime expires;           // set by issue()
};

class Logins {
 public:
  // The most codes of one user, tokens of one user, or tickets of one login. At the limit, a new
  // secret replaces the one that expires first.
  static constexpr size_t kPassesMax = 64;

  // Returns a new secret for `pass`. Errors: internal, without a random source.
  Result<std::string> issue(Pass pass, model::WallTime now);
  // Errors: unauthenticated if the secret is unknown, of another kind or expired, or if it is the
  // ticket of a login that has ended.
  Result<Pass> find(PassKind kind, std::string_view secret, model::WallTime now) const;
  // Like find(), but also deletes the secret, so that it works only once.
  Result<Pass> take(PassKind kind, std::string_view secret, model::WallTime now);

  // Null if that login has ended. Valid until the next change.
  const Login* login(const std::string& id, model::WallTime now) const;
  void end(const std::string& id) { passes_.erase(id); }
  // Whether any unexpired secret depends on a user of the cluster.
  bool names_users(model::WallTime now) const;

  // The logins as JSON. Codes and tickets aren't saved, so a used one can't come back.
  std::string text() const;
  // The inverse of text(). Errors: invalid.
  static Result<Logins> parse(std::string_view text);

 private:
  std::map<std::string, Pass> passes_;  // by the hash of their secret
};

}  // namespace skep::api
