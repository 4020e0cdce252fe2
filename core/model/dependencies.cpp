// One table has the words for each condition.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/dependencies.hpp"

#include <algorithm>

#include "core/model/rollout.hpp"
#include "core/model/validate.hpp"
#include "core/model/words.hpp"

namespace skep::model {
namespace {

constexpr size_t kDependenciesMax = 256;  // as many as a stack has services

struct ConditionWords {
  std::string_view in_label;
  const char* awaited;
};
// In the order of Dependency::Condition.
constexpr ConditionWords kConditionWords[] = {
    {"started", " to start"}, {"healthy", " to be healthy"}, {"completed", " to complete"}};

}  // namespace

Result<std::vector<Dependency>> parse_dependencies(const Labels& labels) {
  std::vector<Dependency> all;
  const auto label = labels.find(kDependsOnLabel);
  if (label == labels.end() || label->second.empty()) return all;
  const auto wrong = [&](const std::string& what) {
    return fail(ErrorKind::invalid, "Labels: label '" + label->first + "' has " + what);
  };
  for (const std::string& item : split(label->second, ',')) {
    const std::string name = item.substr(0, item.find(':'));
    const std::string word = name == item ? "started" : item.substr(name.size() + 1);
    const auto* words = std::ranges::find(kConditionWords, word, &ConditionWords::in_label);
    if (words == std::end(kConditionWords) || !validate_name("", name)) {
      return wrong(
          "'" + item +
          "'; expected SERVICE:started, SERVICE:healthy or SERVICE:completed, with commas");
    }
    if (all.size() == kDependenciesMax) return wrong("more than 256 services; name fewer");
    all.push_back({name, static_cast<Dependency::Condition>(words - kConditionWords)});
  }
  return all;
}

std::vector<Dependency> dependencies_of(const ServiceSpec& spec) {
  return parse_dependencies(spec.labels).value_or(std::vector<Dependency>());
}

std::string waiting_text(const Dependency& dependency) {
  return std::string(kWaitsForService) + dependency.service +
         kConditionWords[static_cast<size_t>(dependency.condition)].awaited;
}

}  // namespace skep::model
