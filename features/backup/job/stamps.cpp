// The cache is a JSON file beside restic's own.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/job/stamps.hpp"

#include <algorithm>

#include "cli/clock.hpp"
#include "features/backup/json.hpp"
#include "sdk/os/files.hpp"

namespace skep::backup {
namespace {

// Then a volume is read again, which brings back any block that a repair of the repository has dropped.
constexpr std::chrono::days kReusedForMax{30};

bool is_recent(const Copy& copy) {
  return std::chrono::abs(cli::now() - copy.time) < kReusedForMax;
}

}  // namespace

Stamps::Stamps(const Work& work) : path_(work.job.data_dir + "/backup-cache/stamps.json") {
  const auto stored = decode_text<std::vector<StampedCopy>>(os::read_or_empty(path_));
  for (const StampedCopy& one : stored.value_or(std::vector<StampedCopy>())) {
    if (is_recent(one.copy)) add(one);
  }
}

const Copy* Stamps::find(const std::string& key, uint64_t stamp) const {
  const auto one = known_.find(key);
  return stamp != 0 && one != known_.end() && one->second.stamp == stamp ? &one->second.copy
                                                                         : nullptr;
}

void Stamps::store() const {
  std::vector<StampedCopy> all;
  for (const auto& [key, one] : known_) all.push_back(one);
  if (const auto stored = os::replace_file(path_, encode_text(all), {.sync = false}); !stored)
    tell("WARNING: the next backup will read unchanged volumes again: " + stored.error().message());
}

bool may_reuse(const Copy& copy, const Catalog& catalog) {
  return catalog.damage_marks.empty() && !copy.snapshot.empty() &&
         std::ranges::any_of(catalog.volumes, [&](const Catalog::Volume& one) {
           return one.run == copy.run && one.snapshot.starts_with(copy.snapshot);
         });
}

}  // namespace skep::backup
