// Defines the lifecycle through which the generic conformance cases take a balancer: attach an
// endpoint, apply a full set of services, read them back, and remove everything.
//
// Kernel state may or may not outlive the driver. Either way skepd sends the full state after a
// restart, so these cases do too.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/lb/lb_kind.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>

namespace skep::conformance {
namespace {

constexpr int kScopesMax = 40;  // objects per case

class LbKind : public Kind {
 public:
  std::string_view name() const override { return "lb"; }
  bool replayed_after_restart() const override { return true; }

  Result<Object> object(Run& run, int number) const override {
    SKEP_ASSERT(number < kScopesMax, "existing() looks at that many");
    Object made;
    made.id = fmt::format("kit-{}-{}", run.unique(), number);
    made.memory["services"] =
        json::array({lb_service(2 * number, 3), lb_service(2 * number + 1, 1)});
    made.memory["address"] = fmt::format("10.254.{}.2/24", number);
    return made;
  }

  std::vector<Step> life(Driver&) const override {
    const auto attach = [](const Object& object) {
      return json{{"scope", object.id},
                  {"endpoint", "e1"},
                  {"addresses", json::array({object.memory.at("address")})}};
    };
    const auto full = [](const Object& object) {
      return json{{"scope", object.id},
                  {"base_generation", 0},
                  {"generation", 1},
                  {"upsert", object.memory.at("services")}};
    };
    const auto scope = [](const Object& object) { return json{{"scope", object.id}}; };
    const auto detach = [](const Object& object) {
      return json{{"scope", object.id}, {"endpoint", "e1"}};
    };
    using Place = Step::Place;
    return {
        {Place::up, &lb("endpoint_attach"), attach, {}, ""},
        {Place::up, &lb("apply"), full, {}, ""},
        {Place::read, &lb("dump"), scope, {}, ""},
        {Place::read, &lb("check"), scope, {}, ""},
        {Place::read, &lb("stats"), scope, {"services"}, ""},
        {Place::down, &lb("endpoint_detach"), detach, {}, "endpoint_attach"},
        {Place::down, &lb("release"), scope, {}, "apply"},
    };
  }

  json altered(const Object& object) const override {
    return {{"scope", object.id}, {"endpoint", "e1"}, {"addresses", {"10.253.0.9/24"}}};
  }

  // Lists the scopes that this test has created in the driver. A scope is the set of services of
  // one network, or of ingress, and exists once `apply` has been called for it. The scopes are
  // found by calling `dump` for each id that the test may use.
  Result<std::vector<std::string>> existing(Run& run, Driver& driver) const override {
    std::vector<std::string> ids;
    for (int i = 0; i < kScopesMax; ++i) {
      const std::string id = fmt::format("kit-{}-{}", run.unique(), i);
      const Outcome dumped = driver.call(lb("dump"), {{"scope", id}});
      if (dumped.status == SKEP_E_NOTFOUND) continue;
      SKEP_TRY(run.ok(dumped));
      ids.push_back(id);
    }
    return ids;
  }
  bool exists_after(const std::vector<std::string>& done) const override {
    return std::ranges::find(done, "apply") != done.end();
  }

  std::vector<std::string> wrong_with(Run&, Driver& driver, const Object& object,
                                      const std::vector<std::string>&) const override {
    const Outcome dumped = driver.call(lb("dump"), {{"scope", object.id}});
    const std::string difference =
        lb_difference(object.memory.at("services"), dumped.field("services"));
    if (difference.empty()) return {};
    return {"what is in force differs from what was applied: " + difference};
  }

  std::vector<Case> cases() const override {
    std::vector<Case> all = lb_apply_cases();
    for (Case& one : lb_scope_cases()) all.push_back(std::move(one));
    for (Case& one : lb_traffic_cases()) all.push_back(std::move(one));
    all.push_back(lb_tunnel_case());
    return all;
  }
};

json with_defaults(json service) {
  service.emplace("vips", json::array());
  service.emplace("heeds_firewall", false);
  for (json& backend : service["backends"]) backend.emplace("draining", false);
  for (const char* const list : {"vips", "ports", "backends"}) {
    std::sort(service[list].begin(), service[list].end());
  }
  return service;
}

}  // namespace

json lb_service(int number, int backends) {
  json service{
      {"service", fmt::format("service-{}", number)},
      {"vips", {fmt::format("10.255.{}.{}", number / 250, number % 250 + 1)}},
      {"ports", {{{"protocol", "tcp"}, {"published", 20'000 + number}, {"target", 8'000}}}},
      {"backends", json::array()}};
  for (int i = 0; i < backends; ++i) {
    service["backends"].push_back(
        {{"task", fmt::format("task-{}-{}", number, i)},
         {"address", fmt::format("10.{}.{}.{}", 100 + i, number / 250, number % 250 + 1)}});
  }
  return service;
}

std::string lb_difference(const json& wanted, const json& found) {
  if (!found.is_array()) return "there is no list of services";
  std::map<std::string, json> left;
  for (const json& service : found) {
    const std::string id = service.value("service", "");
    if (!left.emplace(id, with_defaults(service)).second) return id + " is there twice";
  }
  for (const json& service : wanted) {
    const std::string id = service.at("service").get<std::string>();
    const auto other = left.find(id);
    if (other == left.end()) return id + " is missing";
    if (other->second != with_defaults(service)) {
      return fmt::format("{} is {}", id, shortened(other->second.dump()));
    }
    left.erase(other);
  }
  return left.empty() ? std::string() : left.begin()->first + " is there too";
}

Result<Balancer> Balancer::start(Run& run, const std::string& suffix) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  return Balancer(run, *driver, fmt::format("kit-{}-{}", run.unique(), suffix));
}

Outcome Balancer::apply(int64_t base, int64_t generation, const json& upsert, const json& remove) {
  return driver_->call(lb("apply"), {{"scope", scope_},
                                     {"base_generation", base},
                                     {"generation", generation},
                                     {"upsert", upsert},
                                     {"remove", remove}});
}

Outcome Balancer::dump() {
  return driver_->call(lb("dump"), {{"scope", scope_}});
}

Status Balancer::check_in_force(int64_t generation, const json& services) {
  const Outcome dumped = dump();
  SKEP_TRY(run_->ok(dumped));
  const int64_t told = dumped.reply.value("generation", int64_t{-1});
  SKEP_TRY(run_->that(told == generation, fmt::format("generation {} in force", generation),
                      fmt::format("it is {}", told), dumped));
  const std::string difference = lb_difference(services, dumped.field("services"));
  return run_->that(difference.empty(), "what was applied is in force", difference, dumped);
}

const host::Operation& lb(std::string_view name) {
  return operation_of(SKEP_LB_1, name);
}

const Kind& lb_kind() {
  static const LbKind kind;
  return kind;
}

}  // namespace skep::conformance
