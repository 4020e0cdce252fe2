// Applies a stack's deploy or rollback as a series of ordinary requests. They are tried on a
// scratch draft first, because one of them may fail after others have written their rows.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/stack_requests.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "core/allocator/capacity.hpp"
#include "core/base/text.hpp"
#include "core/requests/deploys.hpp"
#include "core/requests/file_requests.hpp"
#include "core/requests/image_requests.hpp"
#include "core/requests/network_requests.hpp"
#include "core/requests/requests.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/scopes.hpp"
#include "core/rules/task_templates.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/transaction_codec.hpp"
#include "core/update/rollback.hpp"

namespace skep::requests {
namespace {

using Outcome = model::Deploy::Outcome;

store::Draft scratch_on(const store::View& view) {
  return store::Draft(view);
}

// The numbers of the good deploys, oldest first. A change by hand is none, nor is a stop or the start after it.
std::vector<uint64_t> releases_of(const Stack& stack) {
  const auto is_stopped = [](const model::ServiceSpec& spec) { return spec.settings.is_stopped; };
  std::vector<uint64_t> releases;
  const model::StackRevision* last = nullptr;
  for (const store::Row<model::StackRevision>& one : stack.revisions) {
    const model::Deploy& deploy = one->deploy;
    if ((deploy.outcome != Outcome::good && deploy.outcome != Outcome::unjudged) ||
        std::ranges::any_of(one->services, is_stopped))
      continue;
    if (one->rollback_to == 0 && (deploy.begun_at || deploy.outcome == Outcome::unjudged) &&
        !(last && last->services == one->services))
      releases.push_back(one->number);
    last = one.get();
  }
  return releases;
}

// Erases the oldest revision that is no way back, and the config and secret versions that no other revision uses.
// A failed deploy adds two revisions, so by age alone a few of those would push all releases out.
void drop_oldest(store::Draft& draft, Stack stack) {
  constexpr size_t kReleasesKept = kStackRevisionsMax / 2;
  std::set<uint64_t> kept = {stack.revisions.back()->deploy.base};
  const std::vector<uint64_t> releases = releases_of(stack);
  kept.insert(releases.end() - static_cast<ptrdiff_t>(std::min(releases.size(), kReleasesKept)),
              releases.end());
  const auto is_good = [](const auto& one) { return one->deploy.outcome == Outcome::good; };
  const auto last_good = std::find_if(stack.revisions.rbegin(), stack.revisions.rend(), is_good);
  if (last_good != stack.revisions.rend()) kept.insert((*last_good)->number);
  const auto oldest = std::ranges::find_if(
      stack.revisions, [&](const auto& one) { return !kept.contains(one->number); });
  std::rotate(stack.revisions.begin(), oldest, oldest + 1);
  draft.erase(stack.revisions.front()->id);
  model::each_file_type([&]<class File>() {
    std::set<std::string> unused;
    for (const store::Row<model::StackRevision>& revision : stack.revisions) {
      for (const model::ServiceSpec& spec : revision->services) {
        for (const auto& reference : spec.task.container.*model::kKindOf<File>.references) {
          if (revision == stack.revisions.front()) {
            unused.insert(reference.name);
          } else {
            unused.erase(reference.name);
          }
        }
      }
    }
    for (const std::string& name : unused) {
      const store::Row<File> file = draft.by_name<File>(name);
      if (file && file->spec.labels.contains(model::kOriginalNameLabel) &&
          model::stack_name(file->spec.labels) == stack.revisions.front()->stack)
        std::ignore = remove_file<File>(draft, file->id);  // it stays if another service uses it
    }
  });
}

class StackSwitch {
 public:
  StackSwitch(store::Draft& draft, const model::StackChange& change, model::IdSource& ids)
      : draft_(draft), change_(change), ids_(ids), before_(read_stack(draft, change.stack)) {}

