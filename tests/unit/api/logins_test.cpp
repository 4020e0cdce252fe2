// Tests the lifetimes and limits of the page's secrets. tests/nodes/access/test_logins.py has the rest.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/page/logins.hpp"

#include <catch2/catch.hpp>

namespace skep::api::test {
namespace {

model::WallTime at_second(int64_t second) {
  return model::WallTime() + std::chrono::seconds(second);
}

Login hour_long_login(const std::string& name) {
  return {
      .principal = {name, model::Role::deploy}, .expires = at_second(3600), .users = {{"ann", 7}}};
}

TEST_CASE("a code lasts ten minutes, a ticket 30 s, and a token as long as its login") {
  Logins logins;
  const std::string token = logins.issue({PassKind::token, hour_long_login("a")}, {}).value();
  const Login login = logins.find(PassKind::token, token, {}).value().login;
  for (const auto& [kind, life] :
       {std::pair(PassKind::code, 600), {PassKind::ticket, 30}, {PassKind::token, 3600}}) {
    const std::string secret = logins.issue({kind, login}, {}).value();
    const bool before = logins.find(kind, secret, at_second(life - 1)).has_value();
    const bool after = logins.find(kind, secret, at_second(life)).has_value();
    CHECK(before);
    CHECK_FALSE(after);
  }
}

TEST_CASE("too many links of one user displace only that user's oldest") {
  Logins logins;
  const std::string other = logins.issue({PassKind::code, hour_long_login("b")}, {}).value();
  std::vector<std::string> codes;
  while (codes.size() <= Logins::kPassesMax) {
    codes.push_back(
        logins.issue({PassKind::code, hour_long_login("a")}, at_second(std::ssize(codes))).value());
  }
  CHECK_FALSE(logins.find(PassKind::code, codes[0], {}));
  CHECK(logins.find(PassKind::code, codes[1], {}));
  CHECK(logins.find(PassKind::code, other, {}));
}

TEST_CASE("a saved login keeps its limits, and a damaged file gives none") {
  Logins logins;
  const std::string token = logins.issue({PassKind::token, hour_long_login("a")}, {}).value();
  std::string text = logins.text();
  const Pass read = Logins::parse(text).value().find(PassKind::token, token, {}).value();
  CHECK(read.login.principal.role == model::Role::deploy);
  CHECK(read.login.users.at("ann") == 7);
  CHECK(read.expires == at_second(3600));
  CHECK_FALSE(Logins::parse(text.substr(0, 40)));
  CHECK_FALSE(Logins::parse(text.replace(text.find("deploy"), 6, "root")));
}

}  // namespace
}  // namespace skep::api::test
