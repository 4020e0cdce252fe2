// The command of transcripts that plays the administrator and the leader for HTTPS.
//
//   https                           shows each name, and whether a certificate is due for it
//   https network                   creates the network that the setting https= attaches
//   https setup URL [DOMAIN]        sets the ACME directory, and a private domain
//   https order NAME                the leader begins an order
//   https issue NAME LIFE           its certificate arrives, dated by the right time
//   https fail NAME | limit NAME    it fails, or the CA limits our rate
//   https import NAME,NAME LIFE     and `renew NAME`, `rm NAME`: as the commands of `skep https`
//   https clock DURATION            from now on the leader's clock is ahead by so much
//   https rows                      erases the useless certificates, and counts what is left
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <istream>

#include "core/base/text.hpp"
#include "core/base/units.hpp"
#include "features/https/rules/certificates.hpp"
#include "features/https/rules/names.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {

class HttpsScript {
 public:
  // Carries out the words after "https", and returns the output.
  std::string run(test::World& world, std::istream& words) {
    std::string verb, name, more;
    words >> verb >> name >> more;
    if (verb == "network") return test::message_of(world.add_network("net"));
    if (verb == "clock") {
      const bool behind = name.starts_with('-');
      ahead_ = model::parse_duration(name.substr(behind)).value() * (behind ? -1 : 1);
    }
    const model::WallTime now = world.now() + ahead_;
    if (verb == "rows") return count_rows(world, now);
    if (const Status done = act(world, verb, name, more); !done)
      return "error: " + done.error().message + "\n";
    std::string text;
    for (const https::NameState& one : https::name_states(world.store(), now)) {
      text += one.name;
      for (const https::Route& to : one.routes)
        text += " " + to.service->name + ":" + std::to_string(to.port) + to.path;
      text += " " + std::string(one.state) + (one.issuer.empty() ? "" : " " + one.issuer);
      if (https::due_hosts(world.store(), now).contains(one.name)) text += " DUE";
      text += (one.problem.empty() ? "" : ": " + one.problem) + "\n";
    }
    return text;
  }

 private:
  Status act(test::World& world, const std::string& verb, const std::string& name,
             const std::string& more) const {
    using Kind = model::HttpsChange::Kind;
    const model::WallTime now = world.now() + ahead_;
    if (verb == "order") SKEP_TRY(world.ask(https::begin_order, name, world.ids(), now));
    if (verb == "fail" || verb == "limit") {
      const Error why{verb == "fail" ? ErrorKind::denied : ErrorKind::exhausted, "refused"};
      world.ask(https::note_problem, name, why, world.ids());
    }
    model::HttpsChange change{.keys = {.thumbprint = "print"}, .name = name};
    if (verb == "setup") {
      change.settings.directory = name;
      if (!more.empty()) change.settings.private_domains.push_back(more);
    } else if (verb == "issue" || verb == "import") {
      change.kind = Kind::store;
      change.hosts = model::split(name, ',');
      change.issuer = verb == "import" ? model::kImportedIssuer
                                       : https::issuer_for(world.store().cluster()->https, name);
      change.not_before = change.issuer == model::kPrivateIssuer ? now : world.now();
      change.not_after = change.not_before + model::parse_duration(more).value();
      change.pem = "chain and key";
    } else if (verb == "renew" || verb == "rm") {
      change.kind = verb == "rm" ? Kind::remove : Kind::renew;
    } else {
      return {};
    }
    return world.ask(https::apply_change, change, world.ids(), now);
  }

  static std::string count_rows(test::World& world, model::WallTime now) {
    world.ask(https::erase_useless, now);
    size_t rows = 0, secrets = 0;
    world.store().each<model::Certificate>([&](const auto&) { ++rows; });
    world.store().each<model::Secret>([&](const auto&) { ++secrets; });
    return std::to_string(rows) + " rows, " + std::to_string(secrets) + " secrets\n";
  }

  model::Nanoseconds ahead_{0};
};

}  // namespace skep::script
