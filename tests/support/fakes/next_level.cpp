// Turns the program that links it into an invented next version of skep, in place of
// core/model/feature_level.cpp. Its level adds one setting: the service label `next-level`.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/objects.hpp"

namespace skep::model {
namespace {

constexpr FeatureLevel kNextLevel{static_cast<uint32_t>(FeatureLevel::failover) + 1};
constexpr NewSetting kNextSettings[] = {
    {"the label next-level", kNextLevel, NewSetting::ReadBy::all_nodes,
     [](const ServiceSpec& spec) { return spec.labels.contains("next-level"); }}};

}  // namespace

constinit const FeatureLevel kNewestFeatureLevel = kNextLevel;
constinit const std::span<const NewSetting> kNewSettings = kNextSettings;

std::string_view first_version(FeatureLevel level) {
  if (level == kNextLevel) return "1.2";
  return level == FeatureLevel::base ? "1.0" : "1.1";
}

}  // namespace skep::model
