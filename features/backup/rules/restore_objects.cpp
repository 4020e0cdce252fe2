// Copies objects by their names, since ids mean nothing in another cluster.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/restore_objects.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/changes.hpp"
#include "core/requests/file_requests.hpp"
#include "core/requests/image_requests.hpp"
#include "core/requests/network_requests.hpp"
#include "core/requests/node_claims.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/files.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/inheritance.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/system_objects.hpp"

namespace skep::backup {

bool RestoreObjects::is_wanted(const std::string& name, const model::Labels& labels) const {
  const RestoreWish& wish = restore_.wish;
  // A one-off command has lost its client, and must not run a second time.
  if (model::is_system_name(name) || !wish.volume.empty() ||
      labels.contains(std::string(model::kAttendedLabel)))
    return false;
  return wish.is_whole() || model::stack_name(labels) == wish.stack;
}

void RestoreObjects::add_settings() {
  const model::Cluster &old = *restore_.saved.cluster(), &own = *restore_.view.cluster();
  model::ClusterSpec spec = old.spec;
  spec.force_rotate = own.spec.force_rotate;
  spec.auto_lock_managers = own.spec.auto_lock_managers;
  spec.network_key_generation = own.spec.network_key_generation;
  spec.hold_feature_level = own.spec.hold_feature_level;
  if (!spec.encrypt_networks.value_or(false)) spec.encrypt_networks = own.spec.encrypt_networks;
  if (spec != own.spec && restore_.view.totals().slots() == 0) plan_.settings = spec;
  if (spec != own.spec && !plan_.settings)
    plan_.note("this cluster has services, and keeps its own settings of `skep swarm update`");
  if (old.spec.auto_lock_managers && !spec.auto_lock_managers)
    plan_.note("the managers were locked; to lock these too, run `skep swarm update --autolock`");
  restore_.saved.each_node([&](const store::Row<model::Node>& node) {
    // The substitute keeps its name, which the plan has put into constraints and volumes' names.
    model::Labels old_labels = node->spec.labels;
    old_labels.erase(requests::kHostnameLabel);
    if (old_labels.empty() || node->has_left()) return;
    const store::Row<model::Node> next = substitutes_.node_for(node->id);
    if (!next)
      return plan_.note("no node gets the labels of " + node->description.hostname +
                        "; name one with --substitute");
    plan_.nodes.emplace(next->id, *next).first->second.spec.labels.merge(old_labels);
  });
  for (const model::User& user : old.users) {
    if (std::ranges::count(own.users, user.name, &model::User::name) > 0) continue;
    if (own.users.empty() || own.user_root_pem == old.user_root_pem) {
      plan_.users.push_back({user, old.user_root_pem, old.user_root_key_pem});
    } else {
      plan_.note("this cluster has users of its own, so user " + user.name +
                 " must be added again");
    }
  }
  for (const model::FeatureRules* feature : model::feature_rules()) {
    if (feature->restore)
      std::ranges::move(feature->restore(context()), std::back_inserter(plan_.features));
  }
}

void RestoreObjects::add_prerequisites() {
  for (const model::FeatureRules* feature : model::feature_rules()) {
    if (!feature->restore_first) continue;
    for (model::RestorePrerequisite& step : feature->restore_first(context())) {
      if (restore_.wish.is_whole()) {
        plan_.prerequisites.push_back(std::move(step));
      } else if (step.image) {
        plan_.note("this cluster lacks " + step.title + "; only --all installs it from the backup");
      }
    }
  }
}

model::RestoreContext RestoreObjects::context() {
  return {restore_.saved, restore_.view, restore_.now, std::bind_front(&RestorePlan::note, &plan_),
          std::bind_front(&RestoreObjects::rewrite_constraint, this)};
}

void RestoreObjects::rewrite_constraint(const std::string& service, std::string& text) {
  const model::Constraint rule = model::parse_constraint(text).value_or(model::Constraint());
  if (!model::is_among(rule.key, "node.hostname node.id")) return;
  const auto is_named = [&](const model::Node& one) {
    return model::matches(rule, one) == rule.equal && (rule.key == "node.id" || !one.has_left());
  };
  const store::Row<model::Node> old = restore_.saved.first<model::Node>(is_named);
  const store::Row<model::Node> next = old ? substitutes_.node_for(old->id) : nullptr;
  if (!next || model::matches(rule, *next) == rule.equal) return;
  const std::string value = rule.key == "node.id" ? next->id.str() : next->description.hostname;
  const std::string before = std::exchange(text, rule.key + (rule.equal ? "==" : "!=") + value);
  plan_.note(
      fmt::format("service {} gets the constraint {} for {}; change that in your own files too",
                  service, text, before));
}

model::ServiceSpec RestoreObjects::spec_for(const model::Service& service) {
  // A canary's spec was only on trial, and one that waited for a dependency had not run yet.
  const auto former = restore_.saved.spec({service.id, service.previous_spec_version});
  const store::Row<model::ServiceSpec> newest = restore_.saved.spec_of(service);
  model::ServiceSpec spec = *newest;
  if (former && model::keeps_old_version(service)) {
    spec = *former;
    model::amend_rollback({newest.get(), 1}, {&spec, 1});
    plan_.note("an update of service " + spec.name +
               " was waiting when the backup was made, so it gets the version from before");
  }
  if (spec.task.placement) {
    for (std::string& text : spec.task.placement->constraints) rewrite_constraint(spec.name, text);
  }
  return spec;
}

bool RestoreObjects::fits(const model::Node& node, const model::ServiceSpec& spec) const {
  const auto changed = plan_.nodes.find(node.id);
  return model::satisfies_constraints(changed == plan_.nodes.end() ? node : changed->second,
                                      spec.task);
}

Status RestoreObjects::check_owner(const std::string& what, const std::string& saved,
                                   const std::string& present) const {
  if (saved == present) return {};
  // An object without an owner is protected too, so it needs a claimant that is no stack's name.
  return requests::refuse_squatted(restore_.view, what, present, saved.empty() ? what : saved);
}

Status RestoreObjects::check_owners(const model::ServiceSpec& spec) const {
  Status status;
  const auto check = [&]<class Object>(std::string_view noun, const store::Row<Object>& saved) {
    const store::Row<Object> present =
        saved ? restore_.view.by_name<Object>(saved->spec.name) : nullptr;
    if (status && present)
      status = check_owner(fmt::format("{} {}", noun, saved->spec.name), saved->spec.owner,
                           present->spec.owner);
  };
  for (const model::NetworkAttachment& attachment : spec.task.networks)
    check("network", restore_.saved.network(model::network_of(attachment)));
  for (const model::FileReference& reference : spec.task.container.configs)
    check("config", restore_.saved.by_name<model::Config>(reference.name));
  for (const model::FileReference& reference : spec.task.container.secrets)
    check("secret", restore_.saved.by_name<model::Secret>(reference.name));
  return status;
}

void RestoreObjects::add_service(model::ServiceSpec spec) {
  const store::View& saved = restore_.saved;
  if (!restore_.view.first<model::Node>(
          [&](const model::Node& node) { return fits(node, spec); })) {
    plan_.note("no node meets the constraints of service " + spec.name +
               "; use `skep node update`, or `skep service update --constraint-rm`");
  }
  for (model::NetworkAttachment& attachment : spec.task.networks) {
    const store::Row<model::Network> network = saved.network(model::network_of(attachment));
    if (network) used_.insert(std::exchange(attachment.target, network->spec.name));
  }
  for (const model::FileKind* kind : model::kFileKinds) {
    for (model::FileReference& reference : spec.task.container.*kind->references)
      used_.insert(std::exchange(reference.id, ""));
  }
  for (const std::string& reference : requests::images_of(spec)) {
    if (const auto* image = requests::find_stored_image(saved.cluster()->images, reference))
      used_.insert(image->digest);
  }
  const std::string stack = model::stack_name(spec.labels);
  auto change = std::ranges::find(plan_.stacks, stack, &model::StackChange::stack);
  if (stack.empty() || change == plan_.stacks.end()) {
    plan_.stacks.push_back({.stack = stack,
                            .base = requests::read_stack(restore_.view, stack).fingerprint,
                            .skips_jobs = true});
    change = plan_.stacks.end() - 1;
  }
  change->services.push_back(std::move(spec));
}

template <class Object>
void RestoreObjects::add_missing(std::vector<decltype(Object::spec)>& specs) {
  restore_.saved.each<Object>([&](const store::Row<Object>& one) {
    if (!is_wanted(one->spec.name, one->spec.labels) && !used_.contains(one->id.str())) return;
    const store::Row<Object> present = restore_.view.by_name<Object>(one->spec.name);
    if constexpr (std::is_same_v<Object, model::Network>) {
      if (one->ingress) return;
      if (present && present->spec != one->spec)
        plan_.note("network " + one->spec.name +
                   " exists with other settings, and is used as it is");
    } else if (present && present->spec.data != one->spec.data) {
      plan_.note(fmt::format("{} {} exists with other data, and is used as it is",
                             model::kKindOf<Object>.noun, one->spec.name));
    }
    if (!present) specs.push_back(one->spec);
  });
}

// A name that is taken stays with its build. Services find theirs by its digest.
void RestoreObjects::add_images() {
  const std::vector<model::StoredImage>& present = restore_.view.cluster()->images;
  for (model::StoredImage image : restore_.saved.cluster()->images) {
    if (model::is_system_name(model::familiar_image_name(image.name))) continue;
    image.replaced |=
        requests::find_stored_image(present, image.name, image.owner, image.built_for) != nullptr;
    image.pushed_at = restore_.now;  // or a later one would drop it as an old upload
    image.extends.clear();
    const bool is_used = used_.contains(image.digest);
    if (image.replaced ? is_used && !requests::find_stored_image(present, "@" + image.digest)
                       : is_used || restore_.wish.is_whole())
      plan_.images.push_back(std::move(image));
  }
  // Adding a current build drops the replaced ones that no service uses yet.
  std::ranges::stable_sort(plan_.images, {}, &model::StoredImage::replaced);
}

void RestoreObjects::leave_out_unprotected() {
  std::map<std::string, model::ServiceSpec> after;  // the services that the cluster will have
  restore_.view.each_service([&](const store::Row<model::Service>& service) {
    after[service->name] = *restore_.view.spec_of(*service);
  });
  for (const model::StackChange& change : plan_.stacks) {
    for (const model::ServiceSpec& spec : change.services) after[spec.name] = spec;
  }
  std::vector<model::ServiceSpec> outers;
  restore_.saved.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = restore_.saved.spec_of(*service);
    if (!model::feature_labels_in(spec->labels).empty()) outers.push_back(*spec);
  });
  while (!outers.empty()) {
    const model::ServiceSpec outer = std::move(outers.back());
    outers.pop_back();
    const auto found = after.find(outer.name);
    const model::ServiceSpec* successor = found == after.end() ? nullptr : &found->second;
    for (model::StackChange& change : plan_.stacks) {
      std::erase_if(change.services, [&](const model::ServiceSpec& heir) {
        if (!model::inherits_protection(heir, outer, successor)) return false;
        plan_.leave_out("service " + heir.name + ": it was protected by the rules of service " +
                        outer.name +
                        (successor ? ", which no longer covers it; deploy it with rules of its own"
                                   : "; restore or deploy that first"));
        after.erase(heir.name);
        outers.push_back(heir);
        return true;
      });
    }
  }
  std::erase_if(plan_.stacks, [](const auto& change) { return change.services.empty(); });
}

