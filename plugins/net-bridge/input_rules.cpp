// Reduces the rules of iptables and nftables to one form for a given port, and walks through them.
// SPDX-License-Identifier: Apache-2.0
#include "input_rules.hpp"

#include <netinet/in.h>

#include <algorithm>
#include <cstdlib>
#include <iomanip>
#include <map>
#include <nlohmann/json.hpp>
#include <sstream>

namespace skep::net_bridge {
namespace {

using nlohmann::json;
using enum Clients;

// The clients that get through two steps in a row.
Clients through(Clients first, Clients second) {
  if (first == none || second == none) return none;
  return first == chosen || second == chosen ? chosen : std::min(first, second);
}

// The clients for which a condition holds, and those for which it doesn't.
struct Condition {
  Clients hit = all;
  Clients miss = none;

  Condition negated_if(bool negated) const {
    return negated ? Condition{miss, std::min(hit, all)} : *this;
  }
  void add(const Condition& other) {
    hit = through(hit, other.hit);
    miss = std::max(miss, other.miss);
  }
};
constexpr Condition kAlways{all, none}, kNever{none, all}, kRarely{some, all}, kMostly{all, some};
constexpr Condition kOwnPort{chosen, none}, kUnknown{all, all};

Condition certainly(bool holds) {
  return holds ? kAlways : kNever;
}

bool has_prefix(std::string_view text, std::initializer_list<std::string_view> prefixes) {
  return std::ranges::any_of(prefixes, [&](auto prefix) { return text.starts_with(prefix); });
}

// No other machine's request has an address of loopback or of a group.
Condition about_address(std::string_view address) {
  return has_prefix(address, {"127.", "224.", "239.", "255."}) ? kNever : kRarely;
}

Condition about_interface(const std::string& name, const Uplinks& uplinks) {
  const bool is_prefix = name.ends_with('+') || name.ends_with('*');
  for (const std::string& uplink : uplinks) {
    if (is_prefix ? uplink.starts_with(name.substr(0, name.size() - 1)) : uplink == name)
      return kMostly;
  }
  return name == "lo" || has_prefix(name, {"sk", "docker"}) ? kNever : kRarely;
}

struct InputRule {
  enum class Action : uint8_t { nothing, accept, drop, back, jump, go_to };
  Condition condition{};
  Action action = Action::nothing;
  std::string target{};
};
using Action = InputRule::Action;
using ReadChain = std::function<std::vector<InputRule>(const std::string& name)>;

class Walk {
 public:
  explicit Walk(ReadChain read) : read_(std::move(read)) {}

  Clients admitted(const std::string& chain, bool accepts_by_default) {
    const Outcome outcome = outcome_of(chain);
    return std::max(outcome.accepted, accepts_by_default ? outcome.returned : none);
  }

 private:
  struct Outcome {
    Clients accepted = none;
    Clients returned = none;
  };

  Outcome outcome_of(const std::string& chain) {
    // The first entry ends a loop, which chains can form if they change while they are read.
    if (const auto [known, is_new] = outcomes_.try_emplace(chain, Outcome{all, all}); !is_new)
      return known->second;
    Outcome outcome;
    Clients left = all;
    for (const InputRule& rule : read_(chain)) {
      const Clients taken = through(left, rule.condition.hit);
      if (taken == none || rule.action == Action::nothing) continue;
      Outcome next{rule.action == Action::accept ? all : none,
                   rule.action == Action::back ? all : none};
      if (!rule.target.empty()) next = outcome_of(rule.target);
      outcome.accepted = std::max(outcome.accepted, through(taken, next.accepted));
      left = through(left, rule.condition.miss);
      Clients& onward = rule.action == Action::jump ? left : outcome.returned;
      onward = std::max(onward, std::min(all, through(taken, next.returned)));
    }
    outcome.returned = std::max(outcome.returned, left);
    return outcomes_[chain] = outcome;
  }

