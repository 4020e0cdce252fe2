// Conformance cases for volumes that are in use across a driver restart.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include "lib/conformance/child.hpp"
#include "lib/conformance/volume/volume_kind.hpp"

namespace skep::conformance {
namespace {

constexpr Rule kOutlives{
    "volume.h restore",
    "a driver's mounts and data outlive it; after a restart it finds them again and never mounts "
    "twice"};

// Checks that a mounted volume's data stays at the same path when the driver restarts, and that
// another `publish` call doesn't mount the volume a second time.
Status data_outlives(Run& run, bool kill) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome before = use.publish("c1", {});
  SKEP_TRY(use.check_folder(before));
  const std::string path = before.text("path");
  SKEP_TRY(use.write(path, "written before"));
  SKEP_TRY_ASSIGN(const std::vector<std::string> mounted, mounts_below(path));
  for (const std::string_view which : {"first", "second"}) {
    run.when(fmt::format("after the {} restart", which));
    SKEP_TRY(use.restart(kill, {"c1"}));
    SKEP_TRY(use.check_data(path, "written before"));
    const Outcome again = use.publish("c1", {});
    SKEP_TRY(run.same(before, again));
    SKEP_TRY(use.check_data(path, "written before"));
    SKEP_TRY_ASSIGN(const std::vector<std::string> now, mounts_below(path));
    SKEP_TRY(run.that(now == mounted, fmt::format("{} mounts below the path", mounted.size()),
                      fmt::format("there are {}", now.size()), again));
  }
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  SKEP_TRY(use.check_unmounted());
  return run.ok(use.remove());
}

// Data survives an unmount and remount, and is deleted with the volume.
Status data_stays_until_removed(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome first = use.publish("c1", {});
  SKEP_TRY(use.check_folder(first));
  SKEP_TRY(use.write(first.text("path"), "a"));
  const bool kept = run.fact("volume", json::object()).value("keeps_data", true);
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  const Outcome again = use.publish("c2", {});
  SKEP_TRY(use.check_folder(again));
  if (kept) SKEP_TRY(use.check_data(again.text("path"), "a"));
  SKEP_TRY(run.ok(use.unpublish("c2", {})));
  SKEP_TRY(run.ok(use.remove()));
  run.when("removed and made again under its name");
  SKEP_TRY_ASSIGN(VolumeUse fresh, VolumeUse::create(run));
  const Outcome empty = fresh.publish("c1", {});
  SKEP_TRY(fresh.check_folder(empty));
  return run.that(!fresh.check_data(empty.text("path"), "a").has_value(), "an empty volume",
                  "it has the data of the one that was removed", empty);
}

// Checks that a restarted driver refuses to remove a volume that a container uses, although only
// the `restore` call has told the new driver instance about that container.
Status restored_holders(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  SKEP_TRY(use.check_folder(use.publish("c1", {})));
  SKEP_TRY(use.restart(false, {"c1"}));
  run.when("restore named holder c1");
  SKEP_TRY(run.fails_naming(use.remove(), {SKEP_E_BUSY}, "c1"));
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  return run.ok(use.remove());
}

// Checks that a restarted driver believes `restore` rather than its own records. The volume is
// mounted for a container before the restart, but `restore` then says that nothing uses it.
// Removing the volume must succeed.
Status restored_without_holders(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  SKEP_TRY(use.check_folder(use.publish("c1", {})));
  SKEP_TRY(use.restart(false, {}));
  run.when("restore named no holder");
  SKEP_TRY(run.ok(use.remove()));
  SKEP_TRY(use.check_unmounted());
  return {};
}

}  // namespace

std::vector<Case> volume_restart_cases() {
  return {
      {"volume.restart.data", "data and mounts survive an orderly restart", kOutlives,
       [](Run& run) { return data_outlives(run, !kKills); }},
      {"volume.restart.data-killed", "data and mounts outlive a kill", kOutlives,
       [](Run& run) { return data_outlives(run, kKills); }, kKills},
      {"volume.restart.data-kept", "data stays until the volume is removed, and not longer",
       kOutlives, data_stays_until_removed},
      {"volume.restart.holders", "holders named by restore still hold the volume", rule(36),
       restored_holders},
      {"volume.restart.no-holders", "a volume restored without holders is free", rule(36),
       restored_without_holders},
  };
}

}  // namespace skep::conformance
