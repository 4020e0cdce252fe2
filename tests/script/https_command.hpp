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
//   https dns DOMAIN                adds a domain for DNS-01
//   https steps                     the leader begins and fails the orders by DNS-01 that it should
//   https rules                     shows each location with its rules
//
// A service's settings may include `https.RULE=VALUE`, and `https.RULE` to remove that label.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <istream>

#include "core/base/text.hpp"
#include "core/base/units.hpp"
#include "features/https/rules/certificates.hpp"
#include "features/https/rules/dns_orders.hpp"
#include "features/https/rules/names.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {

// Returns false if `word` is no such setting.
inline bool set_https_rule(model::ServiceSpec& spec, const std::string& word) {
  if (!word.starts_with("https.")) return false;
  const size_t equals = word.find('=');
  spec.labels.erase("skep." + word.substr(0, equals));
  if (equals != word.npos) spec.labels["skep." + word.substr(0, equals)] = word.substr(equals + 1);
  return true;
}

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
    if (verb == "rules") return show_rules(world);
    if (verb == "steps") return take_dns_steps(world, now);
    if (const Status done = act(world, verb, name, more); !done)
      return "error: " + done.error().message + "\n";
    std::string text;
    for (const https::NameState& one : https::name_states(world.store(), now)) {
      text += one.name;
      for (const https::Route& to : one.routes)
        text += " " + to.service->name + ":" + std::to_string(to.port) + to.path;
      text += " " + std::string(one.state) + (one.issuer.empty() ? "" : " " + one.issuer);
      const std::string ordered = https::ordered_name(world.store().cluster()->https, one.name);
      if (https::due_hosts(world.store(), now).contains(ordered)) text += " DUE";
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
    } else if (verb == "dns") {
      change.settings = world.store().cluster()->https;
      change.settings.dns_domains.push_back(name);
      change.settings.dns_provider = change.settings.dns_image = "any";
      change.settings.email = "a@b.test";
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

  static std::string show_rules(test::World& world) {
    std::string text;
    for (const https::Location& at : https::locations(world.store())) {
      const https::SiteRules& rules = at.rules;
      text += at.route.host + at.path + " " + at.route.service->name;
      const auto add = [&](const std::string& what, const std::string& value) {
        if (!value.empty()) text += " " + what + "=" + value;
      };
      add("allow", model::join(rules.access.allow, ","));
      add("login", at.login ? at.login->name : "");
      add("hsts", rules.hsts_s > 0 ? std::to_string(rules.hsts_s) : "");
      add("redirect", rules.redirect);
      add("strip", rules.stripped);
      for (const auto& [name, value] : rules.headers) add(name, value);
      text += (at.problem.empty() ? "" : ": " + at.problem) + "\n";
    }
    return text;
  }

  static std::string take_dns_steps(test::World& world, model::WallTime now) {
    using Kind = model::HttpsChange::Kind;
    std::string text;
    for (const https::DnsStep& step : https::dns_steps(world.store(), now)) {
      const bool begins = step.kind == https::DnsStep::Kind::begin;
      const model::HttpsChange change{.kind = begins ? Kind::begin_dns : Kind::fail_dns,
                                      .name = step.name,
                                      .request_pem = "request",
                                      .problem = step.problem,
                                      .pem = "key"};
      const Status done = world.ask(https::apply_change, change, world.ids(), now);
      text += (begins ? "begin " : "end ") + step.name + " " + test::message_of(done) + "\n";
    }
    size_t jobs = 0;
    world.store().each_service([&](const auto& service) { jobs += service->job.has_value(); });
    return text + std::to_string(jobs) + " jobs, " + count_rows(world, now);
  }

  static std::string count_rows(test::World& world, model::WallTime now) {
    world.ask(https::erase_useless, now);
    size_t rows = 0, secrets = 0;
    world.store().each<model::Certificate>([&](const auto&) { ++rows; });
    world.store().each<model::Secret>(
        [&](const auto& one) { secrets += !one->spec.name.ends_with("users.cfg"); });
    return std::to_string(rows) + " rows, " + std::to_string(secrets) + " secrets\n";
  }

  model::Nanoseconds ahead_{0};
};

}  // namespace skep::script
