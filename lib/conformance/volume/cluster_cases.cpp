// Conformance cases for cluster volumes: controller calls (such as create and attach), staging,
// epochs (which expose stale requests), fencing, growth and snapshots.
//
// The tests have one machine, which manages the volume, mounts it, and fences itself. A second node
// exists only as a name, given in the test profile as "volume": {"other_node": ..}.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <fmt/format.h>

#include "lib/conformance/volume/volume_kind.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::conformance {
namespace {

constexpr Rule kClusterRule{"volume.h cluster",
                            "a driver has the operations that it announces, and the controller's "
                            "calls keep nothing on the node"};
constexpr Rule kStageRule{"volume.h stage",
                          "stage never creates a volume, and only unstage takes it from the node"};
constexpr Rule kAttachRule{"volume.h attach",
                           "a late epoch, or a second node for a volume of one, is PRECONDITION; "
                           "detaching a node that doesn't have the volume changes nothing"};
constexpr Rule kFenceRule{
    "volume.h fence",
    "a fenced node can't write or stage, and stays fenced while it has a mapping"};
constexpr Rule kExpandRule{"volume.h expand", "a volume grows, keeps its data and never shrinks"};
constexpr Rule kSnapshotRule{
    "volume.h snapshot",
    "making and removing a snapshot can be repeated, and leaves the volume as it is"};

constexpr const char* kWritten = "written at first";

// Mounts the volume for a simulated container "c1", by calling `publish`, and writes kWritten to
// it. Returns the path of the mounted volume.
Result<std::string> put_to_use(VolumeUse& use) {
  const Outcome published = use.publish("c1", {});
  SKEP_TRY(use.check_folder(published));
  SKEP_TRY(use.write(published.text("path"), kWritten));
  return published.text("path");
}

// Detaches the volume and attaches it again, checks that it still has kWritten, and removes it.
Status ends_intact(Run& run, VolumeUse& use) {
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  SKEP_TRY(use.check_unmounted());
  const Outcome published = use.publish("c1", {});
  SKEP_TRY(use.check_folder(published));
  SKEP_TRY(use.check_data(published.text("path"), kWritten));
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  return run.ok(use.remove());
}

Status check_forgotten(Run& run, Driver& driver) {
  return run.none(run.kind().left_over(run, driver), "nothing of the volume on this node");
}

Status has_what_it_announces(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const json cluster = cluster_capabilities(*driver);
  if (cluster.empty()) return run.skip("the driver has no cluster volumes");
  const auto has = [&](std::string_view name) { return driver->has(volume(name)); };
  const std::string fence = cluster.value("fence", "none");
  SKEP_TRY(run.that(fence == "none" || has("fence"), "the operation fence", "it is absent"));
  SKEP_TRY(run.that(fence != "node" || has("unfence"), "the operation unfence", "it is absent"));
  for (const auto& [one, other] :
       {std::pair{"stage", "unstage"}, {"attach", "detach"}, {"snapshot", "remove_snapshot"}}) {
    SKEP_TRY(run.that(has(one) == has(other), fmt::format("both {} and {}, or neither", one, other),
                      "only one"));
  }
  return {};
}

Status controller_changes(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "create"));
  SKEP_TRY(check_forgotten(run, use.driver()));
  SKEP_TRY(put_to_use(use));
  SKEP_TRY_ASSIGN(const std::vector<std::string> listed, run.kind().existing(run, use.driver()));
  SKEP_TRY(run.that(listed.empty(), "no cluster volume in the list", "it is listed"));
  run.when("another controller repeats the create");
  SKEP_TRY_ASSIGN(Driver* const next, run.started("next"));
  json request = volume_create(run, use.name());
  request["cluster"] = true;
  const Outcome again = next->call(volume("create"), request);
  SKEP_TRY(run.that(again.ok() && again.field("handle") == use.handle(), "the same handle", again));
  return ends_intact(run, use);
}

Status stage_creates_nothing(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "stage"));
  SKEP_TRY(run.ok(use.remove()));
  SKEP_TRY(run.fails(use.call("stage", {{"epoch", 1}}), {SKEP_E_NOTFOUND}));
  SKEP_TRY(run.ok(use.call("unstage")));
  return check_forgotten(run, use.driver());
}

Status staged_until_unstage(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "stage"));
  SKEP_TRY_ASSIGN(const std::string path, put_to_use(use));
  use.driver().drop();
  run.when("restore_done named no volume");
  SKEP_TRY(use.driver().start());
  SKEP_TRY(use.check_data(path, kWritten));
  run.when("after unstage with discard");
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  for (int i = 0; i < 2; ++i) SKEP_TRY(run.ok(use.call("unstage", {{"discard", true}})));
  SKEP_TRY(check_forgotten(run, use.driver()));
  return run.fails(use.call("publish", {{"holder", "c1"}, {"holders", json::array()}}),
                   {SKEP_E_NOTFOUND});
}

Status late_epochs(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "attach"));
  const json first = use.next_epoch();
  const json second = use.next_epoch();
  SKEP_TRY(run.ok(use.call("attach", first)));
  SKEP_TRY(run.ok(use.call("detach", second)));
  SKEP_TRY(run.fails(use.call("attach", first), {SKEP_E_PRECONDITION}));
  SKEP_TRY(put_to_use(use));
  SKEP_TRY(run.fails(use.call("detach", second), {SKEP_E_PRECONDITION}));
  return ends_intact(run, use);
}

