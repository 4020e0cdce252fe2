// Pulls, lists and removes images. Each pull has a
// thread, since neither the plugin host's threads nor the gRPC callback thread
// may wait for a pull. containerd reports a registry's errors only as text, so fail_pull() matches
// patterns to distinguish wrong credentials, a missing image and an unreachable registry.
//
// The progress of a pull also lists the layers of other pulls that run at the same time.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/images.hpp"

#include <algorithm>
#include <map>

#include "cri.pb.h"
#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "github.com/containerd/containerd/api/services/content/v1/content.pb.h"
#include "github.com/containerd/containerd/api/services/images/v1/images.pb.h"
#include "google/protobuf/empty.pb.h"
#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/text.hpp"
#include "runtime-containerd/transfer_pull.hpp"

namespace skep::containerd {

namespace containers = ::containerd::services::containers::v1;
namespace content = ::containerd::services::content::v1;
namespace images = ::containerd::services::images::v1;
namespace cri = ::runtime::v1;
using google::protobuf::Empty;
using sdk::Failure;
using sdk::json;

namespace {

constexpr int kPullTimeoutMs = 30 * 60 * 1000;  // when the call has no deadline
constexpr int kPollIntervalMs = 150;
constexpr size_t kListBytesMax = 16 << 20;  // a quarter of the plugin host's limit, like the next
constexpr size_t kListValuesMax = 500'000;
constexpr size_t kWordBytesMax = 64;

void fail_pull(PendingCall& held, const std::string& reference, const RpcStatus& status) {
  const std::string& text = status.message;
  const std::string host = registry_of(reference);
  if (status.code == RpcCode::unimplemented) {
    return held.fail(SKEP_E_PRECONDITION,
                     "CRI is disabled in containerd's config.toml; remove \"cri\" from "
                     "disabled_plugins there, and restart containerd");
  }
  if (shows(text, Symptom::registry_at_limit)) {
    return held.fail(SKEP_E_BUSY, "the registry " + host +
                                      " has reached its limit of pulls; wait, or raise the limit "
                                      "with `docker login` and --with-registry-auth");
  }
  // Check for network errors before login errors. An unreachable token server also yields "failed
  // to fetch oauth token", which would be misreported below as denied access.
  if (shows(text, Symptom::registry_unreachable)) {
    return held.fail(SKEP_E_UNAVAILABLE, "the registry " + host + " does not answer: " + text);
  }
  if (shows(text, Symptom::registry_denies)) {
    return held.fail(SKEP_E_DENIED, "pull access denied for " + reference + ": " + text);
  }
  if (shows(text, Symptom::wrong_platform)) {
    return held.fail(SKEP_E_INVALID, reference + " has no version for " + own_platform());
  }
  if (status.code == RpcCode::not_found || shows(text, Symptom::no_such_image)) {
    return held.fail(SKEP_E_NOTFOUND, "No such image: " + reference);
  }
  if (status.code == RpcCode::deadline_exceeded) {
    return held.fail(SKEP_E_UNAVAILABLE, "the pull from " + host + " did not end in time");
  }
  if (status.code == RpcCode::invalid_argument) return held.fail(SKEP_E_INVALID, text);
  held.fail(status);
}

}  // namespace

struct Images::Progress {
  PendingCallPtr held;
  std::mutex mutex;  // guards the next two
  bool over = false;
  std::map<std::string, int64_t> open;  // layer -> its size

  void finish() {
    const std::lock_guard lock(mutex);
    over = true;
    for (const auto& [layer, total] : std::exchange(open, {}))
      report(layer, "Download complete", total, total);
  }