  Status run(model::WallTime now) {
    if (before_.fingerprint != change_.base) {
      return fail(ErrorKind::conflict,
                  "stack " + change_.stack + " was changed in the meantime; try again");
    }
    // Refuse while a service is trying a new spec on a few replicas (a canary update). That trial
    // spec would be saved in a stack revision, and a later rollback to that revision would apply it
    // to all of the service's replicas.
    for (const auto& [name, service] : before_.services) {
      if (model::has_canary(*service))
        return fail(
            ErrorKind::conflict,
            "service " + name + " has a canary; first run `skep service promote` or `abort`");
    }
    const std::set<std::string> up =
        judges_ ? services_up(draft_, before_, now) : std::set<std::string>();
    finished_ = finished_among(draft_, before_, change_);
    if (change_.rollback_to == 0 || before_.revisions.empty() || was_edited(draft_, before_))
      SKEP_TRY(record("", "changed outside a deploy"));
    const Stack recorded = note_what_runs(up);
    constexpr size_t kNewSubnetsMax = 128;  // each is compared with all others and all routes
    size_t subnets = 0;
    for (const model::NetworkSpec& spec : change_.networks) {
      if ((subnets += 1 + spec.more_subnets.size()) > kNewSubnetsMax)
        return fail(ErrorKind::too_large,
                    "one deploy can add 128 subnets; deploy the networks in several steps");
      const auto made = create_network(draft_, spec, ids_, NetworkRole::overlay);
      if (!made) return fail(made.error().within("network " + spec.name));
    }
    SKEP_TRY(create_files<model::Config>(change_.configs));
    SKEP_TRY(create_files<model::Secret>(change_.secrets));
    for (const std::string& name : change_.removed) {
      if (const store::Row<model::Service> service = own(name)) draft_.erase(service->id);
    }
    if (change_.rollback_to == 0) SKEP_TRY(check_uploads());
    for (const model::ServiceSpec& spec : change_.services) make_way_for(spec);
    SKEP_TRY(put_services());
    for (const model::ServiceSpec& spec : change_.services) adopt_objects_of(spec.name);
    for (const scheduler::PlacementGroup& group : scheduler::groups_in(draft_, change_.stack))
      SKEP_TRY(scheduler::check_group(group));
    const uint64_t restored = change_.rollback_to;
    const std::string reason =
        restored != 0 ? "rollback to " + std::to_string(restored) : change_.reason;
    SKEP_TRY(record(change_.user, reason.empty() ? "deploy" : reason, restored, change_.message));
    if (const Stack stack = read_stack(draft_, change_.stack);
        reason.empty() && stack.newest() != 0) {
      model::StackRevision newest = *stack.revisions.back();
      newest.notes = change_.notes;
      draft_.put(std::move(newest));
    }
    begin_judging(recorded, up);
    if (restored != 0) note_undone(recorded);
    for (Stack stack = read_stack(draft_, change_.stack);
         stack.revisions.size() > kStackRevisionsMax; stack = read_stack(draft_, change_.stack))
      drop_oldest(draft_, stack);
    return {};
  }

 private:
  void set_deploy(model::StackRevision revision, model::Deploy deploy) {
    revision.deploy = std::move(deploy);
    draft_.put(std::move(revision));
  }
  void supersede(const model::StackRevision& revision) {
    model::Deploy deploy = revision.deploy;
    if (deploy.outcome == Outcome::running) deploy.outcome = Outcome::superseded;
    set_deploy(revision, std::move(deploy));
  }

  // Changes by hand are good as far as their services are up. So is a failed deploy whose services have come up since.
  Stack note_what_runs(const std::set<std::string>& up) {
    const Stack stack = read_stack(draft_, change_.stack);
    if (!judges_ || stack.revisions.empty()) return stack;
    model::Deploy deploy = stack.revisions.back()->deploy;
    const auto is_up = [&](const model::Watch& one) { return up.contains(one.service); };
    if (stack.newest() != before_.newest()) {
      if (!before_.revisions.empty()) supersede(*before_.revisions.back());
      for (const std::string& name : up) deploy.watched.push_back({name});
      deploy.outcome = Outcome::good;
    } else if ((deploy.outcome == Outcome::failed || deploy.outcome == Outcome::superseded) &&
               std::ranges::all_of(deploy.watched, is_up) && !has_failing_site()) {
      deploy.outcome = Outcome::good;
      deploy.why.clear();
    }
    set_deploy(*stack.revisions.back(), std::move(deploy));
    return read_stack(draft_, change_.stack);
  }

