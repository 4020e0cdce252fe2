// Converts store rows to wire items.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/assignments.hpp"

#include <utility>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "core/model/encryption.hpp"
#include "core/store/files.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {

AssignmentFeed::Sent AssignmentFeed::sent_of(const model::Task& task) const {
  const model::SpecKey key{task.service, task.spec_version};
  const auto spec = sent_specs_.find(key);
  const bool has_files = spec != sent_specs_.end() && !spec->second.empty();
  return {task.desired, key, task.addresses, has_files && task.wanted() && !task.ended()};
}

// An older node would send an encrypted network's packets in clear.
bool AssignmentFeed::is_withheld(const store::View& view, endpoints::Topic topic) const {
  const store::Row<model::Node> node = view.node(node_);
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!node || !cluster || topic == endpoints::kDirectory) return false;
  if (node->description.feature_level >= model::FeatureLevel::networks) return false;
  const store::Row<model::Network> network = view.network(topic);
  return model::is_encrypted(network ? network->spec : model::NetworkSpec(), cluster->spec);
}

// Other nodes' attachments matter to the controller alone.
bool AssignmentFeed::follow_volume(const store::Replaced<model::ClusterVolume>& change) {
  const auto& [before, after] = change;
  const model::VolumeAttachment* was = before ? attachment_of(*before, node_) : nullptr;
  const model::VolumeAttachment* is = after ? attachment_of(*after, node_) : nullptr;
  const bool same =
      was && is ? *was == *is && before->capacity_bytes == after->capacity_bytes : was == is;
  if (same && !(before && before->controller == node_) && !(after && after->controller == node_))
    return false;
  dirty_volumes_.insert((after ? after : before)->id);
  return true;
}

// Sends the next changed volume, and returns the number of bytes added.
size_t AssignmentFeed::add_volume(const store::View& view, rpc::AssignmentsItem& item) {
  const model::VolumeId id = dirty_volumes_.extract(dirty_volumes_.begin()).value();
  const store::Row<model::ClusterVolume> row = view.get(id);
  if (!row || (row->controller != node_ && !attachment_of(*row, node_))) {
    item.add_remove_volumes(codec::encode_id(id));
    return sizeof id;
  }
  model::ClusterVolume volume = *row;
  if (volume.controller != node_) volume.attachments = {*attachment_of(*row, node_)};
  proto::ClusterVolume* out = item.add_volumes();
  codec::encode(volume, out);
  return out->ByteSizeLong();
}

bool AssignmentFeed::follow(const store::RowChange& change) {
  if (const auto* volume = std::get_if<store::Replaced<model::ClusterVolume>>(&change))
    return follow_volume(*volume);
  const auto* task = std::get_if<store::Replaced<model::Task>>(&change);
  if (!task) return false;
  const bool was_here = task->before && task->before->node == node_;
  const bool is_here = task->after && task->after->node == node_;
  if (!was_here && !is_here) return false;
  const model::TaskId id = is_here ? task->after->id : task->before->id;
  const auto known = sent_.find(id);
  if (is_here && known != sent_.end() && known->second == sent_of(*task->after)) return false;
  dirty_.insert(id);
  return true;
}

bool AssignmentFeed::follow_guests(const model::Node& node) {
  std::set<endpoints::Topic> networks;
  for (const model::OverlayGuest& guest : node.guests) {
    if (guest.address) networks.insert(guest.network);
  }
  if (std::exchange(guest_networks_, networks) == networks) return false;
  needs_stale_ = true;
  return true;
}

