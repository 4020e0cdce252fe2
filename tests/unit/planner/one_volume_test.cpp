// One name is one volume: random stacks without labels are deployed, edited, drained, stopped, pruned and
// crashed, and no task ever sees other files than its mount's last writer has left.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <catch2/catch.hpp>
#include <random>

#include "core/data/changes.hpp"
#include "core/data/check.hpp"
#include "core/data/left_data.hpp"
#include "core/data/prunes.hpp"
#include "core/requests/stack_requests.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;
using model::TaskState;
using skep::test::World;

namespace {

constexpr size_t kNodes = 3;
constexpr const char* kImageVolume = "/image";
constexpr const char* kReadPath = "/srv/tunes";  // only a person writes to it

// Plays the users and the nodes. Each write leaves a new number in a folder, which is all that it holds.
class VolumeDay {
 public:
  explicit VolumeDay(uint64_t seed) : random_(seed) {}

  void run() {
    using Step = void (VolumeDay::*)();
    constexpr Step kSteps[] = {&VolumeDay::deploy, &VolumeDay::deploy,      &VolumeDay::edit,
                               &VolumeDay::edit,   &VolumeDay::write,       &VolumeDay::write,
                               &VolumeDay::write,  &VolumeDay::drain,       &VolumeDay::lose,
                               &VolumeDay::stop,   &VolumeDay::remove,      &VolumeDay::prune,
                               &VolumeDay::crash,  &VolumeDay::make_by_hand};
    for (int step = 0; step < 60; ++step) {
      (this->*kSteps[below(std::size(kSteps))])();
      for (size_t rounds = below(4); rounds > 0; --rounds) obey(std::chrono::seconds(below(20)));
    }
    for (size_t node = 0; node < kNodes; ++node) {
      if (down_.erase(node) > 0) world_.regain(node);
      REQUIRE(world_.set_availability(node, model::NodeAvailability::active));
    }
    for (int round = 0; round < 30; ++round) obey(std::chrono::seconds(10));
    view().each_service([&](const store::Row<model::Service>& service) {
      uint64_t wanted = model::concurrent_tasks(*view().spec_of(*service));
      for (const auto& task : world_.tasks(service->id)) {
        if (!task->wanted() || task->node) continue;
        say(task->service_name + ": " + task->status.error());
        wanted -= has_files_apart(*task);
      }
      expect(world_.running(service->id) == wanted, service->name + " doesn't run");
    });
  }

  size_t starts_with_data = 0, refusals = 0;

 private:
  using Place = std::pair<size_t, std::string>;  // a node, and a volume's name or a path
  using File = std::vector<model::ServiceSpec>;
  struct Use {
    Place place;
    std::string key;  // all uses with one key must see the same; empty: a label allows anything
    bool writes = true;
  };

  size_t below(size_t limit) { return random_() % limit; }
  const store::View& view() const { return world_.store(); }
  void say(const std::string& text) { story_ += text + "\n"; }
  void expect(bool holds, const std::string& what) {
    if (!holds) FAIL(story_ << what);
  }

  // --- files

  std::string some_stack() { return below(2) == 0 ? "shop" : "blog"; }

  model::Mount some_mount(const std::string& target) {
    const size_t kind = below(7);
    if (kind == 6) return {model::MountType::bind, kReadPath, target, /*read_only=*/true};
    if (kind < 4)
      return {model::MountType::volume, fmt::format("data{}", below(5)), target, below(5) == 0};
    return {model::MountType::bind, kind == 4 ? "/srv/media" : "/srv/media/new", target};
  }

