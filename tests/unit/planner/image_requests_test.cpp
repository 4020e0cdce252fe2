// Which builds stay in the list of stored images, and who may read them.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/image_requests.hpp"

#include <catch2/catch.hpp>

#include "core/store/store.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;

namespace {

std::string digest_of_build(char build) {
  return "sha256:" + std::string(64, build);
}

struct ImageDraft {
  ImageDraft() { draft.put(model::Cluster{.id = {{1, 1}}}); }

  // These two return the error's message, or "".
  std::string push(const std::string& name, char build) {
    const model::StoredImage image{.name = "docker.io/library/" + name,
                                   .digest = digest_of_build(build)};
    return test::message_of(requests::add_stored_image(draft, image));
  }
  std::string remove(const std::string& reference,
                     requests::ImageUse spared = requests::ImageUse::present_or_rollback) {
    return test::message_of(requests::remove_stored_image(draft, reference, spared));
  }

  // Gives the service `web` its next spec.
  void deploy(const std::string& image) {
    model::ServiceSpec spec;
    spec.name = "web";
    spec.task.container.image = image;
    ++version;
    draft.put_spec({web, version}, spec);
    draft.put(model::Service{
        .id = web, .name = "web", .spec_version = version, .previous_spec_version = version - 1});
  }
  void run_task_on(model::NodeId node) {
    model::Task task;
    task.id = {{9, version}};
    task.service = web;
    task.spec_version = version;
    task.node = node;
    task.status.state = model::TaskState::running;
    draft.put(task);
  }

  // Adds or changes the row of a member of the raft group.
  model::NodeId put_manager(uint64_t number, model::NodeRole wanted = model::NodeRole::manager,
                            model::Reachability seen = model::Reachability::reachable) {
    model::Node node;
    node.id = model::NodeId{{7, number}};
    node.role = model::NodeRole::manager;
    node.spec.role = wanted;
    node.manager = model::ManagerStatus{number, "somewhere", seen};
    draft.put(node);
    return node.id;
  }

  // One letter for each listed build.
  std::string builds() const {
    std::string letters;
    for (const model::StoredImage& image : draft.cluster()->images) letters += image.digest.back();
    return letters;
  }
  char build_of(const std::string& reference) const {
    const model::StoredImage* image =
        requests::find_stored_image(draft.cluster()->images, reference);
    return image ? image->digest.back() : '-';
  }

  const model::ServiceId web{{5, 5}};
  uint64_t version = 0;
  store::Store rows;
  store::Draft draft{rows};
};

}  // namespace

TEST_CASE_METHOD(ImageDraft, "a replaced build stays until the next push, or while it is needed") {
  REQUIRE(push("app:latest", 'a') == "");
  REQUIRE(push("app:latest", 'a') == "");
  deploy("app:latest@" + digest_of_build('a'));
  REQUIRE(push("app:latest", 'b') == "");
  REQUIRE(push("app:latest", 'c') == "");
  CHECK(builds() == "abc");
  CHECK(build_of("app") == 'c');
  CHECK(build_of("app:1") == '-');
  CHECK(build_of("other@" + digest_of_build('b')) == 'b');
  deploy("app:latest@" + digest_of_build('c'));
  REQUIRE(push("app:latest", 'd') == "");
  CHECK(builds() == "acd");
  deploy("app:latest@" + digest_of_build('d'));
  REQUIRE(push("db:1", 'e') == "");
  CHECK(builds() == "cde");
}

TEST_CASE_METHOD(ImageDraft, "a stored image can't be removed while a service needs it") {
  REQUIRE(push("app:1", 'a') == "");
  REQUIRE(push("twin:1", 'a') == "");
  deploy("app:1@" + digest_of_build('a'));
  CHECK(remove("app") == "the managers store no image app; see `skep image ls --cluster`");
  CHECK(remove("app:1") == "image app:1 is used by service web");
  CHECK(remove("twin@" + digest_of_build('a')) == "");
  CHECK(remove("app:1", requests::ImageUse::present) == "image app:1 is used by service web");
  deploy("httpd");
  CHECK(remove("app:1").starts_with("a rollback of service web needs image app:1"));
  CHECK(builds() == "a");
  CHECK(remove("app:1", requests::ImageUse::present) == "");
  CHECK(builds() == "");
}

