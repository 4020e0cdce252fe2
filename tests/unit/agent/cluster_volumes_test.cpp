// A node's part in cluster volumes. The test plays the managers, and edits the rows by hand.
// SPDX-License-Identifier: Apache-2.0
#include <sys/inotify.h>
#include <unistd.h>

#include <array>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <catch2/catch.hpp>
#include <filesystem>

#include "daemon/agent/volumes/volume_table.hpp"
#include "sdk/os/descriptor.hpp"
#include "tests/unit/agent/volumes_world.hpp"
#include "tests/unit/skip.hpp"

namespace skep::agent::test {
namespace {

using model::AttachmentState;
using model::VolumeAction;

// A task that has been granted the volume "data", once send() is called.
struct GrantedTask {
  explicit GrantedTask(model::VolumeFence fence = model::VolumeFence::node, bool attaches = false) {
    world.nfs.cluster = {.single_node = true, .fence = fence, .attaches = attaches};
    task.task.volumes = {{rows[0].id, "data", 0}};
    own().users = {{task.task.id, model::VolumeUse::writes, model::UserState::granted}};
    world.start_agent();
  }
  model::VolumeAttachment& own() { return rows[0].attachments[0]; }
  void send() {
    skep::testing::need_root();
    AssignmentSet set{0, {task}, self};
    for (const auto& row : rows) set.volumes[row.id] = std::make_shared<model::ClusterVolume>(row);
    world.agent->assign(set);
  }
  void start() {
    send();
    REQUIRE(world.is(task, TaskState::running));
  }
  bool has_reported(size_t count) {
    return world.until([&] { return world.volume_reports.size() >= count; });
  }

