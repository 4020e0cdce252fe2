// Conformance cases for `publish` and `unpublish`, which mount and unmount a volume for a holder: a
// repeated call, a second holder, an unknown volume, and the last holder leaving.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>

#include "lib/conformance/child.hpp"
#include "lib/conformance/volume/volume_kind.hpp"

namespace skep::conformance {
namespace {

constexpr Rule kPublishRule{
    "volume.h publish",
    "publish answers a folder in the host's mount namespace; a repeated call gives the same path, "
    "and an unknown volume is NOTFOUND"};
constexpr Rule kUnpublishRule{"volume.h unpublish",
                              "when no holder is left, what publish mounted is unmounted and "
                              "leaves mounts; an "
                              "unknown holder or volume is success"};

Status same_again(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome first = use.publish("c1", {});
  const Outcome again = use.publish("c1", {});
  SKEP_TRY(run.same(first, again));
  SKEP_TRY(use.check_folder(first));
  SKEP_TRY_ASSIGN(const std::vector<std::string> mounts, mounts_below(first.text("path")));
  const auto count = std::ranges::count(mounts, first.text("path"));
  return run.that(count <= 1, "the path mounted at most once",
                  fmt::format("it is mounted {} times", count), again);
}

// Checks that the directory which `publish` returns for a volume is visible outside the driver, and
// that the test can write there as a container would.
Status a_folder_of_the_host(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome published = use.publish("c1", {});
  SKEP_TRY(use.check_folder(published));
  SKEP_TRY(use.write(published.text("path"), "a"));
  SKEP_TRY(use.check_data(published.text("path"), "a"));
  const Outcome got = use.driver().call(volume("get"), {{"volume", use.name()}});
  SKEP_TRY(run.ok(got));
  const std::string path = got.text("path");
  return run.that(path.empty() || path == published.text("path"),
                  "get's path is the published one: " + published.text("path"), path, got);
}

Status handle_may_be_absent(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome published = use.publish("c1", {}, {{"handle", nullptr}});
  SKEP_TRY(use.check_folder(published));
  return run.ok(use.driver().call(
      volume("unpublish"), {{"volume", use.name()}, {"holder", "c1"}, {"holders", json::array()}}));
}

Status second_holder(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome first = use.publish("c1", {});
  SKEP_TRY(use.check_folder(first));
  SKEP_TRY(use.write(first.text("path"), "of c1"));
  const Outcome second = use.publish("c2", {"c1"});
  SKEP_TRY(use.check_folder(second));
  SKEP_TRY(use.check_data(second.text("path"), "of c1"));
  SKEP_TRY(use.write(second.text("path"), "of c2"));
  return use.check_data(first.text("path"), "of c2");
}

// Checks that the volume stays mounted for a container while a second user, such as a copy
// operation, publishes and unpublishes it.
Status short_second_holder(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome first = use.publish("c1", {});
  SKEP_TRY(use.check_folder(first));
  SKEP_TRY_ASSIGN(const std::vector<std::string> mounted, mounts_below(first.text("path")));
  SKEP_TRY(use.write(first.text("path"), "a"));
  SKEP_TRY(run.ok(use.publish("copy", {"c1"})));
  SKEP_TRY(run.ok(use.unpublish("copy", {"c1"})));
  SKEP_TRY(use.check_data(first.text("path"), "a"));
  SKEP_TRY_ASSIGN(const std::vector<std::string> after, mounts_below(first.text("path")));
  SKEP_TRY(run.that(after.size() == mounted.size(), "what the first holder uses stays mounted",
                    "it is not as before"));
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  return use.check_unmounted();
}

// Checks that the driver trusts the request's list of holders (the volume's users, such as
// containers) over its own count of `publish` calls.
Status holders_are_the_hosts(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  SKEP_TRY(use.check_folder(use.publish("c1", {})));
  SKEP_TRY(run.ok(use.publish("c2", {"c1"})));
  run.when("c2 is gone without an unpublish of its own, and c1 is the last");
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  SKEP_TRY(use.check_unmounted());
  SKEP_TRY(run.ok(use.remove()));
  return {};
}

Status unknown_volume(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const json request{{"volume", "kit-" + run.unique() + "-none"},
                     {"handle", nullptr},
                     {"holder", "c1"},
                     {"holders", json::array()}};
  SKEP_TRY(run.fails(driver->call(volume("publish"), request), {SKEP_E_NOTFOUND}));
  SKEP_TRY(run.ok(driver->call(volume("unpublish"), request)));
  return run.that(run.kind().left_over(run, *driver).empty(), "nothing is left", "something is");
}

Status unknown_holder(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome published = use.publish("c1", {});
  SKEP_TRY(use.check_folder(published));
  SKEP_TRY(use.write(published.text("path"), "a"));
  SKEP_TRY(run.ok(use.unpublish("never", {"c1"})));
  return use.check_data(published.text("path"), "a");
}

Status last_one_unmounts(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome published = use.publish("c1", {});
  SKEP_TRY(use.check_folder(published));
  const std::string path = published.text("path");
  SKEP_TRY_ASSIGN(const std::vector<std::string> mounted, mounts_below(path));
  const bool is_mount = std::ranges::find(mounted, path) != mounted.end();
  SKEP_TRY(use.check_reported_mounted(path, is_mount));
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  SKEP_TRY(use.check_unmounted());
  return use.check_reported_mounted(path, false);
}

Status read_only_and_writer(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  SKEP_TRY(use.check_folder(use.publish("reader", {}, {{"read_only", true}})));
  const Outcome writer = use.publish("writer", {"reader"});
  SKEP_TRY(use.check_folder(writer));
  return use.write(writer.text("path"), "a");
}

}  // namespace

std::vector<Case> volume_publish_cases() {
  return {
      {"volume.publish.same-again", "a repeated publish gives the same path", kPublishRule,
       same_again},
      {"volume.publish.folder", "the path is a folder of the host that can be written",
       kPublishRule, a_folder_of_the_host},
      {"volume.publish.no-handle", "publish and unpublish work without the handle", kPublishRule,
       handle_may_be_absent},
      {"volume.publish.second-holder", "a second holder sees the same data", kPublishRule,
       second_holder},
      {"volume.publish.short-holder", "a holder that comes and goes does not disturb the others",
       rule(36), short_second_holder},
      {"volume.publish.hosts-count", "the driver follows the host's list of holders", rule(36),
       holders_are_the_hosts},
      {"volume.publish.unknown",
       "publishing an unknown volume is NOTFOUND, and unpublishing it succeeds", kPublishRule,
       unknown_volume},
      {"volume.publish.read-only", "readers and writers share a volume", kPublishRule,
       read_only_and_writer},
      {"volume.unpublish.unknown-holder", "an unknown holder's unpublish takes nothing away",
       kUnpublishRule, unknown_holder},
      {"volume.unpublish.last", "the last unpublish unmounts, and mounts reports that",
       kUnpublishRule, last_one_unmounts},
  };
}

}  // namespace skep::conformance