  ReadChain read_;
  std::map<std::string, Outcome> outcomes_;
};

// --- iptables

// `list` is like "22,8000:8100".
bool has_port(const std::string& list, int64_t port) {
  std::istringstream items(list);
  for (std::string item; std::getline(items, item, ',');) {
    const std::string last = item.substr(item.find(':') + 1);  // without a colon, all of it
    if (std::atoi(item.c_str()) <= port && port <= std::atoi(last.c_str())) return true;
  }
  return false;
}

int protocol_number(const InputPort& port) {
  return port.protocol == "tcp" ? IPPROTO_TCP : IPPROTO_UDP;
}

Condition about_option(const std::string& option, const std::string& value, const InputPort& port,
                       const Uplinks& uplinks) {
  if (option == "-m" || option == "--comment") return kAlways;
  if (option == "-p")
    return certainly(value == port.protocol || value == std::to_string(protocol_number(port)));
  if (option == "--dport" || option == "--dports")
    return has_port(value, port.number) ? kOwnPort : kNever;
  if (option == "-s" || option == "-d") return about_address(value);
  if (option == "-i") return about_interface(value, uplinks);
  if (option == "--ctstate" || option == "--state")
    return certainly(value.find("NEW") != value.npos);
  if (option == "--dst-type") return certainly(value.find("LOCAL") != value.npos);
  return kRarely;
}

InputRule iptables_rule(const std::string& line, const InputPort& port, const Uplinks& uplinks) {
  std::vector<std::string> words;
  std::istringstream text(line);
  for (std::string word; text >> std::quoted(word);) words.push_back(word);
  InputRule rule;
  for (size_t at = 2; at + 1 < words.size(); ++at) {  // after "-A CHAIN"
    const std::string &option = words[at], &value = words[at + 1];
    if (!option.starts_with('-') || words[at - 1] == "--comment") continue;
    if (option != "-j" && option != "-g") {
      rule.condition.add(
          about_option(option, value, port, uplinks).negated_if(words[at - 1] == "!"));
      continue;
    }
    if (value == "ACCEPT" || value == "NFQUEUE" || value == "SYNPROXY")
      return {rule.condition, Action::accept};
    if (value == "DROP" || value == "REJECT") return {rule.condition, Action::drop};
    if (value == "RETURN") return {rule.condition, Action::back};
    // A target such as LOG is like a chain without rules.
    return {rule.condition, option == "-j" ? Action::jump : Action::go_to, value};
  }
  return rule;
}

// --- nftables

class NftRules {
 public:
  NftRules(const NftLookup& lookup, const InputPort& port, const Uplinks& uplinks)
      : lookup_(lookup), port_(port), uplinks_(uplinks) {}

  std::vector<InputRule> read(const std::string& chain) const {
    std::vector<InputRule> rules;
    for (const json& object : lookup_("chain", chain)) {
      if (!object.contains("rule")) continue;
      Condition condition;
      for (const json& step : object.at("rule").at("expr")) {
        if (step.contains("match")) {
          const json& match = step.at("match");
          condition.add(about_match(match.at("left"), match.at("op"), match.at("right")));
        } else if (step.contains("vmap")) {
          add_map(condition, step.at("vmap"), rules);
        } else if (step.contains("limit") || step.contains("xt") || step.contains("meter") ||
                   step.contains("set") || step.contains("ct count") || step.contains("quota")) {
          condition.add(kUnknown);
        } else {
          rules.push_back(verdict(condition, step));
        }
      }
    }
    return rules;
  }

 private:
  static InputRule verdict(const Condition& condition, const json& step) {
    if (step.contains("accept") || step.contains("queue") || step.contains("synproxy"))
      return {condition, Action::accept};
    if (step.contains("drop") || step.contains("reject")) return {condition, Action::drop};
    if (step.contains("return")) return {condition, Action::back};
    if (step.contains("jump")) return {condition, Action::jump, step.at("jump").at("target")};
    if (step.contains("goto")) return {condition, Action::go_to, step.at("goto").at("target")};
    return {};
  }

  void add_map(const Condition& before, const json& map, std::vector<InputRule>& rules) const {
    if (!map.at("data").contains("set")) return rules.push_back({before, Action::accept});
    for (const json& entry : map.at("data").at("set")) {
      Condition condition = before;
      condition.add(about_match(map.at("key"), "==", entry.at(0)));
      rules.push_back(verdict(condition, entry.at(1)));
    }
  }

  // Adds the single values, ranges and prefixes in `value` to `found`.
  void flatten(const json& value, std::vector<json>& found) const {
    if (value.is_array()) {
      for (const json& one : value) flatten(one, found);
    } else if (value.is_string() && value.get<std::string>().starts_with('@')) {
      for (const json& object : lookup_("set", value.get<std::string>().substr(1))) {
        if (object.contains("set")) flatten(object.at("set").value("elem", json::array()), found);
      }
    } else if (value.contains("set") || value.contains("elem")) {
      flatten(value.contains("set") ? value.at("set") : value.at("elem").at("val"), found);
    } else {
      found.push_back(value);
    }
  }

  // Such as "tcp dport", "meta iifname" or "ct state".
  static std::string name_of(const json& left) {
    if (!left.is_object() || left.empty() || !left.front().is_object()) return "";
    const json& about = left.front();
    if (left.contains("payload"))
      return about.value("protocol", "") + " " + about.value("field", "");
    return left.begin().key() + " " + about.value("key", "");
  }