std::optional<std::string> AssignmentFeed::next(const store::View& view, EndpointFeed& endpoints) {
  rpc::AssignmentsItem item;
  if (generation_ == 0) {
    item.set_full(true);
    if (const store::Row<model::Node> node = view.node(node_)) follow_guests(*node);
    view.each_task_of_node(node_,
                           [&](const store::Row<model::Task>& task) { dirty_.insert(task->id); });
    view.each<model::ClusterVolume>([&](const auto& volume) { follow_volume({nullptr, volume}); });
  }
  const endpoints::Topic ingress =
      is_withheld(view, endpoints.ingress()) ? endpoints::kDirectory : endpoints.ingress();
  const bool new_ingress = std::exchange(ingress_, ingress) != ingress;
  const bool changed = item.full() || !dirty_.empty() || new_ingress || needs_stale_;
  needs_stale_ = changed;
  size_t bytes = 0;
  while (!dirty_.empty() && bytes < kItemBytes) {
    const model::TaskId id = *dirty_.begin();
    dirty_.erase(dirty_.begin());
    const store::Row<model::Task> task = view.task(id);
    if (task && task->node == node_) {
      bytes += add_task(view, task, item);
    } else if (sent_.erase(id) != 0) {
      *item.add_remove() = codec::id_bytes(id.bits);
      bytes += item.remove(item.remove_size() - 1).size();
    }
  }
  if (item.remove_size() > 0) forget_unused_specs();
  // Topics are read only after all tasks are sent, and no page is sent after its topic is closed.
  if (dirty_.empty() && pages_.empty()) {
    if (std::exchange(needs_stale_, false)) {
      choose_files(item);
      choose_topics(view, item);
    }
    for (auto& [topic, known] : topics_) known = endpoints.read(topic, known, pages_);
  }
  if (!changed && !more_ && pages_.empty() && dirty_volumes_.empty()) return std::nullopt;
  while (!dirty_volumes_.empty() && bytes < kItemBytes) bytes += add_volume(view, item);
  while (!needs_stale_ && !unsent_files_.empty() && bytes < kItemBytes) bytes += add_file(item);
  for (; !pages_.empty() && bytes < kItemBytes; pages_.pop_front()) {
    item.add_topic_pages(*pages_.front());
    bytes += pages_.front()->size();
  }
  more_ = needs_stale_ || !unsent_files_.empty() || !pages_.empty() || !dirty_volumes_.empty();
  item.set_more(more_);
  item.set_base(generation_);
  item.set_generation(++generation_);
  return item.SerializeAsString();
}

void AssignmentFeed::choose_files(rpc::AssignmentsItem& item) {
  unsent_files_.clear();
  for (const auto& [id, sent] : sent_) {
    const Files& files = sent_specs_.at(sent.spec);
    if (sent.needs_files) unsent_files_.insert(files.begin(), files.end());
  }
  std::erase_if(sent_files_, [&](const std::string& id) {
    const bool needed = unsent_files_.erase(id) != 0;
    if (!needed) item.add_remove_files(id);
    return !needed;
  });
}

// Sends the next unsent file, and returns the number of bytes added.
size_t AssignmentFeed::add_file(rpc::AssignmentsItem& item) {
  const auto next = unsent_files_.extract(unsent_files_.begin());
  rpc::AssignedFile* out = item.add_files();
  out->set_id(next.key());
  codec::encode(*next.mapped(), out->mutable_spec());
  sent_files_.insert(next.key());
  return out->ByteSizeLong();
}

void AssignmentFeed::choose_topics(const store::View& view, rpc::AssignmentsItem& item) {
  std::map<endpoints::Topic, uint64_t> wanted = {{endpoints::kDirectory, 0}, {ingress_, 0}};
  for (const auto& [id, sent] : sent_) {
    for (const model::NetworkAddress& address : sent.addresses) wanted[address.network] = 0;
  }
  for (const endpoints::Topic network : guest_networks_) wanted[network] = 0;
  std::erase_if(wanted, [&](const auto& one) { return is_withheld(view, one.first); });
  for (const auto& [topic, known] : topics_) {
    if (wanted.contains(topic)) {
      wanted[topic] = known;
    } else {
      item.add_closed_topics(codec::encode_id(topic));
    }
  }
  topics_ = std::move(wanted);
}

// Returns the number of bytes added.
size_t AssignmentFeed::add_task(const store::View& view, const store::Row<model::Task>& task,
                                rpc::AssignmentsItem& item) {
  size_t bytes = 0;
  const model::SpecKey key{task->service, task->spec_version};
  if (const auto [known, is_new] = sent_specs_.try_emplace(key); is_new) {
    const store::Row<model::ServiceSpec> spec = view.spec(key);
    SKEP_ASSERT(spec != nullptr, "a task's spec is in the store as long as the task");
    rpc::AssignedSpec* out = item.add_specs();
    out->set_service(codec::id_bytes(key.service.bits));
    out->set_version(key.version);
    codec::encode(spec->task, out->mutable_spec());
    codec::encode(spec->labels, out->mutable_service_labels());
    for (const model::FileKind* kind : model::kFileKinds) {
      for (const model::FileReference& reference : spec->task.container.*kind->references) {
        // The file of a task that has ended may be gone.
        if (auto file = store::file_of(view, *kind, reference)) known->second[reference.id] = file;
      }
    }
    bytes += out->ByteSizeLong();
  }
  proto::Task* out = item.add_upsert();
  codec::encode(*task, out);
  sent_[task->id] = sent_of(*task);
  return bytes + out->ByteSizeLong();
}

void AssignmentFeed::forget_unused_specs() {
  std::set<model::SpecKey> used;
  for (const auto& [id, sent] : sent_) used.insert(sent.spec);
  std::erase_if(sent_specs_, [&](const auto& spec) { return !used.contains(spec.first); });
}

}  // namespace skep::manager
