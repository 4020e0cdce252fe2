// Computes a spec's weight: the cost of one of its tasks to the managers, relative to a typical
// task. Each term of the sum is rounded down, so a spec with a little of everything weighs 1.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/spec_weight.hpp"

#include "core/model/codec/codec.hpp"
#include "core/model/codec/service.pb.h"
#include "core/model/spec_parts.hpp"
#include "core/rules/task_templates.hpp"

namespace skep::codec {

size_t spec_weight(const model::ServiceSpec& spec) {
  constexpr size_t kBytesPerWeight = 4096;
  proto::ServiceSpec message;
  encode(spec, &message);
  const size_t of_size = message.ByteSizeLong() / kBytesPerWeight;
  const model::TaskSpec& task = spec.task;
  const model::ContainerSpec& container = task.container;
  size_t weight = 1 + of_size + container.mounts.size() / 4 + task.networks.size() / 3 +
                  (container.configs.size() + container.secrets.size()) / 16;
  for (const model::NetworkAttachment& network : task.networks)
    weight += network.aliases.size() / 16;
  if (spec.endpoint) weight += spec.endpoint->ports.size() / 64 + task.host_ports.size() / 16;
  // With a high limit on restart attempts, a slot keeps more than the usual five ended tasks. The
  // node holds a copy of the spec for each of them, so raise the estimated cost (`weight`) in
  // proportion to the spec's size.
  if (task.restart) weight += (1 + of_size) * (model::attempts_limit(*task.restart) / 32);
  if (task.placement) weight += task.placement->constraints.size() / 8;
  // Templates raise a task's estimated cost (`weight`), because a node expands the templates of all
  // its new tasks at once.
  weight += model::template_steps_max(container) / 128;
  // Add to the spec's weight (its estimated cost per task), because the leader parses these
  // templates and copies the labels for each task. A template with a `range` loop adds more, since
  // the loop can run until the template's step limit.
  for (const std::string_view text : model::templates_of_leader(container)) {
    const size_t of_loop = text.find("range") == text.npos ? 0 : 32;
    weight += 2 + text.size() / 16 + of_loop + of_size + spec.labels.size() / 8;
  }
  return weight;
}

}  // namespace skep::codec