Status second_node(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "attach"));
  if (!is_single_node(use.driver())) return run.skip("its volumes are for several nodes");
  SKEP_TRY(put_to_use(use));
  json other = use.next_epoch();
  other["node"] = run.fact("volume", json::object()).value("other_node", "kit-other");
  SKEP_TRY(run.ok(use.call("detach", other)));
  SKEP_TRY(run.fails(use.call("attach", other), {SKEP_E_PRECONDITION}));
  return ends_intact(run, use);
}

// Whether a new file, and all earlier writes, reach the storage.
bool write_lands(const std::string& folder) {
  const Descriptor file(
      open((folder + "/kit-probe").c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  return file && write(file.get(), "x", 1) == 1 && fsync(file.get()) == 0 &&
         syncfs(file.get()) == 0;
}

// Runs `checks` on a volume in use while this node is fenced (cut off from the storage). Lifts the
// fence afterwards, even if the checks fail.
template <class Checks>
Status while_fenced(Run& run, Checks checks) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "unfence"));
  if (!run.fact("volume", json::object()).value("may_fence", false)) {
    return run.skip("it fences this machine, and the profile has no \"volume\".\"may_fence\"");
  }
  SKEP_TRY_ASSIGN(const std::string path, put_to_use(use));
  SKEP_TRY(run.that(write_lands(path), "a write before the fence succeeds", "it failed"));
  const json node = use.next_epoch();
  for (int i = 0; i < 2; ++i) SKEP_TRY(run.ok(use.call("fence", node)));
  const Status found = checks(use, path, node);
  const std::vector<Outcome> way_back{use.unpublish("c1", {}),
                                      use.call("unstage", {{"discard", true}}),
                                      use.call("unfence", node), use.call("unfence", node)};
  SKEP_TRY(found);
  for (const Outcome& outcome : way_back) SKEP_TRY(run.ok(outcome));
  run.when("the fence was lifted");
  return ends_intact(run, use);
}

Status fence_holds(Run& run) {
  return while_fenced(run, [&](VolumeUse& use, const std::string& path, const json&) -> Status {
    SKEP_TRY(run.fails(use.publish("c1", {}), {SKEP_E_PRECONDITION}));
    SKEP_TRY(run.that(!write_lands(path), "a fenced node's write fails", "it succeeded"));
    use.driver().drop();
    return use.driver().start();
  });
}

Status unfence_waits(Run& run) {
  return while_fenced(run, [&](VolumeUse& use, const std::string&, const json& node) {
    return run.fails(use.call("unfence", node), {SKEP_E_BUSY});
  });
}

Status grows(Run& run) {
  constexpr int64_t kMoreBytes = int64_t{64} << 20;
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "expand"));
  SKEP_TRY(put_to_use(use));
  const Outcome before = use.call("expand", {{"capacity_bytes", 1}});
  SKEP_TRY(run.ok(before));
  const json room = use.call("usage").field("available_bytes");
  const int64_t wanted = before.reply.value("capacity_bytes", int64_t{0}) + kMoreBytes;
  const Outcome grown = use.call("expand", {{"capacity_bytes", wanted}});
  SKEP_TRY(run.that(grown.ok() && grown.field("capacity_bytes") >= wanted,
                    fmt::format("at least {} bytes", wanted), grown));
  for (const int64_t bytes : {wanted, wanted - kMoreBytes})
    SKEP_TRY(run.same(grown, use.call("expand", {{"capacity_bytes", bytes}})));
  run.when("it was staged again");
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  SKEP_TRY(use.check_unmounted());
  SKEP_TRY(run.ok(use.publish("c1", {})));
  const Outcome usage = use.call("usage");
  SKEP_TRY(run.that(
      !room.is_number() || usage.field("available_bytes") > room.get<int64_t>() + kMoreBytes / 2,
      "much more room than " + room.dump(), usage));
  return ends_intact(run, use);
}

Status snapshots(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create_in_cluster(run, "snapshot"));
  SKEP_TRY(put_to_use(use));
  const json named{{"snapshot", "kit"}};
  for (const char* operation : {"snapshot", "snapshot", "remove_snapshot", "remove_snapshot"})
    SKEP_TRY(run.ok(use.call(operation, named)));
  SKEP_TRY(ends_intact(run, use));
  return run.fails(use.call("snapshot", named), {SKEP_E_NOTFOUND});
}

}  // namespace

std::vector<Case> volume_cluster_cases() {
  return {
      {"volume.cluster.capabilities", "the driver has what it announces", kClusterRule,
       has_what_it_announces},
      {"volume.cluster.controller", "any node can take over as controller", kClusterRule,
       controller_changes},
      {"volume.cluster.stage-unknown", "a lost volume isn't recreated", kStageRule,
       stage_creates_nothing},
      {"volume.cluster.unstage", "a volume stays until it is unstaged", kStageRule,
       staged_until_unstage},
      {"volume.cluster.epochs", "a late attach or detach is refused", kAttachRule, late_epochs},
      {"volume.cluster.second-node", "a second node is refused", kAttachRule, second_node},
      {"volume.cluster.fence", "a fenced node can't write", kFenceRule, fence_holds},
      {"volume.cluster.unfence", "a fence outlasts the mappings", kFenceRule, unfence_waits},
      {"volume.cluster.expand", "a volume and its file system grow", kExpandRule, grows},
      {"volume.cluster.snapshot", "snapshots come and go", kSnapshotRule, snapshots},
  };
}

}  // namespace skep::conformance