  World world;
  model::NodeId self{{1, 1}};
  AssignedTask task = data_task();
  std::vector<model::ClusterVolume> rows = {
      {.id = {{2, 2}},
       .spec = {"data", "nfs"},
       .state = model::StorageState::ready,
       .attachments = {{.node = self, .state = AttachmentState::attached}}}};
};

}  // namespace

TEST_CASE_METHOD(GrantedTask, "a task shows what it waits for, and starts with its grant") {
  own().users[0].state = model::UserState::waiting;
  own().wait_reason = "fencing node2";
  send();
  REQUIRE(world.shows(task, "waiting for volume data: fencing node2"));
  CHECK(world.nfs.steps.empty());
  own().users[0].state = model::UserState::granted;
  start();
  CHECK(volumes(world).list().empty());
  CHECK(world.agent->description({}).standalone_volumes.empty());
  CHECK(remove(world, "data", /*force=*/true).error().kind == ErrorKind::conflict);
  CHECK(create(world, {"other", "nfs"}).error().kind == ErrorKind::conflict);
}

TEST_CASE_METHOD(GrantedTask, "a grant is void without a session, and after a restart") {
  send();
  world.agent->set_managed(false);
  REQUIRE(world.shows(task, "waiting for a manager to hand out volume data"));
  world.restart_agent();
  CHECK(create(world, {"plain"}));  // the drivers are restored by now
  CHECK(world.nfs.steps.empty());
  start();
}

TEST_CASE_METHOD(GrantedTask, "an unmount is confirmed only once the container has stopped") {
  start();
  own().users[0].state = model::UserState::leaving;
  task.task.desired = TaskState::shutdown;
  world.runtime.stop_hangs = true;
  send();
  CHECK(create(world, {"plain"}));  // takes many iterations of the loop
  CHECK(world.volume_reports.empty());
  world.runtime.stop_hangs = false;
  world.runtime.changed.notify();
  REQUIRE(has_reported(1));
  CHECK(world.volume_reports[0].step.action == VolumeAction::confirm_unmount);
}

TEST_CASE_METHOD(GrantedTask, "a fenced node kills the container and flushes nothing") {
  start();
  own().state = AttachmentState::fenced;
  task.task.desired = TaskState::shutdown;
  send();
  REQUIRE(has_reported(1));
  CHECK(world.runtime.stop_signal == "SIGKILL");
  CHECK(world.nfs.steps.back() == VolumeAction::discard);
  CHECK_FALSE(volumes(world).find("data"));
}

TEST_CASE("a mount that may preempt needs a manager's answer before it and after it") {
  GrantedTask one(model::VolumeFence::volume);
  const size_t mounts_until_session_ends = GENERATE(0u, 1u);
  one.world.volume_report_answer = [&one, mounts_until_session_ends]() -> Status {
    if (one.world.nfs.steps.size() < mounts_until_session_ends) return {};
    return fail(ErrorKind::not_found, "no such session");
  };
  one.send();
  REQUIRE(one.world.shows(
      one.task, "volume data: waiting for a manager to confirm that this node still has it"));
  CHECK(one.world.nfs.steps.size() == mounts_until_session_ends);
  one.world.volume_report_answer = [] { return Status(); };
  CHECK(one.world.is(one.task, TaskState::running));
}

// Regression: a node that had been frozen made these calls from its outdated assignment.
TEST_CASE("no unmount or detach that may hit another node begins without the leader") {
  const bool attaches = GENERATE(false, true);
  GrantedTask one(model::VolumeFence::volume, attaches);
  one.start();
  one.world.nfs.steps.clear();
  one.world.volume_reports.clear();
  one.world.volume_report_answer = []() -> Status {
    return fail(ErrorKind::not_found, "no such session");
  };
  one.rows[0].controller = one.self;
  one.own().state = attaches ? AttachmentState::detaching : AttachmentState::releasing;
  one.task.task.desired = TaskState::shutdown;
  one.send();
  REQUIRE(one.has_reported(2));
  CHECK(one.world.nfs.steps.empty());
}

TEST_CASE("the leader learns of a detach during which skepd has ended") {
  GrantedTask one(model::VolumeFence::volume, /*attaches=*/true);
  one.own().state = AttachmentState::detaching;
  one.rows[0].controller = one.self;
  one.world.nfs.hangs_before = {"step data"};
  one.send();
  REQUIRE(one.world.until([&] { return !one.world.nfs.steps.empty(); }));
  one.world.restart_agent();
  REQUIRE(one.world.volume_reports.size() == 1);
  one.rows.clear();
  one.send();
  REQUIRE(one.has_reported(2));
  CHECK(one.world.volume_reports[1].outcome == model::StepOutcome::has_called);
  CHECK(one.world.volume_reports[1].step == one.world.volume_reports[0].step);
  const std::string calls = one.world.folder + "/data/volume-calls";
  CHECK(one.world.until([&] { return std::filesystem::is_empty(calls); }));
}

TEST_CASE_METHOD(GrantedTask, "a fence is lifted once, however often that is reported") {
  own().state = AttachmentState::unfencing;
  send();
  REQUIRE(has_reported(1));
  world.agent->set_managed(false);
  send();
  REQUIRE(has_reported(2));
  CHECK(world.nfs.steps == std::vector{VolumeAction::unfence});
}

// Regression: the slow call lifted the next volume's fence, which allowed two writers.
TEST_CASE_METHOD(GrantedTask, "nothing is staged behind a fence that a removed volume may lift") {
  own().driver.fence = GENERATE(model::VolumeFence::node, model::VolumeFence::volume);
  own().state = AttachmentState::unfencing;
  world.nfs.hangs_before = {"step data"};
  send();
  REQUIRE(world.until([&] { return !world.nfs.steps.empty(); }));
  rows[0].id = {{3, 3}};
  if (own().driver.fence == model::VolumeFence::node) rows[0].spec.name = "next";
  own().state = AttachmentState::staging;
  send();
  REQUIRE(has_reported(1));
  CHECK(world.volume_reports[0].text == "the node is still lifting an earlier fence");

  const bool is_fenced_again = GENERATE(false, true);
  world.volume_report_answer = [is_fenced_again]() -> Status {
    if (is_fenced_again) return fail(ErrorKind::conflict, "no longer due");
    return {};
  };
  world.nfs.hangs_before.clear();
  world.nfs.go_on();
  own().failure = {world.volume_reports[0].text, 1};
  world.volume_reports.clear();
  send();
  REQUIRE(has_reported(2));
  CHECK(world.volume_reports[0].outcome == model::StepOutcome::about_to_call);
  CHECK(world.nfs.steps.back() == (is_fenced_again ? VolumeAction::unfence : VolumeAction::stage));
}

TEST_CASE_METHOD(GrantedTask, "a volume that hangs delays no other") {
  rows.push_back({.id = {{1, 1}}, .spec = {"stuck", "nfs"}, .controller = self});
  world.nfs.hangs_before = {"step stuck"};
  own().state = AttachmentState::staging;
  send();
  REQUIRE(has_reported(1));
  CHECK(world.nfs.steps.size() == 2);
  CHECK(world.volume_reports[0].step.volume == rows[0].id);
}

TEST_CASE_METHOD(GrantedTask, "a cluster volume never hides a local one of its name") {
  REQUIRE(create(world, {"data"}));
  own().state = AttachmentState::staging;
  send();
  REQUIRE(has_reported(1));
  CHECK(world.volume_reports[0].outcome == model::StepOutcome::failed);
  CHECK(volumes(world).find("data").value().driver == "local");
}

TEST_CASE_METHOD(GrantedTask, "a node that leaves flushes its volumes only if it had a session") {
  start();
  const bool managed = GENERATE(false, true);
  world.agent->set_managed(managed);
  REQUIRE(world.run(world.agent->remove_all(std::chrono::seconds(10))));
  CHECK(world.nfs.steps.back() == (managed ? VolumeAction::unstage : VolumeAction::discard));
}

// Regression: a lazy unmount flushes nothing while another mount namespace has the file system.
TEST_CASE("a volume is flushed if it is discarded only for lack of the leader's permission") {
  GrantedTask one(model::VolumeFence::volume);
  one.world.nfs.path_prefix = one.world.folder;
  one.start();
  const std::string path = volumes(one.world).find("data").value().path;
  std::filesystem::create_directories(path);
  const Descriptor opens(inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
  REQUIRE(inotify_add_watch(opens.get(), path.c_str(), IN_OPEN) >= 0);  // syncfs() has no event
  REQUIRE(one.world.run(one.world.agent->remove_all(std::chrono::seconds(10))));
  CHECK(one.world.nfs.steps.back() == VolumeAction::discard);
  std::array<char, 1024> events{};
  CHECK(read(opens.get(), events.data(), events.size()) > 0);
}

// Regression: the volume looked unused meanwhile, and a repeated write of the old row came last.
TEST_CASE("a volume's new holder counts while its row waits for the disk") {
  World world;
  const auto db = AgentDb::open(world.folder + "/agent.db").value();
  async::BlockingWork work;
  VolumeTable table(world.loop.get_executor(), *db, work);
  std::promise<void> answers;
  REQUIRE(db->disk().submit([answered = answers.get_future().share()] {
    answered.wait();
    return Status();
  }));
  StoredVolume row{"data", "nfs"};
  table.correct(row);
  row.holders = {"new"};
  asio::io_context loop;
  asio::co_spawn(loop, table.commit(row), asio::detached);
  loop.poll();
  CHECK(table.at("data").holders == row.holders);
  table.retry_writes();
  answers.set_value();
  loop.run();
  CHECK(db->volumes().value().at(0).holders == row.holders);
}

}  // namespace skep::agent::test