  model::ServiceSpec some_service(const std::string& name) {
    model::ServiceSpec spec = World::spec(name, 1 + below(3));
    std::vector<model::Mount>& mounts = spec.task.container.mounts;
    const size_t kind = below(8);
    if (kind == 0 || kind == 1) {
      spec.task.placement.emplace().max_replicas_per_node = 1;
      mounts = {{model::MountType::volume, name + "_own", "/own"}};
    } else if (kind == 2) {
      spec.labels["skep.volumes"] = "move";
      mounts = {{model::MountType::volume, name + "_cache", "/cache"}};
    } else if (kind == 3 || kind == 4) {
      spec.task.container.image = "with-volume";
    } else {
      mounts = {some_mount("/a")};
      if (kind == 7) mounts.push_back(some_mount("/b"));
    }
    if (below(3) == 0) spec.update.emplace().order = model::UpdateOrder::start_first;
    return spec;
  }

  // The folder on a node's disk. A path is one tree with those inside it.
  static std::string folder_of(const std::string& source) {
    return source.starts_with("/srv/media") ? "/srv/media" : source;
  }

  std::vector<Use> uses_of(const model::Task& task) const {
    const size_t node = world_.index_of(task.node);
    const store::Row<model::ServiceSpec> spec = view().spec_of(task);
    std::vector<Use> uses;
    bool has_image_volume = spec->task.container.image == "with-volume";
    for (const model::Mount& mount : spec->task.container.mounts) {
      std::string key = folder_of(mount.source);
      if (mount.target == "/own") key += task.slot.str();
      uses.push_back(
          {{node, folder_of(mount.source)}, mount.target == "/cache" ? "" : key, !mount.read_only});
      has_image_volume &= mount.target != kImageVolume;
    }
    if (has_image_volume) uses.push_back({{node, image_volume_of(task)}, image_volume_of(task)});
    return uses;
  }

  static std::string image_volume_of(const model::Task& task) {
    return model::anonymous_volume_name(model::anonymous_volume_prefix(task), kImageVolume);
  }

  // While an update adds a mount, an old task may first write to its anonymous volume, on a node that lacks the
  // files of that mount. Its replica can have both on no node, and waits for a person.
  bool has_files_apart(const model::Task& task) {
    const std::vector<model::Mount>& mounts = view().spec_of(task)->task.container.mounts;
    if (mounts.empty() || mounts[0].target == kImageVolume) return false;
    const std::string own = image_volume_of(task);
    for (size_t node = 0; node < kNodes && last_[own] != 0; ++node) {
      if (disks_[{node, own}] == last_[own])
        return !data::at(view(), world_.node(node), mounts[0].source);
    }
    return false;
  }

  // --- users

  // Does what the API does for a deploy.
  void send(const std::string& stack, const File& file) {
    model::StackChange change{.stack = stack, .services = file};
    for (const auto& present : requests::read_stack(view(), stack).services) {
      if (std::ranges::count(file, present.first, &model::ServiceSpec::name) == 0)
        change.removed.push_back(present.first);
    }
    data::Sightings seen;
    for (const auto& [place, number] : disks_) {
      if (!down_.contains(place.first) && (number != 0 || place.second != kReadPath))
        seen[place.second][world_.node(place.first)] = data::Sighting::files;
    }
    seen["/srv/media/new"] = seen["/srv/media"];
    std::erase_if(seen, [](const auto& one) { return one.second.empty(); });
    std::vector<model::VolumeNews> news;
    const auto admit = [&]() -> Status {
      SKEP_TRY(requests::plan_deploy(view(), change));
      store::Draft after(view());
      SKEP_TRY(requests::change_stack(after, change, world_.ids(), world_.now()));
      for (const model::ServiceSpec& spec : file) {
        std::vector<std::string> image_volumes;
        if (spec.task.container.image == "with-volume") image_volumes.emplace_back(kImageVolume);
        SKEP_TRY(data::check_nothing_is_left(view(), data::succession_of(view(), spec, file), seen,
                                             image_volumes));
        const store::Row<model::Service> present = view().service_by_name(spec.name);
        SKEP_TRY_ASSIGN(const auto more,
                        data::admit_mounts(
                            after, present ? view().spec_of(*present).get() : nullptr,
                            *after.spec_of(*after.service_by_name(spec.name)), seen, world_.ids()));
        news.insert(news.end(), more.begin(), more.end());
      }
      return {};
    };
    const Status admitted = admit();
    for (const model::ServiceSpec& spec : file) {
      std::string text = fmt::format("  {} x{} {}", spec.name, model::concurrent_tasks(spec),
                                     spec.task.container.image);
      for (const model::Mount& mount : spec.task.container.mounts)
        text += " " + mount.source + ":" + mount.target + (mount.read_only ? ":ro" : "");
      say(text);
    }
    say("deploy: " + test::outcome(admitted));
    refusals += !admitted;
    if (!admitted) return;
    for (const model::ServiceSpec& spec : file) expect_nothing_left(spec, file, seen);
    for (const model::VolumeNews& one : news)
      REQUIRE(world_.ask(data::note, one, world_.ids(), world_.now()));
    REQUIRE(world_.ask(requests::change_stack, change, world_.ids(), world_.now()));
    files_[stack] = file;
  }