  // What a person has taken back is no way back any more. The leader may take back only some of it.
  void note_undone(const Stack& recorded) {
    if (!judges_ || before_.revisions.empty() ||
        before_.revisions.back()->deploy.outcome == Outcome::rolled_back ||
        read_stack(draft_, change_.stack).newest() == recorded.newest())
      return;
    for (const store::Row<model::StackRevision>& one : recorded.revisions) {
      model::StackRevision revision = *draft_.get(one->id);
      if (revision.number <= change_.rollback_to || revision.rollback_to != 0 ||
          revision.deploy.outcome != Outcome::good)
        continue;
      revision.deploy.outcome = Outcome::rolled_back;
      revision.deploy.kept.clear();
      draft_.put(std::move(revision));
    }
  }

  bool has_failing_site() const {
    return std::ranges::any_of(draft_.cluster()->failing_services, [&](const auto& one) {
      return before_.services.contains(one.service);
    });
  }

  // The same specs are judged again only if they have never been good, and nobody is judging them.
  void begin_judging(const Stack& recorded, const std::set<std::string>& up) {
    const Stack stack = read_stack(draft_, change_.stack);
    if (!judges_ || stack.revisions.empty()) return;
    const Outcome last = stack.revisions.back()->deploy.outcome;
    if (stack.newest() == recorded.newest()) {
      if (last != Outcome::failed && last != Outcome::superseded) return;
    } else if (!recorded.revisions.empty()) {
      supersede(*draft_.get(recorded.revisions.back()->id));
    }
    model::Deploy deploy = begin_deploy(draft_, recorded, stack, up, change_);
    deploy.kept = finished_;
    set_deploy(*stack.revisions.back(), std::move(deploy));
  }

  // Returns the stack's service `name`, including this request's uncommitted changes. Null if the
  // stack had no such service before this request, or if the request has erased it.
  store::Row<model::Service> own(const std::string& name) const {
    const auto found = before_.services.find(name);
    return found == before_.services.end() ? nullptr : draft_.service(found->second->id);
  }

  // Makes the stack the owner of the service's networks and files that `docker stack deploy` has made
  // for it. A scoped user's deploy adopts nothing, or a grant would become for good.
  void adopt_objects_of(const std::string& service) {
    for (const model::User& user : draft_.cluster()->users) {
      if (const model::Principal one = model::principal_of(user);
          one.scope && one.name == change_.user)
        return;
    }
    const store::Row<model::ServiceSpec> spec = draft_.spec_of(*draft_.service_by_name(service));
    const auto adopt = [&](const auto& row) {
      if (!row || spec->owner.empty() || !row->spec.owner.empty() ||
          model::stack_name(row->spec.labels) != spec->owner)
        return;
      auto owned = *row;
      owned.spec.owner = spec->owner;
      draft_.put(std::move(owned));
    };
    for (const model::NetworkId id : model::overlays_of(spec->task)) adopt(draft_.network(id));
    model::each_file_type([&]<class File>() {
      for (const auto& reference : spec->task.container.*model::kKindOf<File>.references)
        adopt(draft_.by_name<File>(reference.name));
    });
  }

  // Until a service names an uploaded folder, another deploy may remove it as unused. The client
  // answers this error with a new upload. A dry run uploads nothing, and so names no digest.
  Status check_uploads() const {
    std::set<std::string>
        named;  // a scoped user doesn't see those that an administrator has uploaded
    for (const auto& [name, service] : read_stack(draft_, change_.stack).services) {
      for (std::string& image : images_of(*draft_.spec_of(*service)))
        named.insert(std::move(image));
    }
    for (const model::ServiceSpec& spec : change_.services) {
      for (const model::Mount& mount : spec.task.container.mounts) {
        const std::string image = model::files_image_of(mount);
        if (image.find('@') != image.npos && !named.contains(image) &&
            !find_stored_image(draft_.cluster()->images, image))
          return fail(ErrorKind::not_found, "the managers don't have the uploaded files for " +
                                                mount.target + " of service " + spec.name);
      }
    }
    return {};
  }

  template <class File>
  Status create_files(const std::vector<model::FileSpec>& specs) {
    for (const model::FileSpec& spec : specs) {
      if (const auto made = create_file<File>(draft_, spec, ids_); !made)
        return fail(made.error().within(std::string(model::kKindOf<File>.noun) + " " + spec.name));
    }
    return {};
  }

