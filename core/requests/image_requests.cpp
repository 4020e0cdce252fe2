// Adds and removes stored images. Their list is part of the cluster's row.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/image_requests.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/base/text.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/platforms.hpp"
#include "core/rules/plugins.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/tags.hpp"

namespace skep::requests {

std::vector<std::string> images_of(const model::ServiceSpec& spec) {
  std::vector<std::string> images = {spec.task.container.image};
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (std::string image = model::files_image_of(mount); !image.empty())
      images.push_back(std::move(image));
  }
  return images;
}

namespace {

// How long a stack's upload is kept although no service names it. A pipeline that tags each build with
// its commit replaces no name, and would fill the list.
constexpr std::chrono::hours kUploadKept{6};

// The stored images in use. Maps each image reference, as a spec has it, to one user of it,
// such as "service web".
std::map<std::string, std::string> used_images(const store::View& view, ImageUse use) {
  std::map<std::string, std::string> used;
  view.each_service([&](const store::Row<model::Service>& service) {
    const auto is_held = [&](const store::Row<model::ServiceSpec>& spec) {
      return std::ranges::any_of(images_of(*spec), [&](const std::string& image) {
        return find_stored_image(view.cluster()->images, image) != nullptr;
      });
    };
    if (std::ranges::none_of(view.specs_of(service->id), is_held))
      return;  // spares reading its tasks
    std::set<uint64_t> versions = {service->spec_version};
    if (use == ImageUse::present_or_rollback) versions.insert(service->previous_spec_version);
    view.each_task_of_service(service->id, [&](const store::Row<model::Task>& task) {
      if (task->status.state <= model::TaskState::running) versions.insert(task->spec_version);
    });
    for (const uint64_t version : versions) {
      if (const auto spec = view.spec({service->id, version})) {
        for (const std::string& image : images_of(*spec))
          used.emplace(image, "service " + service->name);
      }
    }
  });
  for (const model::InstalledPlugin& plugin : view.cluster()->plugins) {
    std::vector<model::PluginRelease> releases = {plugin.current, plugin.next};
    if (use == ImageUse::present_or_rollback)
      releases.insert(releases.end(), plugin.earlier.begin(), plugin.earlier.end());
    for (const model::PluginRelease& release : releases) {
      if (!release.image.empty())
        used.emplace(model::plugin_image_name(plugin.name) + "@" + release.image,
                     "plugin " + plugin.name);
    }
  }
  if (use == ImageUse::present) return used;
  view.each<model::StackRevision>([&](const store::Row<model::StackRevision>& revision) {
    for (const model::ServiceSpec& spec : revision->services) {
      for (const std::string& image : images_of(spec)) used.emplace(image, "service " + spec.name);
    }
  });
  return used;
}

std::set<std::string> used_digests(const store::View& view, ImageUse use) {
  std::set<std::string> digests;
  for (const auto& used : used_images(view, use)) {
    if (const auto* stored = find_stored_image(view.cluster()->images, used.first))
      digests.insert(stored->digest);
  }
  return digests;
}

// Whether one of `images` has both the name and the digest of `reference` (NAME@DIGEST).
bool has_under_its_name(const std::vector<model::StoredImage>& images,
                        const std::string& reference) {
  const size_t at = reference.find('@');
  if (at == std::string::npos) return false;
  const std::string name = model::full_image_name(reference.substr(0, at));
  return std::ranges::any_of(images, [&](const model::StoredImage& image) {
    return image.name == name && reference.ends_with(image.digest);
  });
}

}  // namespace

const model::StoredImage* find_stored_image(const std::vector<model::StoredImage>& images,
                                            const std::string& reference, std::string_view stack,
                                            std::string_view builder) {
  const size_t at = reference.find('@');
  const bool by_digest = at != std::string::npos;
  const std::string key = by_digest ? reference.substr(at + 1) : model::full_image_name(reference);
  const auto found = std::find_if(images.rbegin(), images.rend(), [&](const auto& image) {
    if (by_digest) return image.digest == key;
    return image.name == key && !image.replaced && (image.owner.empty() || image.owner == stack) &&
           (builder.empty() || image.built_for.empty() || image.built_for == builder);
  });
  return found == images.rend() ? nullptr : &*found;
}

bool has_task_with_image(const store::View& view, model::NodeId node, const std::string& digest) {
  const store::Row<model::Cluster> cluster = view.cluster();
  bool has = false;
  view.each_task_of_node(node, [&](const store::Row<model::Task>& task) {
    const store::Row<model::ServiceSpec> spec = has ? nullptr : view.spec_of(*task);
    if (!spec) return;
    has = std::ranges::any_of(images_of(*spec), [&](const std::string& reference) {
      const model::StoredImage* image = find_stored_image(cluster->images, reference);
      return image != nullptr && image->digest == digest;
    });
  });
  return has;
}

