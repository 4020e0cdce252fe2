// Downloads, tries and removes the cluster's plugins. Each round looks at all orders, and skips those that it
// has answered.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/installed_plugins.hpp"

#include "core/base/text.hpp"
#include "core/rules/platforms.hpp"
#include "core/rules/plugins.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/plugin.hpp"

namespace skep::membership {
namespace {

using Verdict = model::PluginOutcome::State;

constexpr std::chrono::seconds kReadyWaitMax{30};  // for a driver that says that it isn't ready yet
constexpr std::chrono::milliseconds kTrialProbePause{250};
constexpr int kDownloadAttempts = 5;  // that outlasts an election
constexpr std::chrono::seconds kDownloadPause{3};
constexpr std::chrono::seconds kRepeatPause{15};  // after a failure that may pass

// The release to start if the file of `next` is damaged. That has another file, and isn't one that the
// administrator has left by going back.
HeldRelease fallback_for(const HeldRelease& next, const HeldPlugin& before) {
  if (next.image == before.current.image) return before.previous;
  return next.image == before.previous.image ? HeldRelease() : before.current;
}

}  // namespace

InstalledPlugins::InstalledPlugins(const asio::any_io_executor& loop, const base::Config& config,
                                   OpenDownload open_download, std::function<void()> changed)
    : config_(config),
      open_download_(std::move(open_download)),
      changed_(std::move(changed)),
      held_(HeldPlugins::read(config.data_dir)),
      saved_(held_),
      woken_(loop) {}

void InstalledPlugins::take(std::vector<model::PluginOrder> orders) {
  // The chosen balancer may be one of the others.
  std::ranges::stable_partition(orders,
                                [](const auto& one) { return one.name != model::kBalancerChoice; });
  orders_ = std::move(orders);
  outdated_ = true;
  woken_.notify();
}

void InstalledPlugins::retry() {
  std::erase_if(answers_,
                [](const auto& one) { return one.second.outcome.state != Verdict::loaded; });
  for (auto& [name, one] : answers_) one.may_repeat = true;
  outdated_ = true;
  woken_.notify();
}

std::vector<model::PluginOutcome> InstalledPlugins::outcomes() const {
  std::vector<model::PluginOutcome> all;
  for (const auto& [name, one] : answers_) all.push_back(one.outcome);
  return all;
}

void InstalledPlugins::answer(model::PluginOutcome outcome, bool may_repeat) {
  Answer& stored = answers_[outcome.name];
  if (outcome.state == Verdict::failed && outcome != stored.outcome)
    base::log_error("drivers", "plugin " + outcome.name + ": " + outcome.reason);
  stored = {std::move(outcome), may_repeat};
  changed_();
}

asio::awaitable<void> InstalledPlugins::fall_back(drivers::DriverSet& drivers) {
  for (auto& [name, plugin] : held_.by_name) {
    const std::optional<drivers::DriverState> state = drivers.state(name);
    if (!state || !state->installed || !state->refused || plugin.previous.revision == 0) continue;
    const Status loaded = co_await drivers.apply(held_.config_of(name, plugin.previous, config_),
                                                 drivers::DriverSet::Wait::briefly);
    if (loaded) std::swap(plugin.current, plugin.previous);
  }
}

asio::awaitable<void> InstalledPlugins::run(drivers::DriverSet& drivers, agent::Agent& agent) {
  drivers_ = &drivers;
  agent_ = &agent;
  for (;;) {
    const auto may_repeat = [](const auto& one) { return one.second.may_repeat; };
    if (!outdated_ &&
        (held_.by_name != saved_.by_name || std::ranges::any_of(answers_, may_repeat))) {
      co_await woken_.changed_within(kRepeatPause);
    } else if (!outdated_) {
      co_await woken_.changed();
    }
    outdated_ = false;
    if (!orders_) continue;
    if (Result<base::Config> fresh = base::load_config(config_.path)) config_ = std::move(*fresh);
    // The orders may change during a trial, so each is read just before its turn.
    for (size_t at = 0; at < orders_->size(); ++at) co_await follow((*orders_)[at]);
    if (!outdated_) co_await remove_unordered();
    if (const Status saved = co_await save(); !saved)
      base::log_warning("drivers", saved.error().message);
  }
}

// Why this node doesn't take the plugin; empty if it does.
std::string InstalledPlugins::why_not(const model::PluginOrder& order) const {
  const std::string &name = order.name, &balancer = order.release.version;
  if (name == model::kBalancerChoice && !config_.names_balancers &&
      !config_.plugins.contains(balancer))
    return why_declined(config_, balancer);
  if (std::string why = why_declined(config_, name); !why.empty()) return why;
  for (const drivers::DriverState& other : drivers_->states()) {
    if (other.name == name ? other.id != name && !other.refused : other.id == name)
      return "it has the driver " + other.name + " of its own";
    if (!other.installed && !other.shipped && other.name != name &&
        model::driver_kind(other.interfaces) == order.kind &&
        model::served_name(order.kind, other.name) == model::served_name(order.kind, name))
      return "its own driver " + other.name + " goes by the same name";
  }
  const auto named = config_.network_drivers.find(model::network_driver_name(name));
  if (order.kind == model::DriverKind::network && named != config_.network_drivers.end() &&
      named->second != name)
    return "its skepd.toml gives the name " + named->first + " to " + named->second;
  return {};
}

// Whether the held release of the plugin is at work.
bool InstalledPlugins::runs(const std::string& name) const {
  if (!held_.by_name.contains(name)) return false;
  if (name == model::kBalancerChoice)
    return drivers_->lb_choice().name == held_.by_name.at(name).current.version;
  const std::optional<drivers::DriverState> state = drivers_->state(name);
  return state && state->installed && !state->refused;
}

asio::awaitable<void> InstalledPlugins::follow(model::PluginOrder order) {
  const std::string name = order.name;
  const bool is_choice = name == model::kBalancerChoice;
  model::PluginOutcome outcome{name, order.release.revision};
  if (const std::string why = why_not(order); !why.empty()) {
    const Status unloaded = co_await unload(name);
    outcome.state = unloaded ? Verdict::declined : Verdict::failed;
    outcome.reason = unloaded ? why : why + ", but " + unloaded.error().message;
    co_return answer(outcome, /*may_repeat=*/!unloaded);
  }
  if (!order.release || (order.keeps && (is_choice ? held_.by_name.contains(name) : runs(name))))
    co_return;
  if (const auto last = answers_.find(name); last != answers_.end()) {
    const auto& [before, may_repeat] = last->second;
    if (before.revision == outcome.revision && before.state != Verdict::declined && !may_repeat)
      co_return;
  }
  if (runs(name) && held_.by_name.at(name).current.revision == outcome.revision) {
    answer(outcome);
    if (is_choice) co_return;
    const Result<HeldRelease> mended = co_await download(order);  // only if its file is damaged
    if (!mended) base::log_warning("drivers", "plugin " + name + ": " + mended.error().message);
    co_return;
  }

  const bool ran = runs(name);
  Result<HeldRelease> release = HeldRelease{outcome.revision, order.release.version};
  for (int attempt = 1; !is_choice; ++attempt) {
    release = co_await download(order);
    if (release || release.error().kind != ErrorKind::unavailable || attempt == kDownloadAttempts)
      break;
    co_await async::sleep_for(kDownloadPause);
  }
  const Status tried = release ? co_await try_release(order, *release) : fail(release.error());
  if (!tried) {
    outcome.state = Verdict::failed;
    outcome.reason = tried.error().message;
    if (release && !is_choice)  // its path is two hashes
      outcome.reason = model::replace_all(
          outcome.reason, held_.config_of(name, *release, config_).path, "its file");
  }
  answer(outcome, /*may_repeat=*/!tried && (!release || (!ran && !is_choice)));
}

asio::awaitable<Result<HeldRelease>> InstalledPlugins::download(model::PluginOrder order) {
  using Check = image_store::ImageFolders::Check;
  if (!folders_) folders_.emplace(held_.folder());
  const model::PluginRelease& wanted = order.release;
  HeldRelease release{wanted.revision, wanted.version, wanted.image, wanted.settings};
  if (const auto own = held_.by_name.find(order.name); own != held_.by_name.end()) {
    for (const HeldRelease* one : {&own->second.current, &own->second.previous}) {
      if (one->image == wanted.image) release.file = one->file;
    }
  }
  if (!release.file.empty()) {
    SKEP_CO_TRY_ASSIGN(const bool is_whole,
                       co_await folders_->find(release.image, release.file, Check::content));
    if (is_whole) co_return release;
  }
  const std::string architecture =
      model::normal_architecture(agent::describe_node("").platform.architecture);
  const model::PlatformManifest* platform = model::manifest_for(order.image, architecture);
  if (!platform)
    co_return fail(ErrorKind::invalid,
                   "it has no file for " + architecture + "; install it with one");
  SKEP_CO_TRY_ASSIGN(image_store::ImageDownload from, open_download_(order.image));
  SKEP_CO_TRY_ASSIGN(const std::vector<drivers::Blob> blobs, co_await from.blobs(*platform));
  if (blobs.size() != 3)
    co_return fail(ErrorKind::invalid, "its image must have exactly one layer");
  const drivers::Blob& file = blobs[1];  // between the config and the manifest
  const image_store::ImageDownload::Store store = [&](drivers::Source source) {
    return folders_->write(release.image, file,
                           std::bind_front(&image_store::copy_pieces, std::move(source)));
  };
  SKEP_CO_TRY_ASSIGN(const bool is_here,
                     co_await folders_->find(release.image, file.digest, Check::content));
  if (!is_here) SKEP_CO_TRY(co_await from.copy(file, store));
  release.file = file.digest;
  co_return release;
}

// Succeeds once the wanted balancer carries the traffic. If the old one is dead and can't be released yet, the
// node reports its frozen rules.
asio::awaitable<Status> InstalledPlugins::swap_balancer() {
  const Status swapped = co_await drivers_->reload_balancers();
  co_return !swapped && swapped.error().kind == ErrorKind::conflict ? Status() : swapped;
}

// Makes `release` the one that runs. Requires: it is held_'s current one.
asio::awaitable<Status> InstalledPlugins::load(std::string name, HeldRelease release,
                                               bool is_fallback) {
  if (name == model::kBalancerChoice) co_return co_await swap_balancer();
  drivers::PluginConfig config = held_.config_of(name, release, config_);
  config.is_fallback = is_fallback;
  co_return co_await drivers_->apply(std::move(config));
}

// Fails with `unavailable` if the driver isn't ready, and otherwise if waiting won't help. `restarts` is its
// count when the trial began.
Status InstalledPlugins::check_health(const std::string& name, uint64_t restarts) const {
  const std::optional<drivers::DriverState> state = drivers_->state(name);
  if (!state) return fail(ErrorKind::not_found, "this node has no driver " + name);
  if (state->refused) return fail(ErrorKind::invalid, state->refused->message);
  if (state->run.state != drivers::RunState::serving && state->run.last_loss.empty())
    return fail(ErrorKind::unavailable, state->run.reason);
  if (state->run.restarts != restarts || state->run.state != drivers::RunState::serving)
    return fail(ErrorKind::internal, "its process was lost: " + state->run.last_loss);
  if (state->probe == drivers::ProbeState::broken)
    return fail(ErrorKind::internal, "it is broken: " + state->reason);
  if (state->probe != drivers::ProbeState::ready)
    return fail(ErrorKind::unavailable, "it isn't ready: " + state->reason);
  return agent_->use_of(*drivers_->plugin(name).value()).restored;
}

// Waits until the driver is ready, and has stayed so for `monitor`.
asio::awaitable<Status> InstalledPlugins::watch(std::string name, model::Nanoseconds monitor) {
  const uint64_t restarts = drivers_->state(name).value_or(drivers::DriverState()).run.restarts;
  const base::MonoTime give_up_at = base::mono_time() + kReadyWaitMax;
  std::optional<base::MonoTime> ready_since;
  for (;;) {
    co_await drivers_->probe(name);
    const Status health = check_health(name, restarts);
    const base::MonoTime now = base::mono_time();
    if (health && !ready_since) ready_since = now;
    const bool may_come = !health && !ready_since && health.error().kind == ErrorKind::unavailable;
    if (health ? now - *ready_since >= monitor : !may_come || now > give_up_at) co_return health;
    co_await async::sleep_for(kTrialProbePause);
  }
}

// Fails if the driver on trial is ready, but no substitute for `old`, or if it `is_new` on this node, for the one that
// has left its volumes.
Status InstalledPlugins::check_successor(const std::optional<drivers::DriverState>& old,
                                         const std::string& name, bool is_new) const {
  const drivers::DriverState now = drivers_->state(name).value_or(drivers::DriverState());
  if (is_new && !now.run.refusal.empty()) return fail(ErrorKind::precondition, now.run.refusal);
  if (old && !old->private_tunnel && old->probe == drivers::ProbeState::ready &&
      now.private_tunnel && drivers_->lb_choice().name == name)
    return fail(ErrorKind::precondition,
                "it has lost the capability common_tunnel; choose another balancer first");
  return {};
}

asio::awaitable<Status> InstalledPlugins::try_release(model::PluginOrder order,
                                                      HeldRelease release) {
  const std::string name = order.name;
  const bool is_choice = name == model::kBalancerChoice;
  const std::string driver = is_choice ? release.version : name;
  if (is_choice)
    SKEP_CO_TRY(co_await watch(driver, {}));  // or the list's next balancer would be chosen
  const HeldPlugin before = held_.by_name[name];
  const bool ran = runs(name);
  HeldRelease same = before.current;
  same.revision = release.revision;
  held_.by_name[name] = {release, fallback_for(release, before)};
  const std::optional<drivers::DriverState> old = drivers_->state(name);

  const bool is_unchanged = ran && same == release;
  const Status loaded =
      is_unchanged ? Status() : co_await load(name, release, /*is_fallback=*/false);
  Status done = loaded;
  if (done && !is_choice &&
      model::driver_kind(drivers_->state(name).value().interfaces) != order.kind)
    done = fail(ErrorKind::invalid, "its file is another kind of driver");
  if (done)
    done = co_await watch(driver, is_unchanged ? model::Nanoseconds() : order.release.monitor);
  if (done && !is_choice)
    done = check_successor(ran ? old : std::nullopt, name, before.current.revision == 0);
  if (done && !runs(name))
    done = fail(ErrorKind::precondition, "the node uses " + drivers_->lb_choice().name);
  if (done) done = co_await save();
  if (done) co_return done;

  held_.by_name[name] = before;
  Status back;
  if (before.current.revision == 0 && !is_choice) {
    back = co_await unload(name);
    if (!back) held_.by_name[name] = {release};
  } else {
    if (before.current.revision == 0) held_.by_name.erase(name);
    if (loaded || is_choice) back = co_await load(name, before.current, /*is_fallback=*/true);
  }
  if (!back) done.error().message += "; the node can't go back: " + back.error().message;
  co_return done;
}

// Stops the plugin, and forgets its releases. Errors: busy.
asio::awaitable<Status> InstalledPlugins::unload(std::string name) {
  const std::optional<drivers::DriverState> state = drivers_->state(name);
  if (state && state->installed && !config_.plugins.contains(name)) {
    if (drivers_->lb_choice().name == name) SKEP_CO_TRY(co_await swap_balancer());
    const Result<drivers::Plugin*> plugin = drivers_->plugin(name);
    if (drivers_->lb_choice().name == name || (plugin && agent_->use_of(**plugin).is_busy))
      co_return fail(ErrorKind::busy,
                     "it stays loaded while a container, a network or the traffic uses it");
    co_await drivers_->remove(name);
  }
  if (held_.by_name.erase(name) > 0 && name == model::kBalancerChoice)
    co_return co_await swap_balancer();
  co_return Status();
}

asio::awaitable<void> InstalledPlugins::remove_unordered() {
  const auto is_ordered = [this](const std::string& name) {
    return std::ranges::count(*orders_, name, &model::PluginOrder::name) > 0;
  };
  std::map<std::string, std::string> problems;
  for (const auto& [name, section] : config_.cluster_plugin_sections) {
    if (section && !is_ordered(name))
      problems[name] = "its section in skepd.toml has no path, and the cluster has no such plugin";
  }
  std::vector<std::string> names = {
      model::kBalancerChoice};  // first, so that its balancer becomes free
  for (const auto& [name, plugin] : held_.by_name) names.push_back(name);
  for (const std::string& name : names) {
    if (is_ordered(name) || !held_.by_name.contains(name)) continue;
    const Status unloaded = co_await unload(name);
    if (!unloaded)
      problems[name] = "it isn't the cluster's any more, but " + unloaded.error().message;
  }
  std::erase_if(answers_, [&](const auto& one) {
    return !is_ordered(one.first) && !problems.contains(one.first);
  });
  for (const auto& [name, why] : problems)
    answer({name, 0, Verdict::failed, why}, /*may_repeat=*/true);
  changed_();
}

// Writes the list if it has changed, and then removes the files that it doesn't have.
asio::awaitable<Status> InstalledPlugins::save() {
  if (!folders_ && held_.by_name == saved_.by_name) co_return Status();
  if (!folders_) folders_.emplace(held_.folder());
  const HeldPlugins held = held_;
  if (held.by_name != saved_.by_name) {
    async::BlockingWork disk;
    SKEP_CO_TRY(co_await disk.run(std::bind_front(&HeldPlugins::write, held)));
    saved_ = held;
  }
  SKEP_CO_TRY_ASSIGN(const std::vector<std::string> images, co_await folders_->list());
  for (const std::string& image : images) {
    const auto has_it = [&](const auto& one) {
      return one.second.current.image == image || one.second.previous.image == image;
    };
    // A release that has failed may be tried again.
    const auto is_ordered = [&](const model::PluginOrder& one) {
      return one.release.image == image;
    };
    if (std::ranges::none_of(held.by_name, has_it) && std::ranges::none_of(*orders_, is_ordered))
      SKEP_CO_TRY(co_await folders_->remove(image));
  }
  co_return Status();
}

}  // namespace skep::membership