  // Prepares the existing service for the deploy of `spec`. If the service mode changes, erases the
  // service so that the deploy recreates it. Otherwise frees the published ports that the service
  // gives up, so that two services can swap ports in one deploy.
  void make_way_for(const model::ServiceSpec& spec) {
    const store::Row<model::Service> service = own(spec.name);
    if (!service) return;
    changing_.insert(spec.name);
    const store::Row<model::ServiceSpec> present = draft_.spec_of(*service);
    if (present->mode.index() != spec.mode.index()) return draft_.erase(service->id);
    const std::vector<model::PortConfig> asked = model::ingress_ports_of(*present);
    if (asked == model::ingress_ports_of(spec)) return;
    model::Service freed = *service;
    for (size_t i = 0; i < asked.size(); ++i) {
      if (asked[i].published != 0) freed.ports[i].published = 0;
    }
    draft_.put(std::move(freed));
  }

  // Creates or updates the services. A spec may be valid only after another has changed, as when a
  // dependency is reversed. So failed specs are retried as long as there is progress.
  Status put_services() {
    constexpr size_t kRetriesMax = 256;  // each validates a spec on the leader's event loop
    constexpr size_t kStepsMax = 100'000;
    size_t retries = 0;
    std::vector<model::ServiceSpec> left = change_.services;
    for (;;) {
      Status first;
      const size_t done = std::erase_if(left, [&](const model::ServiceSpec& spec) {
        if (template_steps_ > kStepsMax) return false;
        const Status put = put_service(spec);
        if (put) changing_.erase(spec.name);
        if (!put && first) first = fail(put.error().within("service " + spec.name));
        return put.has_value();
      });
      if (template_steps_ > kStepsMax)
        return fail(ErrorKind::too_large,
                    "this stack's templates take too many steps together; split the stack");
      if (first || done == 0) return first;
      retries += left.size();
      if (retries > kRetriesMax)
        return fail(first.error().within(
            "too many of these changes wait for each other, so deploy them in several steps"));
    }
  }

  Status put_service(model::ServiceSpec spec) {
    // Expand the templates only to add their evaluation cost to the stack's total, template_steps_.
    // Errors are ignored here, because validating the spec reports them later.
    if (model::has_templates(spec.task.container))
      std::ignore = model::try_templates(spec, &template_steps_);
    // The log option "tag" is a template too, so it counts towards the stack's limit on template
    // work. Estimate its cost from its length: it runs only briefly, but is parsed several times.
    if (const auto& log = spec.task.log_driver; log && log->options.contains("tag"))
      template_steps_ += log->options.at("tag").size() / 2;
    SKEP_TRY(find_files<model::Config>(spec));
    SKEP_TRY(find_files<model::Secret>(spec));
    if (const store::Row<model::Service> service = own(spec.name)) {
      SKEP_TRY_ASSIGN(const bool needed, needs_update(*service, spec));
      if (!needed) return {};
      SKEP_TRY(update_service_among(draft_, service->id, service->meta.version, spec, changing_));
    } else {
      SKEP_TRY(create_service(draft_, spec, ids_, {spec.name}));
    }
    model::Service changed = *draft_.service_by_name(spec.name);
    const bool skipped = change_.skips_jobs && changed.job && !changed.job->idle &&
                         changed.job->iteration == changed.spec_version;
    if (skipped) changed.job->skipped = true;
    if (skipped || change_.rollback_to != 0) changed.wait.reset();
    if (change_.rollback_to != 0 && changed.rollout) {
      changed.rollout->kind = model::Rollout::Kind::rollback;
      changed.rollout->note = "rollback of the stack";
    }
    draft_.put(changed);
    if (change_.rollback_to != 0) update::keep_finished_slots(draft_, changed);
    return {};
  }

  // Fills in the ids of referenced configs or secrets that didn't exist when the change was
  // planned.
  template <class File>
  Status find_files(model::ServiceSpec& spec) const {
    const model::FileKind& kind = model::kKindOf<File>;
    for (model::FileReference& reference : spec.task.container.*kind.references) {
      if (!reference.id.empty()) continue;
      const store::Row<File> file = draft_.by_name<File>(reference.name);
      if (!file) {
        return fail(ErrorKind::invalid, std::string(kind.noun) + " " + reference.name +
                                            " not found; create it with `skep " +
                                            std::string(kind.noun) + " create`");
      }
      reference.id = file->id.str();
    }
    return {};
  }

