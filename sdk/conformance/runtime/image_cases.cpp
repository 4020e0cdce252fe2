// The node's images. The profile's "pull_image" can be pulled and is initially absent. Each case
// removes what it pulled.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <unistd.h>

#include "sdk/conformance/runtime/runtime_kind.hpp"

namespace skep::conformance {
namespace {

constexpr int64_t kImagePatienceMs = 60'000;

// The image that can be pulled; skips without one.
Result<std::string> pullable(Run& run, Driver& driver) {
  const json facts = run.fact("runtime", json::object());
  if (!driver.has(runtime_images("pull"))) {
    SKEP_TRY(run.skip("the driver keeps no images"));
  }
  if (!facts.contains("pull_image")) {
    SKEP_TRY(run.skip("the profile names no image to pull: {\"runtime\": {\"pull_image\": ..}}"));
  }
  return facts.at("pull_image").get<std::string>();
}

Outcome pulled(Driver& driver, const std::string& image) {
  CallOptions options;
  options.patience_ms = kImagePatienceMs;
  return driver.call(runtime_images("pull"), {{"image", image}}, options);
}

Status pull(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  SKEP_TRY_ASSIGN(const std::string image, pullable(run, *driver));
  const json named{{"image", image}};
  SKEP_TRY(run.fails_naming(driver->call(runtime_images("inspect"), named), {SKEP_E_NOTFOUND},
                            "No such image: " + image));
  const Outcome got = pulled(*driver, image);
  SKEP_TRY(run.ok(got));
  const Outcome seen = driver->call(runtime_images("inspect"), named);
  SKEP_TRY(run.ok(seen));
  SKEP_TRY(run.that(seen.member("id") == got.member("id"), "the image that pull reported",
                    described(seen), seen));
  SKEP_TRY(run.that(seen.member("size") > 0 && seen.member("tags").size() == 1,
                    "its size and its one tag", described(seen), seen));
  const Outcome removed =
      driver->call(runtime_images("remove"), {{"image", image}, {"force", false}});
  SKEP_TRY(run.ok(removed));
  SKEP_TRY(run.that(removed.member("deleted") == json::array({seen.member("id")}),
                    "the id among the deleted", described(removed), removed));
  return run.fails(driver->call(runtime_images("inspect"), named), {SKEP_E_NOTFOUND});
}

Status pull_missing(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  SKEP_TRY_ASSIGN(std::string image, pullable(run, *driver));
  const size_t name_end = image.rfind('/');
  image = image.substr(0, name_end) + "/no-such-image:9";
  return run.fails_naming(pulled(*driver, image), {SKEP_E_NOTFOUND, SKEP_E_DENIED},
                          "no-such-image");
}

Status resolve(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  SKEP_TRY_ASSIGN(const std::string image, pullable(run, *driver));
  if (!driver->has(runtime_images("resolve"))) return run.skip("the driver resolves no tags");
  const json named{{"image", image}};
  if (driver->call(runtime_images("inspect"), named).ok()) {
    return run.skip("the image is already here, so a download wouldn't show");
  }
  SKEP_TRY(run.ok(driver->call(runtime_images("resolve"), named)));
  return run.fails(driver->call(runtime_images("inspect"), named), {SKEP_E_NOTFOUND});
}

// An image that a container uses can't be removed.
Status remove_used(Run& run) {
  SKEP_TRY(runtime_possible(run));
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (!driver->has(runtime_images("remove"))) return run.skip("the driver keeps no images");
  SKEP_TRY_ASSIGN(const json request, container_request(run, 0, "true"));
  SKEP_TRY(run.ok(driver->call(runtime("create"), request)));
  const json image{{"image", request.at("image")}, {"force", false}};
  SKEP_TRY_ASSIGN(const std::vector<std::string> all, run.kind().existing(run, *driver));
  // If there are other containers, the error may name one of them.
  const std::string user = all.size() == 1 ? all.front() : "container";
  SKEP_TRY(run.fails_naming(driver->call(runtime_images("remove"), image), {SKEP_E_BUSY}, user));
  return remove_container(run, *driver, request.at("id"));
}

Status listed(Run& run) {
  SKEP_TRY(runtime_possible(run));
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (!driver->has(runtime_images("list"))) return run.skip("the driver keeps no images");
  const json name = run.fact("runtime").at("image");
  const Outcome all = driver->call(runtime_images("list"), json::object());
  SKEP_TRY(run.ok(all));
  const Outcome one = driver->call(runtime_images("inspect"), {{"image", name}});
  SKEP_TRY(run.ok(one));
  for (const json& image : all.member("images")) {
    if (image == one.reply) return {};
  }
  return run.that(false, "the profile's image in the list, as inspect shows it", described(all),
                  all);
}

// A pipe is a FIFO too, and /proc gives it a path.
Status blob_verified(Run& run) {
  SKEP_TRY(runtime_possible(run));
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const host::Operation& store = *host::find_operation(SKEP_RUNTIME_CONTENT_1, "write");
  if (!driver->has(store)) return run.skip("the driver stores no blobs");
  int ends[2] = {-1, -1};
  SKEP_TRY(run.that(pipe(ends) == 0 && write(ends[1], "x", 1) == 1, "a pipe", "none"));
  close(ends[1]);
  const std::string digest = "sha256:" + std::string(64, '1');
  const Outcome stored = driver->call(
      store, {{"digest", digest}, {"fifo", fmt::format("/proc/{}/fd/{}", getpid(), ends[0])}});
  close(ends[0]);
  SKEP_TRY(run.fails_naming(stored, {SKEP_E_INVALID}, digest));
  const Outcome found = driver->call(*host::find_operation(SKEP_RUNTIME_CONTENT_1, "stat"),
                                     {{"digests", json::array({digest})}});
  SKEP_TRY(run.ok(found));
  return run.that(found.member("blobs").empty(), "no such blob", described(found), found);
}

}  // namespace

std::vector<Case> runtime_image_cases() {
  const Rule pull_rule{"runtime.h images.pull",
                       "ends with the image; missing is NOTFOUND, wrong credentials are DENIED"};
  const Rule remove_rule{"runtime.h images.remove",
                         "used by a container is BUSY and names the container"};
  std::vector<Case> cases{
      {"runtime.image.pull", "an image is pulled, inspected and removed", {pull_rule}, pull},
      {"runtime.image.pull-missing",
       "an image that does not exist is named in the error",
       {pull_rule},
       pull_missing},
      {"runtime.image.resolve",
       "a tag is resolved without a pull",
       {Rule{"runtime.h images.resolve", "gives the digest, and downloads no layer"}},
       resolve},
      {"runtime.image.remove-used",
       "an image that a container uses is not removed",
       {remove_rule},
       remove_used},
      {"runtime.image.listed", "list and inspect agree", {rule(9)}, listed},
      {"runtime.content.verified",
       "bytes that have another digest are not stored",
       {Rule{"runtime.h content.write", "another digest is INVALID"}},
       blob_verified},
  };
  cases.front().limit_s = 120;
  return cases;
}

}  // namespace skep::conformance