  void report(const std::string& layer, const char* status, int64_t current, int64_t total) const {
    held->emit({{"layer", layer}, {"status", status}, {"current", current}, {"total", total}});
  }
};

void Images::poll(std::shared_ptr<Progress> progress) {
  rpc_.async<content::ListStatusesResponse>(
      "Content/ListStatuses", content::ListStatusesRequest(), {},
      [this, progress](RpcStatus status, content::ListStatusesResponse& reply) {
        const std::lock_guard lock(progress->mutex);
        if (progress->over) return;
        std::map<std::string, int64_t> open;
        for (const content::Status& write : reply.statuses()) {
          const std::string& ref = write.ref();
          if (!ref.starts_with("layer-")) continue;
          open[ref.substr(6)] = write.total();
          progress->report(ref.substr(6), "Downloading", write.offset(), write.total());
        }
        if (!status.ok()) open = progress->open;
        for (const auto& [layer, total] : progress->open) {
          if (open.contains(layer)) continue;
          progress->report(layer, "Download complete", total, total);
        }
        progress->open = std::move(open);
        if (!progress->held->finished())
          rpc_.after(kPollIntervalMs, [this, progress] { poll(progress); });
      });
}

RpcStatus Images::pull_by_cri(PendingCall& held, const std::string& reference,
                              const CallOptions& options) {
  cri::PullImageRequest request;
  request.mutable_image()->set_image(reference);
  const json auth = held.request().value("auth", json::object());
  if (auth.is_object() && !auth.empty()) {
    // `docker login` stores a user name along with an identity token, but containerd's CRI plugin
    // ignores the token if it gets a user name. So omit the name if there is a token.
    const std::string token = auth.value("identity_token", std::string());
    request.mutable_auth()->set_identity_token(token);
    request.mutable_auth()->set_username(token.empty() ? auth.value("username", "") : "");
    request.mutable_auth()->set_password(auth.value("password", std::string()));
  }
  const auto outcome = std::make_shared<std::promise<RpcStatus>>();
  const CallHandlePtr handle = rpc_.async<cri::PullImageResponse>(
      "/runtime.v1.ImageService/PullImage", request, options,
      [outcome](RpcStatus status, auto&) { outcome->set_value(std::move(status)); });
  held.on_abandon([handle] { handle->cancel(); });
  return outcome->get_future().get();
}

void Images::pull(PendingCallPtr held) {
  const std::string reference = normalise_reference(text_of(held->request(), "image"));
  leases_.take_for_pull([this, held, reference](RpcStatus status, std::string lease) {
    if (!status.ok()) return held->fail(status);
    const auto progress = std::make_shared<Progress>();
    progress->held = held;
    threads_.run(held, [this, held, reference, lease, progress] {
      return pull_under(lease, reference, progress);
    });
    poll(progress);
  });
}

json Images::pull_under(const std::string& lease, const std::string& reference,
                        std::shared_ptr<Progress> progress) {
  PendingCall& held = *progress->held;
  const CallOptions options{static_cast<int>(std::min<int64_t>(
                                held.remaining_ms().value_or(kPullTimeoutMs), kPullTimeoutMs)),
                            lease};
  RpcStatus status;
  held.fail_if_throws([&] {
    const std::string folder = folder_for_transfer(rpc_, config_, registry_of(reference));
    status = folder.empty() ? pull_by_cri(held, reference, options)
                            : pull_by_transfer(rpc_, config_, held, reference, folder, options);
  });
  leases_.end(lease);  // the image's record now protects the content
  progress->finish();
  if (!status.ok()) fail_pull(held, reference, status);
  return held.finished() ? json() : describe(find(reference));
}

std::vector<Images::Known> Images::all() {
  const auto reply =
      rpc_.call<images::ListImagesResponse>("Images/List", images::ListImagesRequest());
  std::map<std::string, Known> by_id;
  for (const images::Image& image : reply.images()) {
    ImageFactsPtr facts;
    try {
      facts = store_.facts(image.target().digest());
    } catch (const Failure& failure) {
      // Fail only if containerd is unavailable. Otherwise skip the image, which can't run: it is
      // for another platform, or is still being pulled.
      if (failure.code() == SKEP_E_UNAVAILABLE) throw;
      continue;
    } catch (const json::exception&) {
      continue;
    }
    Known& known = by_id[facts->id];
    known.facts = facts;
    known.kept = known.kept || image.labels().count(kKeepLabel) > 0;
    known.records.push_back({image.name(), image.target().digest()});
  }
  std::vector<Known> result;
  for (auto& [id, known] : by_id) result.push_back(std::move(known));
  return result;
}

Images::Known Images::find(const std::string& reference) {
  const std::string name = normalise_reference(reference);
  for (Known& known : all()) {
    const bool named =
        std::any_of(known.records.begin(), known.records.end(), [&](const Record& record) {
          return record.name == name || name.ends_with("@" + record.target);
        });
    if (named || known.facts->id == name) return std::move(known);
  }
  throw Failure(SKEP_E_NOTFOUND, "No such image: " + reference);
}

json Images::describe(const Known& known) {
  json tags = json::array();
  json digests = json::array();
  for (const Record& record : known.records) {
    if (record.name.starts_with("sha256:")) continue;
    (contains(record.name, "@") ? digests : tags).push_back(record.name);
  }
  const json& config = known.facts->config;
  const json& shortened = known.facts->short_config;
  return {{"id", known.facts->id},
          {"tags", tags},
          {"digests", digests},
          {"created_at", known.facts->created_at},
          {"size", known.facts->size},
          {"architecture", known.facts->architecture},
          {"os", config.value("os", std::string("linux"))},
          {"config", shortened.is_object() ? shortened : known.facts->run_config()},
          {"layers", known.facts->diff_ids},
          {"kept", known.kept}};
}

json Images::inspect(const json& request) {
  return describe(find(text_of(request, "image")));
}

// The plugin host limits a reply's size, so a few huge image configs could fail the whole list.
// Each image gets an equal share of that limit. An image that exceeds its share has its config cut
// down to the labels, or if need be to nothing.
json Images::list() {
  const std::vector<Known> present = all();
  const size_t shares = std::max<size_t>(present.size(), 64);
  const auto fits = [shares](const json& image) {
    const std::string text = image.dump();
    return text.size() <= kListBytesMax / shares &&
           json_excess(text, {.values = kListValuesMax / shares}).empty();
  };
  json list = json::array();
  for (const Known& known : present) {
    json& image = list.emplace_back(describe(known));
    if (fits(image)) continue;
    image["layers"] = json::array();
    if (known.facts->short_config.is_null())
      image["config"] = {{"Labels", image["config"].value("Labels", json::object())}};
    if (!fits(image)) image["config"].erase("Labels");
    if (known.facts->created_at.size() > kWordBytesMax)
      image["created_at"] = "1970-01-01T00:00:00Z";
    if (known.facts->platform.size() > kWordBytesMax)
      image["os"] = image["architecture"] = "unknown";
  }
  return {{"images", list}};
}

json Images::remove(const json& request) {
  const std::string reference = text_of(request, "image");
  const std::string name = normalise_reference(reference);
  const Known known = find(reference);
  const bool by_id = known.facts->id == name;
  std::vector<std::string> tags;
  for (const Record& record : known.records) {
    if (!record.name.starts_with("sha256:") && !contains(record.name, "@"))
      tags.push_back(record.name);
  }
  const bool other_tags =
      !by_id &&
      std::any_of(tags.begin(), tags.end(), [&](const std::string& tag) { return tag != name; });
  if (by_id && tags.size() > 1 && !request.value("force", false)) {
    throw Failure(SKEP_E_BUSY,
                  "conflict: unable to delete " + reference +
                      " (must be forced) - image is referenced in multiple repositories");
  }
  if (!other_tags && !request.value("force", false)) {
    const auto reply = rpc_.call<containers::ListContainersResponse>(
        "Containers/List", containers::ListContainersRequest());
    for (const containers::Container& container : reply.containers()) {
      const auto label = container.labels().find(kImageIdLabel);
      const bool same_id = label != container.labels().end() && label->second == known.facts->id;
      const bool same_name =
          std::any_of(known.records.begin(), known.records.end(),
                      [&](const Record& record) { return record.name == container.image(); });
      if (same_id || same_name) {
        const std::string why =
            by_id ? "delete " + reference +
                        " (must be forced) - image is being used by container " + container.id()
                  : "remove repository reference \"" + reference + "\" (must force) - container " +
                        container.id() + " is using its referenced image";
        throw Failure(SKEP_E_BUSY, "conflict: unable to " + why);
      }
    }
  }
  // Delete the record with the requested name last. If we crash midway, a retry needs that name to
  // find the image's other records.
  std::vector<Record> doomed;
  for (const Record& record : known.records) {
    if (record.name == name || !other_tags) doomed.push_back(record);
  }
  std::stable_partition(doomed.begin(), doomed.end(),
                        [&name](const Record& record) { return record.name != name; });
  json untagged = json::array();
  for (const Record& record : doomed) {
    images::DeleteImageRequest over;
    over.set_name(record.name);
    over.set_sync(!other_tags && &record == &doomed.back());  // frees the space before the reply
    rpc_.call_if_exists<Empty>("Images/Delete", over);
    if (!record.name.starts_with("sha256:")) untagged.push_back(record.name);
  }
  json gone = json::array();
  if (!other_tags) gone.push_back(known.facts->id);
  return {{"untagged", untagged}, {"deleted", gone}};
}

bool Images::cri_answers() {
  cri::ImageStatusRequest request;
  request.mutable_image()->set_image("sha256:none");
  auto asked = rpc_.begin<cri::ImageStatusResponse>("/runtime.v1.ImageService/ImageStatus", request,
                                                    {.timeout_ms = 5'000});
  return asked.status().code != RpcCode::unimplemented;
}

}  // namespace skep::containerd
