// Applies the items of the assignment stream.
// Tasks are updated in a copy that is swapped in at the end, since a node has only tens of them.
// Endpoints are far more numerous and pass through as deltas.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/session/assignment_state.hpp"

#include <fmt/core.h>
#include <set>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "core/rules/files.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "daemon/transport/topic_pages.hpp"

namespace skep::agent {

void CachedTopics::note(const rpc::AssignmentsItem& item) {
  if (item.full()) arriving_.clear();
  for (const std::string& topic : item.closed_topics()) arriving_.erase(topic);
  for (const rpc::TopicDigest& one : item.digests()) arriving_[one.topic()] = one.digest();
  if (!item.more()) digests_ = arriving_;
}

void CachedTopics::offer(rpc::AssignmentsRequest& request) const {
  constexpr int kTopicsMax = 128;  // a request may have 4 KiB; the others come in full
  request.clear_cached();
  for (const auto& [topic, digest] : digests_) {
    if (request.cached_size() == kTopicsMax) return;
    rpc::TopicDigest* out = request.add_cached();
    out->set_topic(topic);
    out->set_digest(digest);
  }
}

uint64_t CachedTopics::digest(endpoints::Topic topic) const {
  const auto found = digests_.find(codec::encode_id(topic));
  return found == digests_.end() ? 0 : found->second;
}

Status AssignmentState::apply(const rpc::AssignmentsItem& item) {
  if (!item.full() && (!has_full_ || item.base() != generation_)) {
    return fail(
        ErrorKind::conflict,
        fmt::format("an update based on generation {} arrived while generation {} is current",
                    item.base(), generation_));
  }
  SKEP_TRY(apply_topics(item));
  SKEP_TRY(apply_files(item));
  SKEP_TRY(apply_volumes(item));
  if (item.full() || item.upsert_size() > 0 || item.remove_size() > 0) SKEP_TRY(apply_tasks(item));
  generation_ = item.generation();
  has_full_ = true;
  more_ = item.more();
  if (!more_) offered_ = {};
  return {};
}

Status AssignmentState::apply_files(const rpc::AssignmentsItem& item) {
  AssignedFiles added;
  for (const rpc::AssignedFile& from : item.files()) {
    SKEP_TRY_ASSIGN(model::FileSpec spec, codec::decode(from.spec()));
    added[from.id()] = std::make_shared<const model::FileSpec>(std::move(spec));
  }
  if (item.full()) files_.clear();
  for (const std::string& id : item.remove_files()) files_.erase(id);
  tasks_changed_ = tasks_changed_ || !added.empty() || item.remove_files_size() > 0;
  files_.merge(added);
  return {};
}

Status AssignmentState::apply_volumes(const rpc::AssignmentsItem& item) {
  if (item.full()) volumes_.clear();
  for (const std::string& bytes : item.remove_volumes()) {
    SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::VolumeId>(bytes, "removed volume"));
    volumes_.erase(id);
  }
  for (const proto::ClusterVolume& from : item.volumes()) {
    SKEP_TRY_ASSIGN(const model::ClusterVolume volume, codec::decode(from));
    volumes_[volume.id] = std::make_shared<const model::ClusterVolume>(volume);
  }
  tasks_changed_ = tasks_changed_ || item.volumes_size() > 0 || item.remove_volumes_size() > 0;
  return {};
}

Status AssignmentState::apply_topics(const rpc::AssignmentsItem& item) {
  for (const std::string& id : item.closed_topics()) {
    SKEP_TRY_ASSIGN(const auto topic, codec::decode_id<endpoints::Topic>(id, "closed topic"));
    topics_.erase(topic);
    topics_changed_ = true;
  }
  for (const std::string& bytes : item.topic_pages()) {
    SKEP_TRY_ASSIGN(transport::TopicPage page, transport::decode_page(bytes));
    const endpoints::Change& part = page.change;
    uint64_t& known = topics_.try_emplace(part.topic, offered_.digest(part.topic)).first->second;
    if (!part.full && page.base != known) {
      return fail(ErrorKind::conflict, "a gap in the endpoints of network " + part.topic.str());
    }
    if (!page.more) known = page.generation;
    if (std::exchange(more_pages_, page.more)) {
      endpoints::Change& whole = changes_.back();
      whole.upsert.insert(whole.upsert.end(), part.upsert.begin(), part.upsert.end());
      whole.remove.insert(whole.remove.end(), part.remove.begin(), part.remove.end());
    } else {
      changes_.push_back(std::move(page.change));
    }
    topics_changed_ = true;
  }
  if (more_pages_ && !item.more())
    return fail(ErrorKind::invalid, "a page of endpoints is missing");
  return {};
}

std::optional<NetworkChanges> AssignmentState::take_network_changes(model::NodeId self) {
  if (!std::exchange(topics_changed_, false)) return std::nullopt;
  NetworkChanges changes{self, {}, std::exchange(changes_, {})};
  for (const auto& [topic, generation] : topics_) changes.followed.insert(topic);
  return changes;
}

Status AssignmentState::apply_tasks(const rpc::AssignmentsItem& item) {
  Tasks tasks = item.full() ? Tasks() : tasks_;
  Specs specs = item.full() ? Specs() : specs_;
  for (const rpc::AssignedSpec& from : item.specs()) {
    SKEP_TRY_ASSIGN(const model::ServiceId service,
                    codec::decode_id<model::ServiceId>(from.service(), "spec: service"));
    SKEP_TRY_ASSIGN(model::TaskSpec spec, codec::decode(from.spec()));
    SharedSpec shared;
    SKEP_TRY_ASSIGN(shared.service_labels,
                    codec::decode_map(from.service_labels(), "spec: service_labels"));
    shared.spec = std::make_shared<const model::TaskSpec>(std::move(spec));
    specs[model::SpecKey{service, from.version()}] = std::move(shared);
  }
  for (const std::string& id : item.remove()) {
    SKEP_TRY_ASSIGN(const model::TaskId task, codec::decode_id<model::TaskId>(id, "remove"));
    tasks.erase(task);
  }
  for (const proto::Task& from : item.upsert()) {
    SKEP_TRY_ASSIGN(model::Task task, codec::decode(from));
    tasks.insert_or_assign(task.id, std::move(task));
  }
  std::set<model::SpecKey> used;
  for (const auto& [id, task] : tasks) {
    const model::SpecKey key{task.service, task.spec_version};
    if (!specs.contains(key)) {
      return fail(ErrorKind::invalid, "task " + id.str() + " came without its spec");
    }
    used.insert(key);
  }
  std::erase_if(specs, [&](const auto& entry) { return !used.contains(entry.first); });
  tasks_ = std::move(tasks);
  specs_ = std::move(specs);
  tasks_changed_ = true;
  return {};
}

AssignmentSet AssignmentState::set() const {
  AssignmentSet set;
  set.generation = generation_;
  set.volumes = volumes_;
  set.tasks.reserve(tasks_.size());
  for (const auto& [id, task] : tasks_) {
    const SharedSpec& shared = specs_.at(model::SpecKey{task.service, task.spec_version});
    AssignedFiles files;
    for (const model::FileKind* kind : model::kFileKinds) {
      for (const model::FileReference& reference : shared.spec->container.*kind->references) {
        if (const auto file = files_.find(reference.id); file != files_.end()) files.insert(*file);
      }
    }
    set.tasks.push_back(AssignedTask{task, shared.spec, shared.service_labels, std::move(files)});
  }
  return set;
}

}  // namespace skep::agent