Result<model::StoredImage> plan_stored_image(std::string name,
                                             const std::vector<model::PlatformManifest>& manifests,
                                             const model::StoredImage* extended) {
  constexpr size_t kWordsBytesMax = 100;  // of an architecture and a media type together
  model::StoredImage image{.name = std::move(name)};
  if (extended != nullptr) {
    image.platforms = extended->platforms;
    image.extends = extended->digest;
  }
  for (const model::PlatformManifest& manifest : manifests) {
    if (!model::is_alphanumeric(manifest.architecture) ||
        manifest.architecture.size() + manifest.media_type.size() > kWordsBytesMax)
      return fail(ErrorKind::invalid, "the image has an invalid architecture or media type");
    const model::PlatformManifest* present = model::manifest_for(image, manifest.architecture);
    if (present && present->digest == manifest.digest) continue;
    if (present) {
      return fail(ErrorKind::conflict,
                  fmt::format("{} already has another image for linux/{}; push the first platform "
                              "of a new version without --append",
                              model::familiar_image_name(image.name), manifest.architecture));
    }
    if (image.platforms.size() == kImagePlatformsMax) {
      return fail(ErrorKind::invalid,
                  fmt::format("an image can have {} platforms at most", kImagePlatformsMax));
    }
    image.platforms.push_back(manifest);
  }
  std::ranges::sort(image.platforms, {}, &model::PlatformManifest::architecture);
  return image;
}

std::string platform_warning(const store::View& view, const model::StoredImage& image) {
  size_t nodes = 0;
  view.each_node([&](const store::Row<model::Node>& node) {
    const std::string& architecture = node->description.platform.architecture;
    if (!architecture.empty() && !model::manifest_for(image, architecture)) ++nodes;
  });
  if (nodes == 0) return {};
  return fmt::format(
      "{} is only for {}, so {} of the nodes can't run it; "
      "`skep image push --append` adds a platform",
      model::familiar_image_name(image.name), model::join(model::platform_names(image), ", "),
      nodes);
}

Status add_stored_image(store::Draft& draft, const model::StoredImage& image) {
  if (!draft.cluster()) return fail(ErrorKind::not_found, "there is no cluster");
  model::Cluster cluster = *draft.cluster();
  const model::StoredImage* present = find_stored_image(cluster.images, image.name);
  if (!image.extends.empty() &&
      (!present || (present->digest != image.extends && present->digest != image.digest))) {
    return fail(
        ErrorKind::conflict,
        model::familiar_image_name(image.name) +
            " was changed during this push; repeat the push if it is still the same version");
  }
  const std::set<std::string> needed = used_digests(draft, ImageUse::present_or_rollback);
  const auto has_same_name = [&](const model::StoredImage& stored) {
    return stored.name == image.name && stored.owner == image.owner &&
           stored.built_for == image.built_for;
  };
  // Each preview of a branch would otherwise leave its build behind.
  const auto is_orphan = [&](const model::StoredImage& stored) {
    return stored.name == image.name && !stored.built_for.empty() &&
           draft.tagged_ids(store::Kind::service, store::stack_tag(stored.built_for)).empty();
  };
  std::erase_if(cluster.images, [&](const model::StoredImage& stored) {
    const bool is_past = stored.replaced || ((!stored.owner.empty() || is_orphan(stored)) &&
                                             image.pushed_at - stored.pushed_at > kUploadKept);
    return (is_past && !image.replaced && !needed.contains(stored.digest)) ||
           (has_same_name(stored) && stored.digest == image.digest);
  });
  // Lesser users mustn't use up the list for the administrators.
  constexpr size_t kOwnedImagesMax = kStoredImagesMax * 3 / 4;
  if (!image.owner.empty() &&
      cluster.images.size() - std::ranges::count(cluster.images, "", &model::StoredImage::owner) >=
          kOwnedImagesMax)
    return fail(ErrorKind::exhausted,
                fmt::format("all stacks together can have {} uploaded images; remove a stack, or "
                            "wait some hours for unused ones to go",
                            kOwnedImagesMax));
  if (cluster.images.size() >= kStoredImagesMax) {
    return fail(
        ErrorKind::exhausted,
        fmt::format(
            "the managers can store {} images at most; remove some with `skep image rm --cluster`",
            kStoredImagesMax));
  }
  for (model::StoredImage& stored : cluster.images) {
    if (has_same_name(stored) && !image.replaced) stored.replaced = true;
  }
  cluster.images.push_back(image);
  draft.put(std::move(cluster));
  return {};
}

