// Issues and checks the web UI's credentials: login codes, tokens and WebSocket tickets. An expired
// credential is refused at once, but deleted only when the next one is issued.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/page/logins.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <vector>

#include "daemon/agent/identity_text.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::api {
namespace {

constexpr size_t kSecretDigits = 32;
constexpr std::chrono::minutes kCodeLife{10};  // enough to open an ssh tunnel
constexpr std::chrono::seconds kTicketLife{30};

bool share_a_limit(const Pass& a, const Pass& b) {
  return a.kind == b.kind && a.login.principal.name == b.login.principal.name &&
         (a.kind != PassKind::ticket || a.login.id == b.login.id);
}

const char* refusal_of_pass(PassKind kind) {
  switch (kind) {
    case PassKind::code:
      return "this link has expired or was used before; `skep ui` prints a new one";
    case PassKind::ticket:
      return "this ticket has expired or was used before";
    case PassKind::token:
      break;
  }
  return "you aren't logged in, or your login has ended; `skep ui` prints a link";
}

}  // namespace

Result<std::string> Logins::issue(Pass pass, model::WallTime now) {
  SKEP_TRY_ASSIGN(std::string secret, agent::random_hex_id());
  secret.resize(kSecretDigits);
  const std::string hash = os::sha256_hex(secret);
  pass.expires = pass.login.expires;
  if (pass.kind == PassKind::code) pass.expires = std::min(pass.expires, now + kCodeLife);
  if (pass.kind == PassKind::ticket) pass.expires = now + kTicketLife;
  if (pass.kind == PassKind::token) pass.login.id = hash;

  std::erase_if(passes_, [&](const auto& entry) { return entry.second.expires <= now; });
  std::vector<std::pair<model::WallTime, std::string>> rivals;
  for (const auto& [key, other] : passes_) {
    if (share_a_limit(pass, other)) rivals.emplace_back(other.expires, key);
  }
  if (rivals.size() >= kPassesMax) passes_.erase(std::ranges::min(rivals).second);
  passes_.emplace(hash, std::move(pass));
  return secret;
}

Result<Pass> Logins::find(PassKind kind, std::string_view secret, model::WallTime now) const {
  const auto found = passes_.find(os::sha256_hex(secret));
  if (found == passes_.end() || found->second.kind != kind || found->second.expires <= now ||
      (kind == PassKind::ticket && !login(found->second.login.id, now))) {
    return fail(ErrorKind::unauthenticated, refusal_of_pass(kind));
  }
  return found->second;
}

Result<Pass> Logins::take(PassKind kind, std::string_view secret, model::WallTime now) {
  Result<Pass> pass = find(kind, secret, now);
  if (pass) passes_.erase(os::sha256_hex(secret));
  return pass;
}

const Login* Logins::login(const std::string& id, model::WallTime now) const {
  const auto found = passes_.find(id);
  return found != passes_.end() && now < found->second.expires ? &found->second.login : nullptr;
}

bool Logins::names_users(model::WallTime now) const {
  return std::ranges::any_of(passes_, [&](const auto& entry) {
    return now < entry.second.expires && !entry.second.login.users.empty();
  });
}

std::string Logins::text() const {
  nlohmann::json rows = nlohmann::json::array();
  for (const auto& [hash, pass] : passes_) {
    if (pass.kind != PassKind::token) continue;
    nlohmann::json& row = rows.emplace_back();
    row["sha256"] = hash;
    row["name"] = pass.login.principal.name;
    row["role"] = std::string(model::role_name(pass.login.principal.role));
    row["expires"] = pass.expires.unix_ns;
    row["node"] = pass.login.node;
    row["users"] = pass.login.users;
  }
  return rows.dump();
}

Result<Logins> Logins::parse(std::string_view text) {
  Logins logins;
  try {
    for (const nlohmann::json& row : parse_json(text)) {
      const auto role = model::parse_role(row.at("role").get<std::string>());
      if (!role) return fail(ErrorKind::invalid, "a login has an unknown role");
      Login saved{.principal = {.role = *role}};
      row.at("sha256").get_to(saved.id);
      row.at("name").get_to(saved.principal.name);
      row.at("expires").get_to(saved.expires.unix_ns);
      row.at("node").get_to(saved.node);
      row.at("users").get_to(saved.users);
      logins.passes_[saved.id] = {
          .kind = PassKind::token, .login = saved, .expires = saved.expires};
    }
  } catch (const nlohmann::json::exception& wrong) {
    return fail(ErrorKind::invalid, wrong.what());
  }
  return logins;
}

}  // namespace skep::api
