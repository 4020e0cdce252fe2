// The documents of skep/volume.h. Every call that changes a volume has its name as key.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/volume_driver.hpp"

#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/drivers/plugin.hpp"
#include "daemon/drivers/typed_call.hpp"
#include "sdk/os/json.hpp"
#include "skep/volume.h"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

CallOptions with_deadline_of(const host::Operation& operation) {
  CallOptions options;
  options.deadline_ms = operation.deadline_ms;
  return options;
}

// A handle is JSON from the driver. Anything else can't be a valid handle and is omitted.
void put_handle(json& document, const std::string& handle) {
  if (handle.empty()) return;
  json value = parse_json(handle);
  if (!value.is_discarded()) document["handle"] = std::move(value);
}

json volume_document(const std::string& volume, const std::string& handle) {
  json document = json::object();
  document["volume"] = volume;
  put_handle(document, handle);
  return document;
}

json holding_document(const VolumeHolding& holding) {
  json document = volume_document(holding.volume, holding.handle);
  document["holder"] = holding.holder;
  document["holders"] = holding.holders;
  if (holding.read_only) document["read_only"] = true;
  return document;
}

std::string volume_handle(const json& document) {
  return document.contains("handle") ? document.at("handle").dump() : "null";
}

KnownVolume known_volume(const json& document) {
  KnownVolume known;
  document.at("volume").get_to(known.volume);
  known.handle = volume_handle(document);
  known.path = document.value("path", "");
  if (document.contains("options")) document.at("options").get_to(known.options);
  return known;
}

VolumePage page_of(const json& document) {
  VolumePage page;
  for (const json& volume : document.at("volumes")) page.volumes.push_back(known_volume(volume));
  page.next = document.value("next", "");
  return page;
}

std::string read_scope(const json& document) {
  return document.value("scope", "local");
}
std::string read_path(const json& document) {
  return document.at("path").get<std::string>();
}
int64_t read_used_bytes(const json& document) {
  return document.at("used_bytes").get<int64_t>();
}

std::optional<model::ClusterDriver> read_cluster_support(const json& document) {
  if (!document.contains("cluster")) return std::nullopt;
  const std::string fence = document.at("cluster").value("fence", "none");
  model::ClusterDriver driver;
  driver.single_node = document.at("cluster").at("nodes") != "multi";
  if (fence == "volume") driver.fence = model::VolumeFence::volume;
  if (fence == "node") driver.fence = model::VolumeFence::node;
  return driver;
}
std::string read_storage_node(const json& document) {
  return document.at("node").get<std::string>();
}
model::VolumeReport read_step_reply(const json& document) {
  model::VolumeReport report;
  report.capacity_bytes = document.value("capacity_bytes", int64_t{0});
  for (const char* member : {"context", "handle"}) {
    if (document.contains(member)) report.text = to_text(document.at(member));
  }
  return report;
}

#define VOLUME_OPERATION(field) SKEP_OPERATION(SKEP_VOLUME_1, skep_volume_1, field)
#define BASE_OPERATION(field) SKEP_OPERATION(SKEP_BASE_1, skep_base_1, field)

struct StepCall {
  model::VolumeAction action;
  const host::Operation& operation;
  std::vector<const char*> members;  // of the request, beside "volume"
  bool may_be_absent = false;
};

const StepCall& call_of(model::VolumeAction action) {
  using Action = model::VolumeAction;
  constexpr bool kOptional = true;
  // clang-format off
  static const StepCall calls[] = {
      {Action::create, VOLUME_OPERATION(create), {"cluster", "options", "capacity_bytes"}},
      {Action::expand, VOLUME_OPERATION(expand), {"handle", "capacity_bytes"}},
      {Action::remove, VOLUME_OPERATION(remove), {"handle", "cluster"}},
      {Action::snapshot, VOLUME_OPERATION(snapshot), {"handle", "snapshot"}},
      {Action::remove_snapshot, VOLUME_OPERATION(remove_snapshot), {"handle", "snapshot"}, kOptional},
      {Action::attach, VOLUME_OPERATION(attach), {"handle", "node", "epoch"}, kOptional},
      {Action::detach, VOLUME_OPERATION(detach), {"handle", "node", "epoch"}, kOptional},
      {Action::fence, VOLUME_OPERATION(fence), {"handle", "node", "epoch"}},
      {Action::force_detach, VOLUME_OPERATION(detach), {"handle", "node", "epoch", "force", "fenced"}, kOptional},
      {Action::stage, VOLUME_OPERATION(stage), {"handle", "options", "context", "capacity_bytes", "epoch"}, kOptional},
      {Action::unstage, VOLUME_OPERATION(unstage), {"handle"}, kOptional},
      {Action::discard, VOLUME_OPERATION(unstage), {"handle", "discard"}, kOptional},
      {Action::unfence, VOLUME_OPERATION(unfence), {"handle", "node", "epoch"}, kOptional},
  };
  // clang-format on
  const auto* call = std::ranges::find(calls, action, &StepCall::action);
  SKEP_ASSERT(call != std::end(calls), "this action takes no call");
  return *call;
}