  // A new, empty volume never takes the place of what a running task has written.
  void expect_nothing_left(const model::ServiceSpec& spec, const File& file,
                           const data::Sightings& seen) {
    for (const auto& [id, task] : running_) {
      const store::Row<model::Service> service = view().service(task.service);
      if (task.service_name != spec.name || !service ||
          task.spec_version != service->spec_version || !task.status.unwritten_folders.empty())
        continue;
      const std::vector<model::Mount>& old = view().spec_of(task)->task.container.mounts;
      for (const model::Mount& mount : spec.task.container.mounts) {
        const auto former = std::ranges::find(old, mount.target, &model::Mount::target);
        if (former == old.end() ? mount.target != kImageVolume : former->read_only) continue;
        const std::string name = former == old.end() ? image_volume_of(task) : former->source;
        const bool is_kept = std::ranges::any_of(file, [&](const model::ServiceSpec& one) {
          return std::ranges::count(one.task.container.mounts, name, &model::Mount::source) > 0;
        });
        expect(is_kept || mount.read_only || seen.contains(mount.source) ||
                   !data::named(view(), mount.source).empty() || last_[folder_of(name)] == 0,
               spec.name + " leaves " + name);
      }
    }
  }

  void deploy() {
    const std::string stack = some_stack();
    File file = files_[stack];
    if (file.size() < 3) file.push_back(some_service(fmt::format("{}_{}", stack, ++serial_)));
    send(stack, file);
  }

  void edit() {
    const std::string stack = some_stack();
    File file = files_[stack];
    if (file.empty()) return;
    model::ServiceSpec& spec = file[below(file.size())];
    std::vector<model::Mount>& mounts = spec.task.container.mounts;
    const size_t kind = below(5);
    if (kind == 4 && mounts.empty()) mounts = {some_mount("/a")};
    if (kind == 0) spec.task.container.env = {fmt::format("EDIT={}", ++serial_)};
    if (kind == 1 && spec.task.container.image != "with-volume")
      spec.mode = model::Replicated{below(4)};
    if (kind == 2 && mounts.empty()) mounts = {some_mount(kImageVolume)};
    if (kind == 3 && !mounts.empty() && mounts[0].target == "/a") mounts[0] = some_mount("/a");
    send(stack, file);
  }

  void stop() {
    const std::string stack = some_stack();
    for (const auto& [name, service] : requests::read_stack(view(), stack).services)
      REQUIRE(world_.scale(service->id, 0));
    say("stop " + stack);
  }

  void remove() {
    const std::string stack = some_stack();
    for (const auto& [name, service] : requests::read_stack(view(), stack).services)
      REQUIRE(world_.remove(service->id));
    say("remove " + stack);
  }

  void drain() {
    const size_t node = below(kNodes);
    const bool is_drained = view().node(world_.node(node))->is_drained();
    say(fmt::format("{} node{}", is_drained ? "activate" : "drain", node + 1));
    REQUIRE(world_.set_availability(
        node, is_drained ? model::NodeAvailability::active : model::NodeAvailability::drain));
  }