void RestoreObjects::finish(model::IdSource& ids) {
  add_missing<model::Network>(plan_.networks);
  // An automatic subnet must not take the range that a later network asks for.
  std::ranges::stable_sort(plan_.networks, {}, [](const auto& one) { return !one.subnet; });
  add_missing<model::Config>(plan_.configs);
  add_missing<model::Secret>(plan_.secrets);
  add_images();
  store::Draft draft(restore_.view);
  const auto fails = [&](const std::string& what, const auto& result) {
    if (!result) plan_.leave_out(what + ": " + result.error().message);
    return !result;
  };
  std::erase_if(plan_.images, [&](const model::StoredImage& image) {
    return fails("image " + image.name, requests::add_stored_image(draft, image));
  });
  std::erase_if(plan_.networks, [&](model::NetworkSpec spec) {
    if (restore_.wish.is_dry_run &&
        std::ranges::count(plan_.prerequisites, spec.driver,
                           &model::RestorePrerequisite::network_driver) > 0) {
      spec.driver = model::kOverlayDriver;  // stands in for it
      spec.options.clear();
    }
    return fails("network " + spec.name + ", which you must create yourself",
                 requests::create_network(draft, spec, ids));
  });
  std::erase_if(plan_.configs, [&](const model::FileSpec& spec) {
    return fails("config " + spec.name, requests::create_file<model::Config>(draft, spec, ids));
  });
  std::erase_if(plan_.secrets, [&](const model::FileSpec& spec) {
    return fails("secret " + spec.name, requests::create_file<model::Secret>(draft, spec, ids));
  });
  // A stack may be refused a volume because of its owner.
  std::erase_if(plan_.users, [&](const requests::NewUser& one) {
    return fails("user " + one.user.name, requests::add_user(draft, one));
  });
  std::erase_if(plan_.records, [&](const model::VolumeNews& one) {
    return fails("volume " + one.record.name, data::note(draft, one, ids, restore_.now));
  });
  std::erase_if(plan_.claims, [&](const model::VolumeClaim& one) {
    return fails("volume " + one.volume, data::claim_at(draft, one, ids, restore_.now));
  });
  std::erase_if(plan_.stacks, [&](const model::StackChange& change) {
    return fails(
        change.stack.empty() ? "service " + change.services[0].name : "stack " + change.stack,
        requests::change_stack(draft, change, ids, restore_.now));
  });
  leave_out_unprotected();
}

}  // namespace skep::backup
