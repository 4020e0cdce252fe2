// Reads a stack, and works out what a deploy or a rollback has to change.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <cctype>
#include <set>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/model/limits.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/stack_rights.hpp"
#include "core/rules/features.hpp"
#include "core/rules/files.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/transaction_codec.hpp"

namespace skep::requests {
namespace {

constexpr size_t kStackNameLengthMax = 61;  // a service's name, STACK_x, has at most 63

// Gives each spec the stack's label, and the stack as its owner. Errors: invalid (a missing or duplicate name).
template <class Spec>
Status adopt(std::vector<Spec>& specs, const std::string& noun, const std::string& stack) {
  std::set<std::string> names;
  for (Spec& spec : specs) {
    if (spec.name.empty()) return fail(ErrorKind::invalid, "a stack's " + noun + " needs a name");
    if (!names.insert(model::lower_case(spec.name)).second)
      return fail(ErrorKind::invalid, noun + " " + spec.name + " is given twice");
    spec.labels[model::kStackLabel] = spec.owner = stack;
  }
  return {};
}

// Names the setting that makes the existing network incompatible with `wanted`; empty if none does.
std::string_view unfit_setting(const model::Network& present, const model::NetworkSpec& wanted) {
  if (wanted.driver != present.spec.driver) return "its driver";
  if (wanted.internal != present.spec.internal) return "internal";
  if (wanted.subnet && wanted.subnet != present.subnet) return "its subnet";
  if (!std::ranges::includes(present.spec.options, wanted.options)) return "its driver's options";
  return {};
}

// Compares two network specs. An unset subnet or gateway in `wanted` matches any value.
bool has_same_settings(const model::NetworkSpec& present, model::NetworkSpec wanted) {
  if (!wanted.subnet) wanted.subnet = present.subnet;
  if (!wanted.gateway) wanted.gateway = present.gateway;
  wanted.owner = present.owner;
  return present == wanted;
}

Status drop_existing_networks(const store::View& view, model::StackChange& change,
                              std::vector<std::string>& warnings) {
  for (model::NetworkSpec& wanted : std::exchange(change.networks, {})) {
    const store::Row<model::Network> present = view.network_by_name(wanted.name);
    const std::string network = "network " + wanted.name;
    if (present) SKEP_TRY(refuse_squatted(view, network, present->spec.owner, change.stack));
    if (!present) {
      change.networks.push_back(std::move(wanted));
    } else if (const std::string_view setting = unfit_setting(*present, wanted); !setting.empty()) {
      return fail(ErrorKind::conflict, network + " exists with another value for " +
                                           std::string(setting) +
                                           ", and can't be changed; give it a new name");
    } else if (model::stack_name(present->spec.labels) != change.stack) {
      warnings.push_back(network + " exists outside this stack, and is used as it is");
    } else if (!has_same_settings(present->spec, wanted)) {
      warnings.push_back(network + " keeps its settings; give it a new name to change them");
    }
  }
  return {};
}

// Gives `attachment` the id of its network, unless that is among the `created` ones. An overlay has no fixed
// addresses. But earlier versions ignored them, and the file of a service that runs there must go on deploying.
Status settle_attachment(const store::View& view, const std::vector<model::NetworkSpec>& created,
                         const std::string& service, model::NetworkAttachment& attachment,
                         std::vector<std::string>& warnings) {
  const std::string name = attachment.target;
  const store::Row<model::Network> network = view.network_by_name(name);
  if (network) attachment.target = network->id.str();
  const auto made = std::ranges::find(created, name, &model::NetworkSpec::name);
  const bool is_overlay = network ? network->spec.driver == model::kOverlayDriver
                                  : made != created.end() && made->driver == model::kOverlayDriver;
  if (!is_overlay) return {};
  const auto address = attachment.options.extract(model::kAddressOption);
  if (!address) return {};
  attachment.options.erase(model::kMacOption);
  const std::string what = fmt::format(
      "{} can't answer at {}, because the overlay {} has no fixed addresses; remove "
      "ipv4_address, and let its clients use the service's name",
      service, address.mapped(), name);
  const store::Row<model::Service> present = view.service_by_name(service);
  if (!present || !model::joins(view.spec_of(*present)->task, attachment.target))
    return fail(ErrorKind::invalid, what);
  warnings.push_back(what);
  return {};
}

// An unused name, NAME-vN, for a new version of a config or secret. `versions` counts its old ones.
template <class File>
std::string version_name(const store::View& view, const std::string& name, size_t versions,
                         const std::set<std::string>& taken) {
  for (size_t number = versions + 1;; ++number) {
    const std::string suffix = "-v" + std::to_string(number);
    std::string next = name.substr(0, model::kFileNameLengthMax - suffix.size()) + suffix;
    if (!view.by_name<File>(next) && !taken.contains(next)) return next;
  }
}

// Configs and secrets are immutable, so a deploy stores a changed one as a new version under a new
// name. Removes from `files` those that already exist unchanged, chooses names for the rest, and
// updates the services' references in `change` to match.
template <class File>
void version_files(const store::View& view, model::StackChange& change,
                   std::vector<model::FileSpec>& files) {
  std::map<std::string, std::vector<store::Row<File>>> versions;
  view.each<File>([&](const store::Row<File>& file) {
    if (model::stack_name(file->spec.labels) != change.stack) return;
    const auto label = file->spec.labels.find(model::kOriginalNameLabel);
    versions[label == file->spec.labels.end() ? file->spec.name : label->second].push_back(file);
  });
  const auto each_reference = [&](auto& spec, const auto& visit) {
    std::ranges::for_each(spec.task.container.*model::kKindOf<File>.references, visit);
  };
  std::set<std::string> in_use, taken;
  for (const auto& [name, service] : read_stack(view, change.stack).services)
    each_reference(*view.spec_of(*service), [&](const auto& file) { in_use.insert(file.name); });

  std::map<std::string, std::string> chosen;
  for (model::FileSpec& wanted : std::exchange(files, {})) {
    std::string& name = chosen[wanted.name];
    for (const store::Row<File>& version : versions[wanted.name]) {
      model::Labels labels = version->spec.labels;
      labels.erase(model::kOriginalNameLabel);
      const bool same = version->spec.data == wanted.data && labels == wanted.labels &&
                        version->spec.templating == wanted.templating;
      if (same && !in_use.contains(name)) name = version->spec.name;
    }
    if (!name.empty()) continue;
    // Name the new config or secret. Keep a user-chosen name if it is free, since other stacks may
    // refer to it. A default name ("<stack>_<name>") always gets a version suffix: a later `docker
    // stack deploy` would fail if the plain name existed with different data.
    const bool plain =
        !wanted.name.starts_with(change.stack + "_") && !view.by_name<File>(wanted.name);
    name = plain ? wanted.name
                 : version_name<File>(view, wanted.name, versions[wanted.name].size(), taken);
    taken.insert(name);
    wanted.labels[model::kOriginalNameLabel] = std::exchange(wanted.name, name);
    files.push_back(std::move(wanted));
  }
  for (model::ServiceSpec& spec : change.services) {
    each_reference(spec, [&](model::FileReference& reference) {
      if (const auto own = chosen.find(reference.name); own != chosen.end())
        reference.name = own->second;
      const store::Row<File> file = view.by_name<File>(reference.name);
      reference.id = file ? file->id.str() : "";
    });
  }
}

template <class Object, class Spec>
size_t bytes_as_rows(const std::vector<Spec>& specs) {
  size_t bytes = 0;
  for (const Spec& spec : specs) bytes += store::encoded_bytes(store::upsert(Object{.spec = spec}));
  return bytes;
}

// The revision to which a stack rollback returns by default: the one before the current revision.
// If a rollback made the current revision, count back from the revision that it restored, so that
// repeated rollbacks never return to an undone deploy. For example, if revision 4 restored revision
// 2, the result is 1. What `stack stop` and `stack start` have added is passed over, and so is a revision
// that was never good, if there is a better one.
uint64_t revision_before(const Stack& stack) {
  auto current = std::prev(stack.revisions.end());
  while ((*current)->rollback_to != 0) {
    // If the history no longer has the revision that it restored, the first with the same specs stands for that.
    auto restored = std::ranges::find(stack.revisions.begin(), current, (*current)->rollback_to,
                                      &model::StackRevision::number);
    if (restored == current)
      restored = std::ranges::find(stack.revisions.begin(), current, (*current)->services,
                                   &model::StackRevision::services);
    if (restored == current) break;
    current = restored;
  }
  const uint64_t restored = (*current)->rollback_to;
  std::vector<model::ServiceSpec> started;
  std::ranges::transform((*current)->services, std::back_inserter(started), &as_started);
  const auto is_stopped = [](const model::ServiceSpec& spec) {
    return spec.labels.contains(std::string(model::kStoppedLabel));
  };
  using Outcome = model::Deploy::Outcome;
  uint64_t unproven = 0;
  for (auto next = std::make_reverse_iterator(current); next != stack.revisions.rend(); ++next) {
    if (std::ranges::any_of((*next)->services, is_stopped) || (*next)->services == started ||
        (restored != 0 && (*next)->number > restored))
      continue;
    const Outcome outcome = (*next)->deploy.outcome;
    if (outcome == Outcome::good || outcome == Outcome::unjudged) return (*next)->number;
    if (unproven == 0 && outcome != Outcome::rolled_back) unproven = (*next)->number;
  }
  return unproven;
}

// Whether the services differ from the newest revision at most in their numbers of replicas, which go into `scaled`.
bool was_only_scaled(const store::View& view, const Stack& stack,
                     std::map<std::string, model::Mode>& scaled) {
  const auto is_same = [&](const auto& entry, model::ServiceSpec spec) {
    const model::ServiceSpec& own = *view.spec_of(*entry.second);
    if (own == spec || model::is_rollback(*entry.second)) return true;
    scaled[spec.name] = spec.mode = own.mode;
    spec.as_given = own.as_given;
    return own == spec;
  };
  return std::ranges::equal(stack.services, stack.revisions.back()->services, is_same);
}

// Whether another service of the stack has a different upload in one of the folders of `spec`. That
// service may have edited the folder under tasks that are still those of `spec`, as a migration does
// that they were waiting for. Only a new task brings its own files back.
bool undoes_shared_edit(const store::View& view, const Stack& stack,
                        const model::ServiceSpec& spec) {
  for (const model::Mount& own : spec.task.container.mounts) {
    if (own.source.empty() || model::files_image_of(own).empty()) continue;
    const auto differs = [&](const model::Mount& other) {
      return other.source == own.source &&
             model::files_image_of(other) != model::files_image_of(own);
    };
    for (const auto& [name, service] : stack.services) {
      if (name != spec.name &&
          std::ranges::any_of(view.spec_of(*service)->task.container.mounts, differs))
        return true;
    }
  }
  return false;
}

}  // namespace

Stack read_stack(const store::View& view, const std::string& name) {
  Stack stack;
  stack.revisions = view.tagged<model::StackRevision>(store::stack_tag(name));
  std::ranges::sort(stack.revisions, {}, &model::StackRevision::number);
  stack.fingerprint = stack.newest();
  for (const auto& service : view.tagged<model::Service>(store::stack_tag(name))) {
    stack.services[service->name] = service;
    stack.fingerprint += (service->id.bits.low | 1) * service->spec_version;  // ids are random
  }
  return stack;
}

bool was_edited(const store::View& view, const Stack& stack) {
  const std::vector<model::ServiceSpec>& recorded = stack.revisions.back()->services;
  return !std::ranges::equal(stack.services, recorded, [&](const auto& entry, const auto& spec) {
    return *view.spec_of(*entry.second) == spec || model::is_rollback(*entry.second);
  });
}

Status check_stack_name(const std::string& name) {
  if (!name.empty() && name.size() <= kStackNameLengthMax && model::is_alphanumeric(name, "-_."))
    return {};
  return fail(ErrorKind::invalid, "a stack's name has 1 to 61 letters, digits, '-', '_' or '.'");
}

Status check_stack_bounds(const model::StackChange& wanted) {
  SKEP_TRY(check_stack_name(wanted.stack));
  if (wanted.services.size() > model::kStackServicesMax) {
    return fail(ErrorKind::too_large,
                fmt::format("a stack can have at most {} services; split the stack",
                            model::kStackServicesMax));
  }
  if (wanted.services.empty()) return fail(ErrorKind::invalid, "a stack needs a service");
  if (wanted.message.size() > kStackMessageBytesMax)
    return fail(ErrorKind::too_large, "a deploy's message is over 256 bytes; shorten it");
  if (model::printable(wanted.message) != wanted.message)
    return fail(ErrorKind::invalid, "a deploy's message must be one line of plain text");
  const auto is_long = [](const std::string& hash) { return hash.size() > 16; };
  if (wanted.notes.size() > kStackObjectsMax || std::ranges::any_of(wanted.notes, is_long))
    return fail(ErrorKind::too_large, "Notes: a deploy takes up to 1024 hashes of 16 characters");
  if (wanted.networks.size() + wanted.configs.size() + wanted.secrets.size() > kStackObjectsMax) {
    return fail(
        ErrorKind::too_large,
        fmt::format("a stack can have at most {} networks, configs and secrets; split the stack",
                    kStackObjectsMax));
  }
  return {};
}

Result<std::vector<std::string>> plan_deploy(const store::View& view, model::StackChange& wanted) {
  SKEP_TRY(adopt(wanted.services, "service", wanted.stack));
  SKEP_TRY(adopt(wanted.networks, "network", wanted.stack));
  SKEP_TRY(adopt(wanted.configs, "config", wanted.stack));
  SKEP_TRY(adopt(wanted.secrets, "secret", wanted.stack));
  std::vector<std::string> warnings;
  SKEP_TRY(drop_existing_networks(view, wanted, warnings));
  version_files<model::Config>(view, wanted, wanted.configs);
  version_files<model::Secret>(view, wanted, wanted.secrets);
  if (bytes_as_rows<model::Config>(wanted.configs) + bytes_as_rows<model::Secret>(wanted.secrets) +
          bytes_as_rows<model::Network>(wanted.networks) >
      kStackNewBytesMax) {
    return fail(ErrorKind::too_large,
                "the new configs and secrets of one deploy are over 3 MiB; put large files into an "
                "image or a volume");
  }
  for (model::ServiceSpec& spec : wanted.services) {
    for (model::NetworkAttachment& attachment : spec.task.networks) {
      SKEP_TRY(settle_attachment(view, wanted.networks, spec.name, attachment, warnings));
    }
  }
  wanted.base = read_stack(view, wanted.stack).fingerprint;
  return warnings;
}

Result<model::StackChange> plan_rollback(const store::View& view, const std::string& name,
                                         uint64_t to) {
  const Stack stack = read_stack(view, name);
  if (stack.services.empty())
    return fail(ErrorKind::not_found, "stack " + name + " not found; see `skep stack ls`");
  std::map<std::string, model::Mode> scaled;
  if (to == 0 && !stack.revisions.empty())
    to = was_only_scaled(view, stack, scaled) ? revision_before(stack) : stack.newest();
  if (to == 0) return fail(ErrorKind::precondition, "stack " + name + " has no earlier revision");
  const auto found = std::ranges::find(stack.revisions, to, &model::StackRevision::number);
  if (found == stack.revisions.end())
    return fail(ErrorKind::not_found,
                fmt::format("stack {} has no revision {}; see `skep stack history`", name, to));
  model::StackRevision target = **found;
  for (model::ServiceSpec& spec : target.services) {
    const auto mode = scaled.find(spec.name);
    if (to != stack.newest() && mode != scaled.end() && mode->second.index() == spec.mode.index())
      spec.mode = mode->second;
  }
  return plan_return(view, stack, target);
}

model::StackChange plan_return(const store::View& view, Stack stack,
                               const model::StackRevision& target) {
  model::StackChange change{.stack = target.stack,
                            .base = stack.fingerprint,
                            .rollback_to = target.number,
                            .skips_jobs = true,
                            .services = target.services,
                            .message = target.message};
  std::vector<model::ServiceSpec> replaced;
  for (const auto& entry : stack.services) replaced.push_back(*view.spec_of(*entry.second));
  model::amend_rollback(replaced, change.services);
  for (model::ServiceSpec& spec : change.services) {
    const auto present = stack.services.find(spec.name);
    if (present != stack.services.end()) spec.owner = view.spec_of(*present->second)->owner;
    if (present == stack.services.end() || !undoes_shared_edit(view, stack, spec)) continue;
    spec.task.force_update =
        std::max(spec.task.force_update, view.spec_of(*present->second)->task.force_update) + 1;
  }
  for (const model::ServiceSpec& spec : change.services) stack.services.erase(spec.name);
  for (const auto& [added, service] : stack.services) change.removed.push_back(added);
  return change;
}

}  // namespace skep::requests
