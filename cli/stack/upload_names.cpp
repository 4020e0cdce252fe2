// Keeps a stack's upload key, and derives names and salts from it.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/upload_names.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <random>

#include "cli/commands/image_files.hpp"
#include "core/base/base64.hpp"
#include "core/base/text.hpp"
#include "core/model/stack.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::cli {
namespace {

constexpr size_t kTagDigits = 24;

std::string random_digits(size_t count) {
  std::random_device random;
  std::string digits;
  while (digits.size() < count) digits += fmt::format("{:08x}", random());
  return digits.substr(0, count);
}

std::string key_config_name(const std::string& stack) {
  return stack.substr(0, 40) + "_upload-key-" + os::sha256_hex(stack).substr(0, 6);
}

// The result is cut short, so nobody can extend it to the hash of a longer text.
std::string keyed_hash(const std::string& key, const std::string& text) {
  return os::sha256_hex(key + " " + text).substr(0, kTagDigits);
}

}  // namespace

// A stack's name need not be valid in an image's name.
std::string folder_image_prefix(const std::string& stack) {
  std::string word = model::lower_case(stack);
  std::erase_if(word, [](unsigned char c) { return !std::isalnum(c); });
  return "skep.invalid/" + word + (word.empty() ? "" : "_") + os::sha256_hex(stack).substr(0, 8) +
         ":";
}

Result<UploadNames> UploadNames::of_stack(const Daemon& daemon, const std::string& stack) {
  SKEP_TRY_ASSIGN(const std::string filter,
                  filters_value({fmt::format("label={}={}", model::kOriginalNameLabel,
                                             key_config_name(stack))}));
  SKEP_TRY_ASSIGN(const Json configs, daemon.get("/configs?filters=" + filter));
  UploadNames names;
  names.stack_ = stack;
  for (const Json& config : configs) {
    const std::string key = model::from_base64(text_at(config, "/Spec/Data")).value_or("");
    if (!key.empty() && text_at(config, std::string("/Spec/Labels/") + model::kStackLabel) == stack)
      names.keys_.push_back(key);
  }
  std::ranges::sort(names.keys_);
  names.is_stored_ = !names.keys_.empty();
  if (!names.is_stored_) names.keys_.push_back(random_digits(64));
  return names;
}

// Version 1.0 has the plain version as its tag. Such an upload keeps it, or its services would restart.
bool UploadNames::matches(const std::string& image, const std::string& version) const {
  const std::string prefix = folder_image_prefix(stack_);
  return image.starts_with(prefix + version) ||
         std::ranges::any_of(keys_, [&](const std::string& key) {
           return image.starts_with(prefix + keyed_hash(key, "name " + version));
         });
}

std::string UploadNames::name(const std::string& version) const {
  return folder_image_prefix(stack_) + keyed_hash(keys_.front(), "name " + version);
}

std::string UploadNames::unique_name(const std::string& version) const {
  return name(version) + "-" + random_digits(8);
}

std::string UploadNames::salt(const std::string& version) const {
  return keyed_hash(keys_.front(), "salt " + version);
}

void UploadNames::add_key(Json& body) const {
  const Json config = {{"Name", key_config_name(stack_)},
                       {"Data", model::to_base64(keys_.front())}};
  const Json& configs = array_at(body, "/Configs");
  if (!is_stored_ && std::count(configs.begin(), configs.end(), config) == 0)
    body["Configs"].push_back(config);
}

}  // namespace skep::cli
