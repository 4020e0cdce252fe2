// Finds and names the local volumes of a slot. A templated volume name counts only if all the
// slot's tasks get the same name, which is tested with two dummy tasks on two dummy nodes.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/local_volumes.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cctype>
#include <cstdio>

#include "core/base/text.hpp"
#include "core/rules/features.hpp"
#include "core/rules/lone_writers.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/task_templates.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/templates/template.hpp"

namespace skep::model {
namespace {

// Paths that exist on every machine, and hold no service's data.
constexpr std::string_view kSystemPaths[] = {
    "/dev/",         "/proc/",           "/sys/",           "/run/",         "/var/run/",
    "/lib/modules/", "/var/lib/docker/", "/etc/localtime/", "/etc/timezone/"};
// What is in these folders belongs to the machine's system.
constexpr std::string_view kProgramFolders[] = {
    "/bin/",      "/sbin/",    "/lib/",           "/usr/bin/",
    "/usr/sbin/", "/usr/lib/", "/usr/local/bin/", "/usr/share/zoneinfo/"};
constexpr std::string_view kMachineFiles =
    "/etc/hosts /etc/hostname /etc/resolv.conf /etc/machine-id /etc/passwd "
    "/etc/group /etc/os-release /etc/ssl/certs /usr/src";

// Expands the template in a volume's name. Returns "" if the name depends on the task's id or node,
// and so differs between the tasks of one replica. expand_hostname() is used for its low limit on a
// template's evaluation cost, which keeps an expensive template from stalling the leader.
std::string slot_volume_name(const std::string& source, const Task& task, const Labels& labels) {
  if (!templates::is_template(source)) return source;
  const auto expanded = [&](uint64_t bits) {
    Task other = task;
    other.id.bits = other.node.bits = {bits, bits};
    const NodeDescription node{.hostname = other.node.str()};
    return expand_hostname(source, template_context(other, labels, node)).value_or("");
  };
  const std::string name = expanded(1);
  return name == expanded(UINT64_MAX) ? name : "";
}

}  // namespace

VolumePolicy volume_policy(const ServiceSpec& spec) {
  return spec.settings.volume_policy.value_or(is_global(spec.mode) ? VolumePolicy::move
                                                                   : VolumePolicy::pin);
}

uint64_t concurrent_tasks(const ServiceSpec& spec) {
  if (const auto* service = std::get_if<Replicated>(&spec.mode)) return service->replicas;
  const auto* job = std::get_if<ReplicatedJob>(&spec.mode);
  if (!job) return 0;
  return std::min(job->total_completions, job->max_concurrent ? job->max_concurrent : UINT64_MAX);
}

bool has_one_replica_per_node(const ServiceSpec& spec) {
  const auto is_fixed = [](const PortConfig& port) { return port.published != 0; };
  return (spec.task.placement && spec.task.placement->max_replicas_per_node == 1) ||
         std::ranges::any_of(host_ports_of(spec), is_fixed);
}

bool runs_apart(const ServiceSpec& spec) {
  const uint64_t tasks = concurrent_tasks(spec);
  if (tasks <= 1) return is_global(spec.mode);
  const std::optional<Placement>& placement = spec.task.placement;
  const uint64_t limit = placement ? placement->max_replicas_per_node : 0;
  return (limit != 0 && limit < tasks) || (placement && !placement->spread_over.empty()) ||
         has_one_replica_per_node(spec) || joins(spec.task, kHostNetwork);
}

bool allows_overlap(const ServiceSpec& spec) {
  return label_value(spec.labels, kVolumeOverlapLabel) == "allow";
}

bool must_stop_first(const ServiceSpec& spec, const IsLocal& is_local) {
  if (allows_overlap(spec)) return false;
  // Several replicas write to a share at the same time anyway.
  const auto is_written_alone = [&](const Mount& mount) {
    return has_place_alone(spec, mount) && mount.type == MountType::volume && mount.volume &&
           mount.volume->driver && !mount.source.empty() &&
           storage_of(*mount.volume->driver, mount.volume->labels) != Storage::memory;
  };
  const auto writes = [&](const Mount& mount) {
    return !mount.read_only && (is_local(mount) || is_written_alone(mount));
  };
  return keeps_anonymous_volumes(spec.labels) ||
         std::ranges::any_of(spec.task.container.mounts, writes) ||
         !data_binds(spec.task, spec.labels).empty();
}

bool shares_volumes(const ServiceSpec& spec) {
  return spec.labels.contains(std::string(kVolumesLabel)) ? insists_on_sharing(spec)
                                                          : !runs_apart(spec);
}

bool stops_sharing(const ServiceSpec& before, const ServiceSpec* after) {
  return shares_volumes(before) && !insists_on_sharing(before) &&
         (!after ||
          (after->labels.contains(std::string(kVolumesLabel)) && !shares_volumes(*after)));
}

bool insists_on_sharing(const ServiceSpec& spec) {
  return label_value(spec.labels, kVolumesLabel) == "share";
}

std::vector<std::string> shareable_volumes(const ServiceSpec& spec) {
  std::vector<std::string> names;
  for (const Mount& mount : spec.task.container.mounts) {
    if (may_be_local(mount) && !templates::is_template(mount.source)) names.push_back(mount.source);
  }
  return names;
}

Storage storage_of(const VolumeDriverConfig& driver, const Labels& volume_labels,
                   Storage of_driver) {
  const bool is_local_driver = volume_driver_name(driver.name) == kLocalVolumeDriver;
  // A plain volume is a folder in skepd's data, whatever its label says.
  if (const std::string given = label_value(volume_labels, kSharedLabel);
      !given.empty() && (!is_local_driver || driver.options.contains("device")))
    return given == "true" ? Storage::shared : Storage::local;
  if (!is_local_driver) return of_driver;
  const std::string type = label_value(driver.options, "type");
  if (type == "tmpfs" || type == "ramfs") return Storage::memory;
  if (type.empty() || !is_among(type, "nfs nfs4 cifs smb3 ceph glusterfs lustre beegfs"))
    return Storage::local;
  // A server at a loopback address is another one on each node.
  const std::vector<std::string> options = split(label_value(driver.options, "o"), ',');
  const bool is_loopback = std::ranges::any_of(options, [](const std::string& option) {
    return option.starts_with("addr=127.") || option == "addr=localhost" || option == "addr=::1";
  });
  return is_loopback ? Storage::local : Storage::shared;
}

bool may_be_local(const Mount& mount) {
  if (mount.type != MountType::volume || mount.source.empty()) return false;
  return !mount.volume || storage_of(mount.volume->driver.value_or(VolumeDriverConfig()),
                                     mount.volume->labels) == Storage::local;
}

bool is_data_path(const std::string& path) {
  const std::string folder = path + "/";
  if (folder.starts_with("/run/media/")) return true;  // where disks are mounted
  return path != "/" && !path.ends_with(".sock") &&
         std::ranges::none_of(kSystemPaths,
                              [&](std::string_view system) { return folder.starts_with(system); });
}

bool is_scratch_path(const std::string& path) {
  const std::string clean = clean_path(path);
  return is_among(clean, "/tmp /var/tmp /var/log /run /var/run") ||
         clean.starts_with("/var/run/") || (clean.starts_with("/run/") && !is_data_path(clean));
}

bool is_machine_path(const std::string& path) {
  const std::string clean = clean_path(path);
  return !is_data_path(clean) || is_scratch_path(clean) || is_among(clean, kMachineFiles) ||
         std::ranges::any_of(kProgramFolders,
                             [&](std::string_view top) { return (clean + "/").starts_with(top); });
}

bool is_machines_own(const std::string& path) {
  // The folders above these count too, but not what lies beside them, such as /etc/letsencrypt.
  constexpr char kOwn[] =
      "/bin /boot /lib /lib64 /sbin /usr/bin /usr/lib /usr/libexec /usr/local/bin /usr/sbin "
      "/etc/fstab /etc/group /etc/gshadow /etc/hostname /etc/hosts /etc/machine-id /etc/os-release "
      "/etc/passwd /etc/pki /etc/resolv.conf /etc/shadow /etc/skep /etc/ssh /etc/ssl /etc/sudoers "
      "/etc/systemd /opt/skep /root/.ssh /var/lib/containerd /var/lib/skep";
  return std::ranges::any_of(split(kOwn, ' '), [&](const std::string& own) {
    return is_in_folder(path, own) || is_in_folder(own, path);
  });
}

bool is_data_bind(const Mount& mount) {
  return mount.type == MountType::bind && !mount.read_only && is_data_path(mount.source);
}

std::vector<std::string> data_binds(const TaskSpec& task, const Labels& service_labels) {
  std::vector<std::string> paths;
  for (const Mount& mount : task.container.mounts) {
    if (is_data_bind(mount) && (!is_machine_path(mount.source) || guards_data(service_labels)))
      paths.push_back(mount.source);
  }
  return paths;
}

std::string mount_text(const std::string& text, const Task& task, const ServiceSpec& spec,
                       const Node* node) {
  if (!node || !templates::is_template(text)) return slot_volume_name(text, task, spec.labels);
  Task placed = task;
  placed.node = node->id;
  return expand_hostname(text, template_context(placed, spec.labels, node->description))
      .value_or("");
}

bool is_named_by_task(const std::string& source, const Task& task, const ServiceSpec& spec) {
  if (!templates::is_template(source)) return false;
  const Node node{.id = task.node};
  Task next = task;
  ++next.id.bits.low;
  return mount_text(source, task, spec, &node) != mount_text(source, next, spec, &node);
}

bool has_volume_named_by_node(const Task& task, const ServiceSpec& spec) {
  return std::ranges::any_of(spec.task.container.mounts, [&](const Mount& mount) {
    return mount.is_volume() && !mount.source.empty() &&
           slot_volume_name(mount.source, task, spec.labels).empty();
  });
}

std::vector<std::string> slot_volumes(const Task& task, const ServiceSpec& spec) {
  std::vector<std::string> names;
  for (const Mount& mount : spec.task.container.mounts) {
    if (task.slot.node || !may_be_local(mount)) continue;
    std::string name = slot_volume_name(mount.source, task, spec.labels);
    if (!name.empty() && std::ranges::count(task.volumes, name, &TaskVolume::name) == 0)
      names.push_back(std::move(name));
  }
  if (task.slot.node) return names;
  std::ranges::copy(task.status.anonymous_volumes, std::back_inserter(names));
  for (const std::string& source : data_binds(spec.task, spec.labels)) {
    const std::string path = slot_volume_name(source, task, spec.labels);
    if (names_a_bind(path)) names.push_back(path.substr(0, kVolumeNameLengthMax));
  }
  return names;
}

bool keeps_anonymous_volumes(const Labels& service_labels) {
  static const std::string kLabel(kAnonymousVolumesLabel);
  const auto label = service_labels.find(kLabel);
  return label == service_labels.end() ? needs_snapshots(service_labels) : label->second == "keep";
}

bool observes_anonymous_volumes(const ServiceSpec& spec) {
  static const std::string kLabel(kAnonymousVolumesLabel), kOneOff(kAttendedLabel);
  return !is_job(spec.mode) && !spec.labels.contains(kLabel) && !spec.labels.contains(kOneOff) &&
         !needs_snapshots(spec.labels);
}

// Returns a prefix such as "web.1.anon". For a global service, the slot's node id is left out: it
// changes when the machine rejoins the cluster, and the volume's name would change with it.
std::string anonymous_volume_prefix(const Task& task) {
  return fmt::format("{}.{}.anon", task.service_name, task.slot.number);
}

std::string anonymous_volume_name(const std::string& prefix, const std::string& target) {
  constexpr size_t kPathBytesMax = 28;  // leaves room for the longest prefix and the hash
  const std::string path = clean_path(target);
  std::string shown = path.substr(0, kPathBytesMax);
  std::ranges::replace_if(
      shown, [](unsigned char c) { return !std::isalnum(c); }, '-');
  char hash[10];
  std::snprintf(hash, sizeof hash, "-%08x", static_cast<uint32_t>(fnv1a(path)));
  return prefix + shown + hash;
}

std::vector<std::string> anonymous_volumes_among(const Task& task, const ServiceSpec& spec,
                                                 std::vector<std::string> names) {
  if (names.empty() || !may_keep_anonymous_volumes(spec)) return {};
  const std::string prefix = anonymous_volume_prefix(task);
  // Keep only this slot's anonymous volumes. Matching the prefix isn't enough: the volumes of a
  // service named "web.1.anon-x" also begin with the prefix for slot 1 of "web". Their names have
  // another dot after the prefix, which this slot's volume names never do.
  std::erase_if(names, [&](const std::string& name) {
    return !name.starts_with(prefix + "-") || name.find('.', prefix.size()) != name.npos;
  });
  for (const Mount& mount : spec.task.container.mounts) {
    const bool is_anonymous = mount.type == MountType::volume && mount.source.empty();
    if (!is_anonymous && !names.empty())
      std::erase(names, anonymous_volume_name(prefix, mount.target));
  }
  return names;
}

VolumeClaimId claim_id(const Task& task, std::string_view volume) {
  return {{fnv1a(task.service_name + "." + task.slot.str()), fnv1a(volume)}};
}

std::string data_name(const std::string& volume) {
  return names_a_bind(volume) ? clean_path(volume) : volume;
}

std::string move_warning(const VolumeClaim& claim, const std::string& hostname) {
  if (!claim.moved_task)
    return "volume " + claim.volume + " was copied from " + claim.former_hostname;
  const std::string volume = "volume " + claim.volume;
  if (claim.former_hostname == hostname)
    return volume + " was last used before the node joined again";
  const std::string left =
      volume + " is new or outdated: this replica's data is on " + claim.former_hostname;
  return names_a_bind(claim.volume)
             ? left
             : fmt::format("{}; to go back to it: skep volume move --no-copy --node {} {} {}", left,
                           hostname, claim.volume, claim.former_hostname);
}

}  // namespace skep::model