  Result<bool> needs_update(const model::Service& service, const model::ServiceSpec& spec) const {
    if (model::is_paused(service) && !(service.job && change_.skips_jobs)) return true;
    store::Draft scratch = scratch_on(draft_);  // a trial update fills in the derived fields
    SKEP_TRY(update_service_among(scratch, service.id, service.meta.version, spec, changing_));
    return *scratch.spec_of(*scratch.service(service.id)) != *draft_.spec_of(service);
  }

  // Records the stack's current specs as a new revision, unless they equal the newest revision's.
  Status record(std::string user, std::string reason, uint64_t rollback_to = 0,
                std::string message = "") {
    const Stack stack = read_stack(draft_, change_.stack);
    model::StackRevision next{.id = {ids_.next()},
                              .stack = change_.stack,
                              .number = stack.newest() + 1,
                              .user = std::move(user),
                              .reason = std::move(reason),
                              .rollback_to = rollback_to,
                              .message = std::move(message)};
    std::map<std::string, const model::ServiceSpec*> last;
    if (!stack.revisions.empty()) {
      next.notes = stack.revisions.back()->notes;
      for (const model::ServiceSpec& spec : stack.revisions.back()->services)
        last[spec.name] = &spec;
    }
    for (const auto& [name, service] : stack.services) {
      next.services.push_back(*draft_.spec_of(*service));
      const auto known = last.extract(name);
      if (!known || *known.mapped() != next.services.back()) next.changed.push_back(name);
    }
    for (const auto& [name, spec] : last) next.changed.push_back(name);
    if (next.changed.empty() || next.services.empty()) return {};
    if (store::encoded_bytes(store::upsert(next)) > kStackBytesMax) {
      return fail(ErrorKind::too_large,
                  fmt::format("the services of stack {} are over {} KiB together; split the stack",
                              change_.stack, kStackBytesMax / 1024));
    }
    SKEP_TRY(allocator::check_stored_bytes(draft_, allocator::Storing::replacement));
    draft_.put(std::move(next));
    return {};
  }

  store::Draft& draft_;
  const model::StackChange& change_;
  model::IdSource& ids_;
  const Stack before_;
  const bool judges_ =
      !change_.stack.empty() && draft_.cluster()->feature_level >= model::FeatureLevel::releases;
  std::vector<std::string> finished_;  // see finished_among()
  std::set<std::string> changing_;     // the existing services that have yet to get their new specs
  size_t template_steps_ = 0;
};

}  // namespace

Status change_stack(store::Draft& draft, const model::StackChange& change, model::IdSource& ids,
                    model::WallTime now) {
  store::Draft scratch = scratch_on(draft);
  SKEP_TRY(StackSwitch(scratch, change, ids).run(now));
  draft.repeat_changes_of(scratch);
  return {};
}

model::ServiceSpec as_started(model::ServiceSpec spec) {
  const auto label = spec.labels.extract(std::string(model::kStoppedLabel));
  auto* mode = std::get_if<model::Replicated>(&spec.mode);
  if (label && mode && mode->replicas == 0)
    mode->replicas = model::parse_number<uint64_t>(label.mapped()).value_or(0);
  spec.settings.is_stopped = false;
  return spec;
}

Result<model::StackChange> plan_state(const store::View& view, const std::string& name,
                                      StackState wanted) {
  const Stack stack = read_stack(view, name);
  if (stack.services.empty())
    return fail(ErrorKind::not_found, "stack " + name + " not found; see `skep stack ls`");
  const bool stops = wanted == StackState::stopped;
  model::StackChange change{
      .stack = name, .base = stack.fingerprint, .reason = stops ? "stop" : "start"};
  for (const auto& entry : stack.services) {
    const model::Service& service = *entry.second;
    if (service.job && !service.is_scheduled()) continue;
    model::ServiceSpec& spec = change.services.emplace_back(as_started(*view.spec_of(service)));
    if (!stops) continue;
    auto* mode = std::get_if<model::Replicated>(&spec.mode);
    spec.labels.emplace(model::kStoppedLabel,
                        std::to_string(mode ? std::exchange(mode->replicas, 0) : 1));
  }
  return change;
}

void forget_empty_stack(store::Draft& draft, const std::string& name) {
  if (name.empty()) return;
  const Stack stack = read_stack(draft, name);
  if (!stack.services.empty()) return;
  for (const store::Row<model::StackRevision>& revision : stack.revisions)
    draft.erase(revision->id);
  drop_images_of(draft, name);
}

}  // namespace skep::requests