  Condition about_match(const json& left, const json& op, const json& right) const {
    const std::string name = name_of(left);
    const std::string other = port_.protocol == "tcp" ? "udp " : "tcp ";
    if (has_prefix(name, {other, "icmp", "ip6 ", "igmp ", "esp ", "ah ", "sctp "})) return kNever;
    if (left.contains("concat") || (op != "==" && op != "!=" && op != "in")) return kUnknown;
    return about_values(name, right).negated_if(op == "!=");
  }

  Condition about_values(const std::string& name, const json& right) const {
    if (name == "ip saddr" || name == "ip daddr") {  // a set of these may be huge, and isn't read
      const json& address = right.contains("prefix") ? right.at("prefix").at("addr") : right;
      return address.is_string() ? about_address(address.get<std::string>()) : kRarely;
    }
    const auto values = [&] {
      std::vector<json> found;
      flatten(right, found);
      return found;
    };
    const auto has = [&](const json& wanted) {
      return std::ranges::any_of(values(), [&](const json& one) {
        if (!one.contains("range")) return one == wanted;
        return one.at("range").at(0) <= wanted && wanted <= one.at("range").at(1);
      });
    };
    if (name.ends_with(" dport")) return has(port_.number) ? kOwnPort : kNever;
    if (name == "meta l4proto" || name == "ip protocol")
      return certainly(has(port_.protocol) || has(protocol_number(port_)));
    if (name == "meta nfproto" || name == "meta protocol")
      return certainly(has("ipv4") || has("ip"));
    if (name == "meta pkttype") return certainly(has("host"));
    if (name == "ct state") return certainly(has("new"));
    if (name == "ct status") return kNever;  // a first packet has none
    if (name != "meta iif" && name != "meta iifname") return kRarely;
    Condition any = kNever;
    for (const json& one : values()) {
      const Condition own = one.is_string() ? about_interface(one, uplinks_) : kRarely;
      if (own.hit > any.hit) any = own;
    }
    return any;
  }

  const NftLookup& lookup_;
  const InputPort& port_;
  const Uplinks& uplinks_;
};

std::string firewalld_opening(const InputPort& port) {
  const std::string add = " --add-port=" + std::to_string(port.number) + "/" + port.protocol;
  return "firewall-cmd" + add + " && firewall-cmd --permanent" + add;
}

}  // namespace

Clients admitted_by_iptables(const std::string& listing, const InputPort& port,
                             const Uplinks& uplinks) {
  Walk walk([&](const std::string& chain) {
    std::vector<InputRule> rules;
    const std::string start = "\n-A " + chain + " ";  // the first lines have the policies
    for (size_t at = 0; (at = listing.find(start, at)) != listing.npos; ++at) {
      const std::string line = listing.substr(at, listing.find('\n', at + 1) - at);
      rules.push_back(iptables_rule(line, port, uplinks));
    }
    return rules;
  });
  return walk.admitted("INPUT", listing.find("-P INPUT DROP") == listing.npos);
}

Clients admitted_by_nftables(const NftLookup& lookup, const std::string& chain,
                             const InputPort& port, const Uplinks& uplinks) {
  const bool drops = std::ranges::any_of(lookup("chain", chain), [](const json& object) {
    return object.contains("chain") && object.at("chain").value("policy", "") == "drop";
  });
  const NftRules rules(lookup, port, uplinks);
  return Walk([&](const std::string& name) { return rules.read(name); }).admitted(chain, !drops);
}

std::string iptables_opening(const std::string& program, const std::string& listing,
                             const InputPort& port) {
  const std::string number = std::to_string(port.number);
  const auto has = [&](const std::string& text) { return listing.find(text) != listing.npos; };
  if (has("-N INPUT_ZONES\n")) return firewalld_opening(port);
  if (!has("-N ufw-user-input\n"))
    return program + " -I INPUT -p " + port.protocol + " --dport " + number + " -j ACCEPT";
  // `ufw allow` replaces a rule for the same port and protocol. Otherwise it adds one at the end,
  // which an earlier `ufw deny PORT` would overrule.
  const auto has_rule = [&](const std::string& protocol) {
    return has("-A ufw-user-input -p " + protocol + " -m " + protocol + " --dport " + number +
               " -j");
  };
  return (has_rule("tcp") && has_rule("udp") ? "ufw prepend allow " : "ufw allow ") + number + "/" +
         port.protocol;
}

std::string nftables_opening(const std::string& chain, const InputPort& port) {
  if (chain.starts_with("inet firewalld ")) return firewalld_opening(port);
  return "nft insert rule " + chain + " " + port.protocol + " dport " +
         std::to_string(port.number) + " accept";
}

}  // namespace skep::net_bridge