  // Its node is never down while the managers have no row for it, because nobody could know of it then.
  void make_by_hand() {
    const Place place{kNodes - 1, below(3) == 0 ? kReadPath : fmt::format("data{}", below(5))};
    const auto mounts_it = [&](const auto& user) {
      return std::ranges::count(view().spec_of(user)->task.container.mounts, place.second,
                                &model::Mount::source) > 0;
    };
    if (last_[place.second] != 0 || !data::named(view(), place.second).empty() ||
        view().first<model::Service>(mounts_it) || view().first<model::Task>(mounts_it))
      return;
    last_[place.second] = disks_[place] = ++serial_;
    say("fill " + place.second + " by hand");
  }

  void prune() {
    const size_t node = below(kNodes);
    if (down_.contains(node)) return;
    data::Marks marks;
    for (const auto& [place, number] : disks_) {
      const data::DataRow row = data::at(view(), world_.node(node), place.second);
      if (place.first == node && !model::names_a_bind(place.second))
        marks[place.second].id = row ? row->id : model::DataId();
    }
    for (const auto& [id, uses] : mounted_) {
      for (const Use& use : uses) {
        if (use.place.first == node) marks.erase(use.place.second);
      }
    }
    const data::Needs needs = data::needed_volumes(view(), world_.node(node), marks);
    for (const auto& [name, mark] : marks) {
      if (needs.contains(name)) continue;
      // Once the first member's data is deleted, a single replica rightly gets what is left under that name.
      if (name.ends_with("_own") && !is_wanted(name) && disks_[{node, name}] == last_[name + "1"])
        continue;
      say(fmt::format("prune {} on node{}", name, node + 1));
      const uint64_t number = disks_.extract({node, name}).mapped();
      for (auto& [key, last] : last_) {
        if (last == number && !is_wanted(key)) last = 0;
      }
      const model::VolumeNews news{model::VolumeNews::Kind::removed,
                                   {.name = name, .node = world_.node(node)}};
      expect(world_.ask(data::note, news, world_.ids(), world_.now()).has_value(), "it is in use");
    }
  }

  // Whether a service that exists has the data of `key`, even if it is stopped.
  bool is_wanted(const std::string& key) const {
    return view().first<model::Service>([&](const model::Service& service) {
      const std::vector<model::Mount>& mounts = view().spec_of(service)->task.container.mounts;
      if (mounts.empty()) return key.starts_with(service.name + ".");
      return std::ranges::any_of(mounts,
                                 [&](const auto& one) { return key.starts_with(one.source); });
    }) != nullptr;
  }

  // --- nodes

  void write_in(model::TaskId task) {
    const std::vector<Use>& uses = mounted_.at(task);
    if (uses.empty()) return;
    const Use& use = uses[below(uses.size())];
    // With start-first, two tasks may each have an unwritten anonymous volume for a moment.
    const model::Task& own = running_.at(task);
    const auto is_twin = [&](const auto& other) {
      return other.first != task && image_volume_of(other.second) == use.key;
    };
    if (!use.writes || (view().spec_of(own)->update && disks_[use.place] == 0 &&
                        std::ranges::any_of(running_, is_twin)))
      return;
    last_[use.key] = disks_[use.place] = ++serial_;
    say(fmt::format("{} writes {} to {}", model::task_name(running_.at(task)), serial_, use.key));
  }

  std::optional<model::TaskId> some_task() {
    if (running_.empty()) return std::nullopt;
    return std::next(running_.begin(), static_cast<long>(below(running_.size())))->first;
  }

  // The node looks at once. A write in the seconds between two looks is a limit that the manual states.
  void write() {
    const std::optional<model::TaskId> task = some_task();
    if (!task) return;
    write_in(*task);
    report(*task, TaskState::running);
  }

  void report(model::TaskId id, TaskState state) {
    model::Task& task = running_.at(id);
    task.status = {.state = state, .container = model::ContainerStatus{"id", 1, 0}};
    for (const Use& use : mounted_.at(id)) {
      if (use.key != image_volume_of(task)) continue;
      (disks_[use.place] != 0 ? task.status.anonymous_volumes : task.status.unwritten_folders)
          .push_back(use.key);
    }
    if (view().task(id)) world_.report_status(task, task.status);
    if (state == TaskState::running) return;
    running_.erase(id);
    mounted_.erase(id);
  }

