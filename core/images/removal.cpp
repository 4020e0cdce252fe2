// Rates how full a disk is, orders images for removal, and matches images with service specs.
// SPDX-License-Identifier: Apache-2.0
#include "core/images/removal.hpp"

#include <algorithm>
#include <chrono>

#include "core/rules/image_reference.hpp"

namespace skep::images {
namespace {

// An image is kept for at least this long after it was pulled or looked up, so that it isn't
// removed between a pull and the creation of its container.
constexpr std::chrono::minutes kIdleMin{1};
constexpr size_t kShortIdDigits = 12;  // the shortest id that a spec may have

}  // namespace

Pressure pressure_of(const DiskLimits& limits, DiskSpace disk, Pressure before) {
  if (disk.free_bytes < limits.full_below_bytes * (before == Pressure::full ? 2 : 1)) {
    return Pressure::full;
  }
  const int64_t percent =
      before == Pressure::none ? limits.remove_above_percent : limits.remove_until_percent;
  const auto used = static_cast<double>(disk.used_bytes);
  const double total = used + static_cast<double>(disk.free_bytes);
  return used * 100 > total * static_cast<double>(percent) ? Pressure::filling : Pressure::none;
}

std::vector<LocalImage> removable(std::vector<LocalImage> all) {
  const auto idle = [](const LocalImage& image) {
    return image.idle.value_or(model::Nanoseconds::max());
  };
  std::erase_if(all, [&](const LocalImage& image) {
    return image.kept || image.digests.empty() || image.has_container || idle(image) < kIdleMin;
  });
  std::ranges::stable_sort(all, [&](const LocalImage& a, const LocalImage& b) {
    return idle(a) != idle(b) ? idle(a) > idle(b) : a.created_at < b.created_at;
  });
  return all;
}

std::string key_of(std::string_view reference) {
  if (const size_t at = reference.find('@'); at != std::string_view::npos) {
    return std::string(reference.substr(at + 1));
  }
  if (!model::is_image_id(reference)) return model::full_image_name(reference);
  if (reference.starts_with("sha256:")) reference.remove_prefix(reference.find(':') + 1);
  return std::string(reference.substr(0, kShortIdDigits));
}

std::vector<std::string> keys_of(const LocalImage& image) {
  std::vector<std::string> keys = {key_of(image.id)};
  for (const std::string& tag : image.tags) keys.push_back(key_of(tag));
  for (const std::string& digest : image.digests) keys.push_back(key_of(digest));
  return keys;
}

}  // namespace skep::images
