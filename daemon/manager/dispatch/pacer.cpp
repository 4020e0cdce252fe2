// Decides which node gets the next message of assignments. The queues hold stream ids. Closing a
// stream leaves its id queued; the id is skipped when its turn comes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/pacer.hpp"

#include <algorithm>
#include <utility>

namespace skep::manager {
namespace {

std::vector<model::NodeId> nodes_of_volume(const store::Row<model::ClusterVolume>& volume) {
  if (!volume) return {};
  std::vector<model::NodeId> nodes = {volume->controller};
  for (const model::VolumeAttachment& one : volume->attachments) nodes.push_back(one.node);
  return nodes;
}

// Whether the change may affect the directory topic (the list of all networks and nodes) in any
// other way than by marking a node down.
bool is_directory_change(const store::RowChange& change) {
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    return !node->before || !node->after || node->before->status.state == model::NodeState::down ||
           node->after->status.state != model::NodeState::down;
  }
  if (const auto* network = std::get_if<store::Replaced<model::Network>>(&change))
    return !network->before || !network->after || network->before->spec != network->after->spec;
  return std::holds_alternative<store::Replaced<model::Cluster>>(change);
}

// Whether `change` tells a running task to stop, and that task may be a load balancer backend on
// one of the networks listed in `topics`.
bool stops_backend(const store::Replaced<model::Task>& change,
                   const std::set<endpoints::Topic>& topics, endpoints::Topic ingress) {
  const auto& [before, after] = change;
  if (!before || !after || !before->wanted() || after->wanted()) return false;
  const auto is_changed = [&](const auto& address) { return topics.contains(address.network); };
  return after->status.state == model::TaskState::running &&
         (topics.contains(ingress) || std::ranges::any_of(after->addresses, is_changed));
}

}  // namespace

Pacer::Pacer(const store::View& view, std::function<void()> wake)
    : sources_(view), wake_(std::move(wake)) {
  view.each<model::ClusterVolume>([this](const auto& row) { follow_volume({nullptr, row}); });
}

StreamId Pacer::open(model::NodeId node, TopicDigests held, std::function<void()> notify) {
  if (const auto old = stream_of_.find(node); old != stream_of_.end()) close(old->second);
  const StreamId id = stream_of_[node] = ++last_stream_;
  Stream& stream = streams_.try_emplace(id, sources_, id, node, std::move(held)).first->second;
  stream.notify = std::move(notify);
  for (auto at = volumes_.lower_bound({node, {}}); at != volumes_.end() && at->first == node; ++at)
    stream.feed.follow(
        store::Replaced<model::ClusterVolume>{nullptr, sources_.view.get(at->second)});
  opened_.queue.push_back(id);
  wake_();
  return id;
}

Pacer::Stream* Pacer::find(StreamId id) {
  const auto found = streams_.find(id);
  return found == streams_.end() ? nullptr : &found->second;
}

std::optional<std::string> Pacer::take(StreamId id) {
  return std::exchange(streams_.at(id).item, std::nullopt);
}

void Pacer::sent(StreamId id) {
  Stream* stream = find(id);
  if (!stream) return;
  unsent_bytes_ -= std::exchange(stream->unsent_bytes, 0);
  if (!std::exchange(stream->missed, false) && !stream->feed.more()) return;
  continued_.queue.push_back(id);
  wake_();
}

void Pacer::close(StreamId id) {
  if (!is_open(id)) return;
  const Stream& stream = closed_.emplace_back(streams_.extract(id)).mapped();
  unsent_bytes_ -= stream.unsent_bytes;
  unfinished_.erase(id);
  stream_of_.erase(stream.node);
  stream.notify();
  wake_();
}

void Pacer::follow(const std::vector<store::RowChange>& changes) {
  const endpoints::Index& index = sources_.endpoints.index();
  const bool urgent = index.busy() || std::ranges::any_of(changes, is_directory_change);
  note_topics(sources_.endpoints.follow(changes), urgent ? directory_ : deaths_);
  if (index.busy()) wake_();
  for (const store::RowChange& change : changes) {
    if (const auto* task = std::get_if<store::Replaced<model::Task>>(&change)) {
      const auto& [before, after] = *task;
      if (after) tell(after->node, change);
      if (before && (!after || before->node != after->node)) tell(before->node, change);
    } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
      if (node->after) tell(node->after->id, change);
    } else if (const auto* volume = std::get_if<store::Replaced<model::ClusterVolume>>(&change)) {
      follow_volume(*volume);
    }
  }
}