  void crash() {
    const std::optional<model::TaskId> task = some_task();
    if (!task) return;
    say(model::task_name(running_.at(*task)) + " crashes");
    write_in(*task);
    report(*task, TaskState::failed);
  }

  void lose() {
    const size_t node = below(kNodes - 1);
    say(fmt::format("node{} is {}", node + 1, down_.contains(node) ? "back" : "down"));
    if (down_.erase(node) > 0) return world_.regain(node);
    down_.insert(node);
    world_.lose(node);
    std::erase_if(running_, [&](const auto& one) { return one.second.node == world_.node(node); });
    std::erase_if(mounted_, [&](const auto& one) { return !running_.contains(one.first); });
  }

  void step(const model::Task& task) {
    if (running_.contains(task.id)) {
      if (task.wanted()) return;
      // With start-first, the two tasks have run side by side by the user's choice.
      if (!view().spec_of(task)->update && below(2) == 0) write_in(task.id);
      return report(task.id, TaskState::shutdown);
    }
    if (!task.wanted()) return world_.report(task, TaskState::shutdown);
    if (task.status.state == TaskState::running) return world_.report(task, TaskState::failed);
    if (task.desired == TaskState::ready) return world_.report(task, TaskState::ready);
    say(fmt::format("{} starts on node{}", model::task_name(task), world_.index_of(task.node) + 1));
    running_[task.id] = task;
    for (const Use& use : mounted_[task.id] = uses_of(task)) {
      disks_.try_emplace(use.place);
      starts_with_data += !use.key.empty() && last_[use.key] != 0;
    }
    report(task.id, TaskState::running);
  }

  void obey(model::Nanoseconds time) {
    std::vector<model::TaskId> ids;
    view().each<model::Task>([&](const store::Row<model::Task>& task) { ids.push_back(task->id); });
    std::ranges::shuffle(ids, random_);
    for (const model::TaskId id : ids) {
      const store::Row<model::Task> task = view().task(id);
      if (task && task->node && !task->ended() && !down_.contains(world_.index_of(task->node)))
        step(*task);
      check();
    }
    world_.pass(time);
  }

  void check() {
    const Status sound = data::check(view());
    expect(sound.has_value(), test::message_of(sound));
    for (const auto& [id, uses] : mounted_) {
      for (const Use& use : uses) {
        if (use.key.empty() || disks_[use.place] == last_[use.key]) continue;
        FAIL(story_ << model::task_name(running_.at(id)) << " sees " << disks_[use.place] << " in "
                    << use.key << ", not " << last_[use.key]);
      }
    }
  }

  std::mt19937_64 random_;
  World world_{kNodes};
  std::string story_;
  uint64_t serial_ = 0;
  std::map<std::string, File> files_;     // by stack
  std::map<Place, uint64_t> disks_;       // 0: empty
  std::map<std::string, uint64_t> last_;  // by Use::key
  std::set<size_t> down_;
  std::map<model::TaskId, model::Task> running_;
  std::map<model::TaskId, std::vector<Use>> mounted_;  // for each of `running_`
};

}  // namespace

TEST_CASE("no task sees other files than its mount's last writer has left") {
  const char* const asked = std::getenv("SKEP_SEEDS");
  const uint64_t seeds = asked != nullptr ? std::stoull(asked) : 60;
  size_t starts_with_data = 0, refusals = 0;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    INFO("seed " << seed);
    VolumeDay day(seed);
    day.run();
    starts_with_data += day.starts_with_data;
    refusals += day.refusals;
  }
  CHECK(starts_with_data > 3 * seeds);
  CHECK(refusals > 0);
}

TEST_CASE("a new volume that is elsewhere than the files of an old bind is refused") {
  VolumeDay(2234).run();
}
