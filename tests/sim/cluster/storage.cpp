// The simulated storage of cluster volumes. Every simulated task writes, so the sharing modes none
// and onewriter both allow one task.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/storage.hpp"

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "tests/sim/cluster/names.hpp"

namespace skep::sim::cluster {

using model::StepOutcome;
using model::VolumeAction;
using model::VolumeFence;
using namespace std::chrono_literals;

Storage::Storage(Machines& machines, Fail fail)
    : machines_(machines),
      fail_(std::move(fail)),
      fence_(static_cast<VolumeFence>(std::min<uint64_t>(machines.random().below(5), 2))),
      failures_(100 * machines.random().below(3)) {}

void Storage::describe(model::NodeDescription& node) const {
  for (const std::string name : {kDiskDriver, kShareDriver}) {
    node.plugins.push_back({"Volume", name});
    node.cluster_drivers.push_back({name, name, "", name == kDiskDriver, fence_});
  }
}

Storage::Fence Storage::fence_of(size_t host, model::VolumeId volume) const {
  return {host, fence_ == VolumeFence::node ? model::VolumeId() : volume};
}

bool Storage::refuses(size_t host, model::VolumeId volume) const {
  return unplugged_.contains(host) || fences_.contains(fence_of(host, volume));
}

asio::awaitable<model::VolumeReport> Storage::perform(
    size_t host, std::shared_ptr<const model::ClusterVolume> volume, model::VolumeStep step) {
  Random& random = machines_.random();
  asio::steady_timer work(machines_.running()->loop,
                          machines_.draw(1ms, random.per_mille(30) ? 10s : 200ms));
  co_await work.async_wait(asio::use_awaitable);
  model::VolumeReport report{step, StepOutcome::failed, "the storage is down"};
  if (!random.per_mille(failures_)) {
    report = {step, apply(host, *volume, step)};
  } else if (step.action == VolumeAction::fence) {
    machines_.after(machines_.draw(0s, 30s), [=, this] { apply(host, *volume, step); });
  } else if (random.per_mille(500)) {
    apply(host, *volume, step);
  }
  co_return report;
}

StepOutcome Storage::apply(size_t host, const model::ClusterVolume& volume,
                           const model::VolumeStep& step) {
  const std::string& name = volume.spec.name;
  if (step.action == VolumeAction::stage && !stage(host, volume)) return StepOutcome::refused;
  if (step.action == VolumeAction::unstage || step.action == VolumeAction::discard) {
    machines_.note(What::storage, host, "unstages " + name);
    if (is_mounted(host, volume, {})) fail_(name + " is unstaged under a container");
    images_[volume.id].mappings.erase(host);
  } else if (step.action == VolumeAction::fence) {
    machines_.note(What::fence, host_of(step.node), "is fenced for " + name);
    if (fence_ == VolumeFence::none) fail_("a driver that can't fence was asked to");
    fences_.insert(fence_of(host_of(step.node), volume.id));
  } else if (step.action == VolumeAction::unfence) {
    machines_.note(What::storage, host, "lifts its fence for " + name);
    fences_.erase(fence_of(host, volume.id));
  } else if (step.action == VolumeAction::remove) {
    for (const auto& [holder, mapping] : images_[volume.id].mappings) {
      if (!refuses(holder, volume.id)) fail_(name + " is removed under " + host_name(holder));
    }
    images_.erase(volume.id);
  }
  check();
  return StepOutcome::done;
}

bool Storage::stage(size_t host, const model::ClusterVolume& volume) {
  if (refuses(host, volume.id)) return false;
  Image& image = images_[volume.id];
  image.spec = volume.spec;
  if (image.mappings.try_emplace(host).second)
    machines_.note(What::storage, host, "stages " + volume.spec.name);
  const bool for_one = volume.spec.scope == model::VolumeScope::single;
  for (auto& [other, mapping] : image.mappings) mapping.is_outdated |= for_one && other != host;
  return true;
}

bool Storage::mount(size_t host, const model::ClusterVolume& volume, model::TaskId task) {
  if (!stage(host, volume)) return false;
  images_[volume.id].mappings[host].tasks.insert(task);
  check();
  return true;
}

void Storage::unmount(model::TaskId task) {
  for (auto& [id, image] : images_) {
    for (auto& [host, mapping] : image.mappings) mapping.tasks.erase(task);
  }
}

bool Storage::is_mounted(size_t host, const model::ClusterVolume& volume,
                         model::TaskId task) const {
  const auto image = images_.find(volume.id);
  if (image == images_.end() || !image->second.mappings.contains(host)) return false;
  const std::set<model::TaskId>& tasks = image->second.mappings.at(host).tasks;
  return task ? tasks.contains(task) : !tasks.empty();
}

void Storage::lose_power(size_t host) {
  for (auto& [id, image] : images_) image.mappings.erase(host);
}

void Storage::check() {
  for (const auto& [id, image] : images_) {
    size_t writers = 0;
    for (const auto& [host, mapping] : image.mappings) {
      if (refuses(host, id)) continue;
      writers += mapping.tasks.size();
      if (mapping.is_outdated)
        fail_("two writers: " + host_name(host) + " can still write to " + image.spec.name);
    }
    if (writers > 1 && image.spec.sharing != model::VolumeSharing::all)
      fail_("two writers: several tasks have mounted " + image.spec.name);
  }
}

}  // namespace skep::sim::cluster