// The epoch is the volume's, not the step's: another attachment may have gone ahead meanwhile.
std::string step_document(const model::ClusterVolume& volume, const model::VolumeStep& step) {
  json all = {{"handle", nullptr},     {"options", volume.spec.options},
              {"epoch", volume.epoch}, {"snapshot", step.snapshot},
              {"cluster", true},       {"force", true},
              {"fenced", true},        {"discard", true}};
  put_handle(all, volume.handle);
  if (step.capacity_bytes > 0) all["capacity_bytes"] = step.capacity_bytes;
  if (const model::VolumeAttachment* one = attachment_of(volume, step.node)) {
    all["node"] = one->driver.storage_node.empty() ? one->node.str() : one->driver.storage_node;
    json context = parse_json(one->context);
    if (!context.is_discarded()) all["context"] = std::move(context);
  }
  json document = volume_document(volume.spec.name, {});
  for (const char* member : call_of(step.action).members) {
    if (all.contains(member)) document[member] = all[member];
  }
  return to_text(document);
}

}  // namespace

VolumeDriver::VolumeDriver(Plugin& plugin) : plugin_(&plugin) {}

asio::awaitable<Result<std::string>> VolumeDriver::scope() {
  const host::Operation& operation = BASE_OPERATION(capabilities);
  return ask(*plugin_, operation, std::string(), std::string("{}"), with_deadline_of(operation),
             &read_scope);
}

asio::awaitable<Result<std::string>> VolumeDriver::create(VolumeRequest request) {
  const host::Operation& operation = VOLUME_OPERATION(create);
  json document = volume_document(request.volume, {});
  if (!request.options.empty()) document["options"] = request.options;
  return ask(*plugin_, operation, request.volume, to_text(document), with_deadline_of(operation),
             &volume_handle);
}

asio::awaitable<Status> VolumeDriver::remove(std::string volume, std::string handle, bool force) {
  const host::Operation& operation = VOLUME_OPERATION(remove);
  json document = volume_document(volume, handle);
  if (force) document["force"] = true;
  return call_for_status(*plugin_, operation, volume, to_text(document),
                         with_deadline_of(operation));
}

asio::awaitable<Result<KnownVolume>> VolumeDriver::get(std::string volume) {
  const host::Operation& operation = VOLUME_OPERATION(get);
  return ask(*plugin_, operation, std::string(), to_text(volume_document(volume, {})),
             with_deadline_of(operation), &known_volume);
}

asio::awaitable<Result<VolumePage>> VolumeDriver::list(int64_t max, std::string token) {
  const host::Operation& operation = VOLUME_OPERATION(list);
  json document = json::object();
  document["max"] = max;
  if (!token.empty()) document["token"] = token;
  return ask(*plugin_, operation, std::string(), to_text(document), with_deadline_of(operation),
             &page_of);
}

asio::awaitable<Result<std::string>> VolumeDriver::publish(VolumeHolding holding) {
  const host::Operation& operation = VOLUME_OPERATION(publish);
  return ask(*plugin_, operation, holding.volume, to_text(holding_document(holding)),
             with_deadline_of(operation), &read_path);
}

asio::awaitable<Status> VolumeDriver::unpublish(VolumeHolding holding) {
  const host::Operation& operation = VOLUME_OPERATION(unpublish);
  return call_for_status(*plugin_, operation, holding.volume, to_text(holding_document(holding)),
                         with_deadline_of(operation));
}

asio::awaitable<Result<int64_t>> VolumeDriver::usage(std::string volume) {
  const host::Operation& operation = VOLUME_OPERATION(usage);
  return ask(*plugin_, operation, std::string(), to_text(volume_document(volume, {})),
             with_deadline_of(operation), &read_used_bytes);
}

asio::awaitable<Result<std::optional<model::ClusterDriver>>> VolumeDriver::cluster_support() {
  const host::Operation& capabilities = BASE_OPERATION(capabilities);
  SKEP_CO_TRY_ASSIGN(std::optional<model::ClusterDriver> driver,
                     co_await ask(*plugin_, capabilities, std::string(), std::string("{}"),
                                  with_deadline_of(capabilities), &read_cluster_support));
  if (!driver) co_return driver;
  const host::Operation& node_info = VOLUME_OPERATION(node_info);
  const Result<std::string> node =
      co_await ask(*plugin_, node_info, std::string(), std::string("{}"),
                   with_deadline_of(node_info), &read_storage_node);
  if (!node && node.error().kind != ErrorKind::unimplemented) co_return fail(node.error());
  driver->storage_node = node.value_or("");
  co_return driver;
}

asio::awaitable<Result<model::VolumeReport>> VolumeDriver::perform(
    const model::ClusterVolume& volume, const model::VolumeStep& step) {
  const StepCall& call = call_of(step.action);
  Result<model::VolumeReport> report =
      co_await ask(*plugin_, call.operation, volume.spec.name, step_document(volume, step),
                   with_deadline_of(call.operation), &read_step_reply);
  if (!report && call.may_be_absent && report.error().kind == ErrorKind::unimplemented)
    report = model::VolumeReport();
  if (report) report->step = step;
  co_return report;
}

asio::awaitable<Status> VolumeDriver::restore_from(RestoreSource source) {
  return plugin_->restore_from(std::move(source));
}

void VolumeDriver::forget_source() {
  plugin_->forget_source();
}

RestorePlan::Object restored_volume(const std::string& volume, const std::string& handle,
                                    const std::vector<std::string>& holders) {
  json more = json::object();
  more["holders"] = holders;
  return {volume, handle, to_text(more)};
}

}  // namespace skep::drivers