void Pacer::note_topics(const std::vector<endpoints::Topic>& topics, Lane& directory_lane) {
  if (topics.empty() || streams_.empty()) return;
  for (const endpoints::Topic topic : topics) {
    Round& round = (topic == endpoints::kDirectory ? directory_lane : endpoints_).next_round;
    round.topics.insert(topic);
    round.changed_at = ++clock_;
  }
  wake_();
}

void Pacer::follow_volume(const store::Replaced<model::ClusterVolume>& change) {
  for (const model::NodeId node : nodes_of_volume(change.before)) {
    volumes_.erase({node, change.before->id});
    tell(node, change);
  }
  for (const model::NodeId node : nodes_of_volume(change.after)) {
    volumes_.emplace(node, change.after->id);
    tell(node, change);
  }
}

void Pacer::tell(model::NodeId node, const store::RowChange& change) {
  const auto found = stream_of_.find(node);
  if (found == stream_of_.end()) return;
  const StreamId id = found->second;
  Stream& stream = streams_.at(id);
  if (!stream.feed.follow(change)) return;
  const auto* task = std::get_if<store::Replaced<model::Task>>(&change);
  Round& round = endpoints_.next_round;
  if (task && streams_.size() > kBatchItems &&
      stops_backend(*task, round.topics, sources_.endpoints.index().ingress())) {
    stream.feed.defer(task->after->id);
    round.stops.emplace_back(id, task->after->id);
  } else {
    enqueue(id, stream);
  }
}

void Pacer::enqueue(StreamId id, Stream& stream) {
  if (std::exchange(stream.queued, true)) return;
  tasks_.queue.push_back(id);
  wake_();
}

std::optional<std::chrono::milliseconds> Pacer::run_batch(base::MonoTime now) {
  constexpr std::chrono::milliseconds kAtOnce{0};
  const endpoints::Index& index = sources_.endpoints.index();
  closed_.resize(closed_.size() - std::min(closed_.size(), kBatchItems));
  if (index.busy()) note_topics(sources_.endpoints.follow({}), directory_);
  // Send nothing until the endpoint index is fully loaded. Nodes would take a partial list as
  // complete, and remove the endpoints that it lacks.
  if (!index.loaded()) return kAtOnce;
  bool ready = index.busy() || !closed_.empty();
  const auto lanes = {&continued_, &endpoints_, &tasks_, &opened_, &directory_, &deaths_};
  for (Lane* lane : lanes) ready = serve(*lane, now) || ready;
  if (ready) return kAtOnce;
  return std::ranges::all_of(lanes, &Lane::idle) ? std::nullopt : std::optional(kPause);
}

bool Pacer::Lane::idle() const {
  return queue.empty() && round.topics.empty() && round.stops.empty() && next_round.topics.empty();
}

bool Pacer::serve(Lane& lane, base::MonoTime now) {
  size_t items = 0;
  size_t bytes = 0;
  for (size_t visits = 0; !lane.idle() && unsent_bytes_ < kUnsentBytesMax; ++visits) {
    if (visits == kBatchVisits || items == kBatchItems || bytes >= kBatchBytes) return true;
    if (lane.queue.empty()) {
      advance_round(lane);
      continue;
    }
    const StreamId id = lane.queue.front();
    Stream* stream = find(id);
    const uint64_t changed_at = lane.round.changed_at;  // 0 in a lane without rounds
    const bool due = stream && (changed_at == 0 || stream->served_at < changed_at);
    const bool slowly = &lane == &opened_ && unfinished_.size() >= kUnfinishedMax;
    if (due && !(slowly ? slow_opening_ : lane.permits).take(now)) return false;
    lane.queue.pop_front();
    if (!due) continue;
    if (&lane == &tasks_) stream->queued = false;
    stream->served_at = clock_;
    stream->missed = stream->unsent_bytes > 0;
    if (stream->missed) continue;
    ++items;
    stream->item = stream->feed.next();
    if (!stream->item) continue;
    unfinished_.erase(id);
    if (stream->feed.more()) unfinished_.insert(id);
    stream->unsent_bytes = stream->item->size();
    unsent_bytes_ += stream->unsent_bytes;
    bytes += stream->unsent_bytes;
    stream->notify();
  }
  return false;
}

void Pacer::advance_round(Lane& lane) {
  Round& round = lane.round;
  if (!round.topics.empty()) {
    lane.queue = sources_.endpoints.readers(round.topics.extract(round.topics.begin()).value());
  } else if (!round.stops.empty()) {
    const auto [id, task] = round.stops.back();
    round.stops.pop_back();
    if (Stream* stream = find(id)) {
      stream->feed.release(task);
      enqueue(id, *stream);
    }
  } else {
    round = std::exchange(lane.next_round, {});
  }
}

}  // namespace skep::manager
