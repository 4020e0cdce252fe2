// Implements VolumeUse, a conformance test helper that makes the driver calls of skepd and the file
// accesses of a container on one volume.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/volume/volume_kind.hpp"

#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <iterator>

#include "lib/conformance/child.hpp"

namespace skep::conformance {
namespace {

constexpr std::string_view kDataFile = "/kit-data";

}  // namespace

Result<VolumeUse> VolumeUse::create(Run& run, const std::string& suffix) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  return create_with(run, suffix, is_single_node(*driver));
}

Result<VolumeUse> VolumeUse::create_in_cluster(Run& run, std::string_view operation) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (cluster_capabilities(*driver).empty())
    SKEP_TRY(run.skip("the driver has no cluster volumes"));
  if (!driver->has(volume(operation)))
    SKEP_TRY(run.skip(fmt::format("the driver has no {}", operation)));
  return create_with(run, "0", /*cluster=*/true);
}

Result<VolumeUse> VolumeUse::create_with(Run& run, const std::string& suffix, bool cluster) {
  json request = volume_create(run, fmt::format("kit-{}-{}", run.unique(), suffix));
  if (cluster) request["cluster"] = true;
  const Outcome made = run.driver().call(volume("create"), request);
  SKEP_TRY(run.ok(made));
  return VolumeUse(run, run.driver(), request, made.field("handle"));
}

Outcome VolumeUse::call(std::string_view operation, const json& more) {
  json request{{"volume", name_}, {"handle", handle_}};
  request.update(more);
  return driver_->call(volume(operation), request);
}

json VolumeUse::next_epoch() {
  return {{"node", node_name(*driver_)}, {"epoch", ++epoch_}};
}

std::optional<Outcome> VolumeUse::bring() {
  if (!cluster_) return std::nullopt;
  if (attachment_.is_null() && driver_->has(volume("attach"))) {
    const Outcome attached = call("attach", next_epoch());
    if (!attached.ok()) return attached;
    attachment_ = attached.reply;
  }
  if (!driver_->has(volume("stage"))) return std::nullopt;
  json request = attachment_;
  request["options"] = volume_create(*run_, name_).value("options", json::object());
  request["epoch"] = epoch_;
  const Outcome staged = call("stage", request);
  return staged.ok() ? std::nullopt : std::optional(staged);
}

std::optional<Outcome> VolumeUse::release() {
  if (cluster_ && driver_->has(volume("unstage"))) {
    if (const Outcome unstaged = call("unstage"); !unstaged.ok()) return unstaged;
  }
  if (std::exchange(attachment_, nullptr).is_null()) return std::nullopt;
  const Outcome detached = call("detach", next_epoch());
  return detached.ok() ? std::nullopt : std::optional(detached);
}

Outcome VolumeUse::publish(const std::string& holder, const std::vector<std::string>& others,
                           const json& more) {
  if (!pool_mounts_ && !cluster_)
    pool_mounts_ = mounts_below(driver_->folder()).value_or(std::vector<std::string>());
  if (const std::optional<Outcome> failed = bring()) return *failed;
  held_ = true;
  json request{{"holder", holder}, {"holders", others}};
  request.update(more);
  return call("publish", request);
}

Outcome VolumeUse::unpublish(const std::string& holder, const std::vector<std::string>& remaining) {
  held_ = !remaining.empty();
  return call("unpublish", {{"holder", holder}, {"holders", remaining}});
}

Outcome VolumeUse::remove() {
  if (const std::optional<Outcome> failed = held_ ? std::nullopt : release()) return *failed;
  return cluster_ ? call("remove", {{"cluster", true}}) : call("remove");
}

Status VolumeUse::restart(bool kill, const std::vector<std::string>& holders) {
  // A real node sends `restore` for a cluster volume only if it has prepared that volume with the
  // `stage` operation. So call `attach` and `stage` first.
  if (const std::optional<Outcome> failed = bring()) return run_->ok(*failed);
  held_ = !holders.empty();
  if (kill) driver_->kill();
  return run_->restart(*driver_, {json{{"id", name_}, {"handle", handle_}, {"holders", holders}}});
}

Status VolumeUse::check_folder(const Outcome& published) {
  SKEP_TRY(run_->ok(published));
  const std::string path = published.text("path");
  std::error_code error;
  return run_->that(path.starts_with('/') && std::filesystem::is_directory(path, error),
                    "an absolute path of a folder that is there", published);
}

Status VolumeUse::write(const std::string& path, const std::string& text) {
  std::ofstream file(path + std::string(kDataFile));
  file << text;
  file.close();
  return run_->that(file.good(), "a file can be written into the published folder",
                    path + " is not writable");
}

Status VolumeUse::check_data(const std::string& path, const std::string& text) {
  std::ifstream file(path + std::string(kDataFile));
  const std::string found{std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
  return run_->that(
      file.is_open() && found == text, fmt::format("\"{}\" in {}{}", text, path, kDataFile),
      file.is_open() ? fmt::format("it has \"{}\"", found) : std::string("there is no such file"));
}

Status VolumeUse::check_unmounted() {
  if (const std::optional<Outcome> failed = release()) return run_->ok(*failed);
  SKEP_TRY_ASSIGN(std::vector<std::string> mounts, mounts_below(driver_->folder()));
  for (const std::string& pool : pool_mounts_.value_or(std::vector<std::string>()))
    std::erase(mounts, pool);
  return run_->none(mounts, "nothing mounted once no holder is left");
}

Status VolumeUse::check_reported_mounted(const std::string& path, bool mounted) {
  const Outcome told = driver_->call(volume("mounts"), json::object());
  SKEP_TRY(run_->ok(told));
  int count = 0;
  for (const json& one : told.field("mounts")) {
    if (one.value("volume", "") == name_ && one.value("path", "") == path) ++count;
  }
  return run_->that(count == (mounted ? 1 : 0),
                    fmt::format("{} {} in mounts", path, mounted ? "once" : "not"),
                    fmt::format("it is there {} times: {}", count, described(told)), told);
}

}  // namespace skep::conformance
