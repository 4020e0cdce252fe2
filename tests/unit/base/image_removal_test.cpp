// Tests the rules by which a node removes images, and counts as full.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <catch2/catch.hpp>
#include <chrono>

#include "core/images/removal.hpp"

namespace skep::images {
namespace {

constexpr int64_t kGiB = int64_t{1} << 30;
const std::string kSomeDigest = "sha256:" + std::string(64, 'd');

LocalImage pulled_image(const std::string& id) {
  LocalImage image;
  image.id = id;
  image.digests = {"app@" + kSomeDigest};
  return image;
}

std::vector<std::string> order_of(std::vector<LocalImage> all) {
  std::vector<std::string> ids;
  for (const LocalImage& image : removable(std::move(all))) ids.push_back(image.id);
  return ids;
}

TEST_CASE("removal begins above the upper mark and goes on to the lower one") {
  const auto at = [](int64_t percent, Pressure before) {
    return pressure_of({}, {percent * kGiB, (100 - percent) * kGiB}, before);
  };
  CHECK(at(85, Pressure::none) == Pressure::none);
  CHECK(at(86, Pressure::none) == Pressure::filling);
  CHECK(at(81, Pressure::filling) == Pressure::filling);
  CHECK(at(80, Pressure::filling) == Pressure::none);
}

TEST_CASE("a node is full by its free bytes, until twice as many are free") {
  CHECK(pressure_of({}, {9900 * kGiB, 100 * kGiB}, Pressure::none) == Pressure::filling);
  CHECK(pressure_of({}, {kGiB, kGiB / 4}, Pressure::none) == Pressure::full);
  CHECK(pressure_of({}, {kGiB, kGiB - 1}, Pressure::none) == Pressure::none);
  CHECK(pressure_of({}, {kGiB, kGiB - 1}, Pressure::full) == Pressure::full);
  CHECK(pressure_of({}, {kGiB, kGiB}, Pressure::full) == Pressure::none);
  CHECK(pressure_of({100, 100, 0}, {kGiB, 0}, Pressure::none) == Pressure::none);
}

TEST_CASE("an image stays if it was loaded or imported, has a container, or was just pulled") {
  std::vector<LocalImage> all = {pulled_image("loaded"), pulled_image("imported"),
                                 pulled_image("used"), pulled_image("new"), pulled_image("idle")};
  all[0].kept = true;
  all[1].digests.clear();
  all[2].has_container = true;
  all[3].idle = std::chrono::seconds(59);
  CHECK(order_of(all) == std::vector<std::string>{"idle"});
}

TEST_CASE("the longest idle image goes first, and of equals the oldest") {
  std::vector<LocalImage> all = {pulled_image("d"), pulled_image("c"), pulled_image("b"),
                                 pulled_image("a")};
  all[0].idle = std::chrono::minutes(2);
  all[1].idle = std::chrono::hours(2);
  all[2].created_at.unix_ns = 2;
  all[3].created_at.unix_ns = 1;
  CHECK(order_of(all) == std::vector<std::string>{"a", "b", "c", "d"});
}

TEST_CASE("a spec wants an image by any spelling of its tag, by its digest, or by its id") {
  LocalImage image = pulled_image("sha256:0123456789ab" + std::string(52, 'c'));
  image.tags = {"app:latest"};
  const auto wants = [&](const std::string& spec) {
    return std::ranges::count(keys_of(image), key_of(spec)) > 0;
  };
  CHECK(wants("app"));
  CHECK(wants("docker.io/library/app:latest"));
  CHECK(wants("other:2@" + kSomeDigest));
  CHECK(wants("0123456789abcc"));
  CHECK(wants(image.id));
  CHECK_FALSE(wants("app:2"));
  CHECK_FALSE(wants("app:latest@sha256:" + std::string(64, 'e')));
}

}  // namespace
}  // namespace skep::images