TEST_CASE_METHOD(ImageDraft, "a task keeps its stored image, and only its node may read that") {
  const model::NodeId node{{2, 2}};
  const model::NodeId other{{3, 3}};
  REQUIRE(push("app:1", 'a') == "");
  REQUIRE(push("db:1", 'b') == "");
  deploy("app:1");
  run_task_on(node);
  deploy("httpd");
  CHECK(requests::has_task_with_image(draft, node, digest_of_build('a')));
  CHECK_FALSE(requests::has_task_with_image(draft, node, digest_of_build('b')));
  CHECK_FALSE(requests::has_task_with_image(draft, other, digest_of_build('a')));
  CHECK(remove("app:1", requests::ImageUse::present) == "image app:1 is used by service web");
}

TEST_CASE_METHOD(ImageDraft, "the number of stored images is limited") {
  for (size_t i = 0; i < requests::kStoredImagesMax; ++i) {
    REQUIRE(push("app:" + std::to_string(i), 'a') == "");
  }
  CHECK(push("app:more", 'a').starts_with("the managers can store 256 images at most"));
}

TEST_CASE_METHOD(ImageDraft, "an image that a stack's revision needs is removed only by force") {
  REQUIRE(push("app:1", 'a') == "");
  model::StackRevision revision;
  revision.id = {{6, 1}};
  revision.services.push_back(test::World::spec("web", 1));
  revision.services[0].task.container.image = "app:1";
  draft.put(revision);
  CHECK(remove("app:1").starts_with("a rollback of service web needs image app:1"));
  CHECK(remove("app:1", requests::ImageUse::present) == "");
}

TEST_CASE_METHOD(ImageDraft, "a platform is added only to the build that its push began with") {
  REQUIRE(push("app:1", 'a') == "");
  const model::StoredImage base = draft.cluster()->images.at(0);
  model::StoredImage both = requests::plan_stored_image(base.name, {{"arm64", "m"}}, &base).value();
  both.digest = digest_of_build('b');
  CHECK(requests::add_stored_image(draft, both));
  CHECK(requests::add_stored_image(draft, both));  // a repeated write
  REQUIRE(push("app:1", 'c') == "");
  CHECK_THAT(test::message_of(requests::add_stored_image(draft, both)),
             Catch::Contains("was changed during this push"));
  CHECK(build_of("app:1") == 'c');
}

TEST_CASE("a stored image has one manifest for each of a few architectures") {
  const model::StoredImage base{.name = "app:1", .platforms = {{"arm64", "old"}}};
  const auto plan = [&](const std::vector<model::PlatformManifest>& manifests) {
    return requests::plan_stored_image(base.name, manifests, &base);
  };
  std::vector<model::PlatformManifest> all = {{"amd64", "new"}, {"arm64", "old"}};
  CHECK(plan(all).value().platforms == all);
  CHECK_FALSE(plan({{"arm64", "new"}}));
  CHECK_FALSE(plan({{"arm\n64", "new"}}));
  CHECK_FALSE(plan({{"amd64", "new", std::string(1000, 'x')}}));
  while (all.size() <= requests::kImagePlatformsMax)
    all.push_back({std::to_string(all.size()), "m"});
  CHECK_FALSE(plan(all));
}

// Regression: a demotion right after a promotion took the only copy with it.
TEST_CASE_METHOD(ImageDraft, "a manager may not leave with the last copy of a stored image") {
  REQUIRE(push("app:1", 'a') == "");
  REQUIRE(push("lost:1", 'b') == "");
  const model::NodeId old = put_manager(1);
  requests::HeldImages held;
  held[old].insert(digest_of_build('a'));
  const auto refusal = [&] {
    return test::message_of(requests::check_other_copies(draft, old, held));
  };
  CHECK(refusal() == "");  // the last manager

  const model::NodeId other = put_manager(2);
  CHECK_THAT(refusal(), Catch::Contains("no other manager has the stored image app:1"));
  held[other].insert(digest_of_build('a'));
  CHECK(refusal() == "");

  put_manager(2, model::NodeRole::worker);  // it is leaving too
  put_manager(3);
  CHECK_THAT(refusal(), Catch::Contains("app:1"));
  held.erase(old);  // no answer
  CHECK_THAT(refusal(), Catch::Contains("app:1"));
  put_manager(1, model::NodeRole::manager, model::Reachability::unreachable);
  CHECK(refusal() == "");
}

TEST_CASE_METHOD(ImageDraft, "a stored image without a copy is lost, unless it is obsolete") {
  REQUIRE(push("app:1", 'a') == "");
  requests::HeldImages held;
  CHECK(requests::lost_images(draft, held).contains("app:1"));
  REQUIRE(push("app:1", 'b') == "");
  held[put_manager(1)].insert(digest_of_build('b'));
  CHECK(requests::lost_images(draft, held).empty());
  deploy("app:1@" + digest_of_build('a'));
  CHECK(requests::lost_images(draft, held).contains("app:1"));
}