Status remove_stored_image(store::Draft& draft, const std::string& reference, ImageUse spared) {
  const store::Row<model::Cluster> before = draft.cluster();
  if (!before) return fail(ErrorKind::not_found, "there is no cluster");
  SKEP_TRY_ASSIGN(const model::ImageReference name, model::parse_image_reference(reference));
  const std::string repository = name.registry + "/" + name.repository + ":";
  model::Cluster cluster = *before;
  const size_t removed = std::erase_if(cluster.images, [&](const model::StoredImage& stored) {
    if (name.digest.empty()) return stored.name == name.full();
    if (stored.digest != name.digest) return false;
    return name.tag.empty() ? stored.name.starts_with(repository)
                            : stored.name == repository + name.tag;
  });
  if (removed == 0)
    return fail(ErrorKind::not_found,
                "the managers store no image " + reference + "; see `skep image ls --cluster`");
  for (const ImageUse use : {ImageUse::present, spared}) {
    for (const auto& [image, user] : used_images(draft, use)) {
      const bool loses_build =
          find_stored_image(before->images, image) && !find_stored_image(cluster.images, image);
      // Also refuse to remove the name by which a service refers to the image, even if the image
      // stays stored under another name. The service's next deploy would otherwise ask a registry.
      const bool loses_name =
          has_under_its_name(before->images, image) && !has_under_its_name(cluster.images, image);
      if (!loses_build && !loses_name) continue;
      return fail(ErrorKind::conflict, use == ImageUse::present
                                           ? "image " + reference + " is used by " + user
                                           : "a rollback of " + user + " needs image " + reference +
                                                 "; use --force to remove it anyway");
    }
  }
  draft.put(std::move(cluster));
  return {};
}

void drop_images_of(store::Draft& draft, const std::string& stack) {
  const store::Row<model::Cluster> before = draft.cluster();
  if (stack.empty() || !before ||
      std::ranges::count(before->images, stack, &model::StoredImage::owner) == 0)
    return;
  const std::set<std::string> needed = used_digests(draft, ImageUse::present_or_rollback);
  model::Cluster cluster = *before;
  std::erase_if(cluster.images, [&](const model::StoredImage& image) {
    const auto is_twin = [&](const model::StoredImage& other) {
      return other.digest == image.digest && other.owner != stack;
    };
    return image.owner == stack &&
           (!needed.contains(image.digest) || std::ranges::any_of(before->images, is_twin));
  });
  draft.put(std::move(cluster));
}

std::set<std::string> lost_images(const store::View& view, const HeldImages& held) {
  const store::Row<model::Cluster> cluster = view.cluster();
  std::vector<model::StoredImage> lost = cluster->images;
  for (const auto& one : held) {
    std::erase_if(
        lost, [&](const model::StoredImage& image) { return one.second.contains(image.digest); });
  }
  std::set<std::string> used, names;
  if (std::ranges::any_of(lost, &model::StoredImage::replaced))
    used = used_digests(view, ImageUse::present);
  for (const model::StoredImage& image : lost) {
    if (!image.replaced || used.contains(image.digest))
      names.insert(model::familiar_image_name(image.name));
  }
  return names;
}

Status check_other_copies(const store::View& view, model::NodeId leaving, const HeldImages& held) {
  const auto remains = [&](const model::Node& other) {
    return other.id != leaving && other.spec.role == model::NodeRole::manager;
  };
  const store::Row<model::Node> node = view.node(leaving);
  if (!node || !node->manager || !view.first<model::Node>(remains)) return {};
  const auto own = held.find(leaving);
  if (own == held.end() && node->manager->reachability == model::Reachability::unreachable)
    return {};
  std::set<std::string> kept;
  for (const auto& [id, digests] : held) {
    if (const store::Row<model::Node> other = view.node(id); other && remains(*other))
      kept.insert(digests.begin(), digests.end());
  }
  const store::Row<model::Cluster> cluster = view.cluster();
  for (const model::StoredImage& image : cluster->images) {
    const bool may_have = own == held.end() || own->second.contains(image.digest);
    if (!may_have || kept.contains(image.digest)) continue;
    return fail(ErrorKind::busy,
                "no other manager has the stored image " + model::familiar_image_name(image.name) +
                    " yet; try again when `skep image ls --cluster` shows a second copy, or remove "
                    "the image");
  }
  return {};
}

}  // namespace skep::requests
