// Makes unary gRPC calls. It uses gRPC's C library, whose headers compile in a fraction of the time
// that those for C++ take.
// SPDX-License-Identifier: Apache-2.0
#include "client.hpp"

#include <grpc/byte_buffer_reader.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpc/support/time.h>

#include <sstream>

#include "sdk/os/sockets.hpp"

namespace skep::volume_csi {
namespace {

constexpr int64_t kPollMs = 100;   // between two checks whether skep still waits for the call
constexpr int64_t kSpareMs = 500;  // a call ends this long before skep's deadline, to say why
constexpr int kSingleNodeWriter = 1;
constexpr int kMultiNodeMultiWriter = 5;

// The gRPC errors that aren't retried, each with its skep status. All others are worth a retry,
// even INTERNAL, which CSI plugins return during an outage of their storage.
constexpr std::pair<grpc_status_code, skep_status> kFinalErrors[] = {
    {GRPC_STATUS_INVALID_ARGUMENT, SKEP_E_INVALID},
    {GRPC_STATUS_OUT_OF_RANGE, SKEP_E_INVALID},
    {GRPC_STATUS_UNIMPLEMENTED, SKEP_E_INVALID},  // skep would skip an unimplemented step
    {GRPC_STATUS_NOT_FOUND, SKEP_E_NOTFOUND},
    {GRPC_STATUS_ALREADY_EXISTS, SKEP_E_EXISTS},
    {GRPC_STATUS_PERMISSION_DENIED, SKEP_E_DENIED},
    {GRPC_STATUS_UNAUTHENTICATED, SKEP_E_DENIED},
    {GRPC_STATUS_RESOURCE_EXHAUSTED, SKEP_E_EXHAUSTED},
    {GRPC_STATUS_FAILED_PRECONDITION, SKEP_E_PRECONDITION}};

gpr_timespec in_ms(int64_t ms) {
  return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(ms, GPR_TIMESPAN));
}

// Returns the bytes of the slice, and releases it.
std::string take(grpc_slice slice) {
  std::string bytes(reinterpret_cast<const char*>(GRPC_SLICE_START_PTR(slice)),
                    GRPC_SLICE_LENGTH(slice));
  grpc_slice_unref(slice);
  return bytes;
}

grpc_channel* open_channel(const std::string& socket) {
  static std::once_flag initialized;
  std::call_once(initialized, grpc_init);
  // Don't share a gRPC connection: after the CSI plugin was down, its reconnect back-off could last
  // minutes. Also set the HTTP/2 authority, because some servers refuse the default, which is the
  // socket's path.
  grpc_arg settings[] = {
      {GRPC_ARG_INTEGER, const_cast<char*>(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL), {.integer = 1}},
      {GRPC_ARG_STRING,
       const_cast<char*>(GRPC_ARG_DEFAULT_AUTHORITY),
       {.string = const_cast<char*>("localhost")}}};
  const grpc_channel_args arguments{std::size(settings), settings};
  grpc_channel_credentials* const plain = grpc_insecure_credentials_create();
  grpc_channel* const channel = grpc_channel_create(("unix:" + socket).c_str(), plain, &arguments);
  grpc_channel_credentials_release(plain);
  return channel;
}

// Waits for the end of the call, and cancels it once skep no longer wants its result.
void await_call(grpc_completion_queue* queue, grpc_call* call) {
  while (grpc_completion_queue_pluck(queue, call, in_ms(kPollMs), nullptr).type ==
         GRPC_QUEUE_TIMEOUT) {
    try {
      sdk::throw_if_cancelled(kSpareMs);
    } catch (const Failure&) {
      grpc_call_cancel_with_status(call, GRPC_STATUS_DEADLINE_EXCEEDED, "", nullptr);
    }
  }
}

struct Answer {
  grpc_status_code code = GRPC_STATUS_UNKNOWN;
  std::string error;
  std::optional<std::string> reply;
};

Answer unary_call(const Client& client, const std::string& path, const std::string& request) {
  grpc_channel* const channel = open_channel(client.socket);
  grpc_completion_queue* const queue = grpc_completion_queue_create_for_pluck(nullptr);
  const grpc_slice method = grpc_slice_from_copied_string(path.c_str());
  grpc_call* const call = grpc_channel_create_call(channel, nullptr, 0, queue, method, nullptr,
                                                   in_ms(client.timeout.count()), nullptr);
  grpc_slice bytes = grpc_slice_from_copied_buffer(request.data(), request.size());
  grpc_byte_buffer* const sent = grpc_raw_byte_buffer_create(&bytes, 1);
  grpc_byte_buffer* received = nullptr;
  grpc_metadata_array headers{};
  grpc_metadata_array trailers{};
  grpc_slice error = grpc_empty_slice();
  Answer answer;
  const grpc_op steps[] = {
      {.op = GRPC_OP_SEND_INITIAL_METADATA},
      {.op = GRPC_OP_SEND_MESSAGE, .data = {.send_message = {sent}}},
      {.op = GRPC_OP_SEND_CLOSE_FROM_CLIENT},
      {.op = GRPC_OP_RECV_INITIAL_METADATA, .data = {.recv_initial_metadata = {&headers}}},
      {.op = GRPC_OP_RECV_MESSAGE, .data = {.recv_message = {&received}}},
      {.op = GRPC_OP_RECV_STATUS_ON_CLIENT,
       .data = {.recv_status_on_client = {&trailers, &answer.code, &error}}}};
  if (grpc_call_start_batch(call, steps, std::size(steps), call, nullptr) == GRPC_CALL_OK)
    await_call(queue, call);
  answer.error = take(error);
  if (grpc_byte_buffer_reader reader; received && grpc_byte_buffer_reader_init(&reader, received)) {
    answer.reply = take(grpc_byte_buffer_reader_readall(&reader));
    grpc_byte_buffer_reader_destroy(&reader);
  }
  for (grpc_byte_buffer* buffer : {sent, received}) grpc_byte_buffer_destroy(buffer);
  for (grpc_metadata_array* array : {&headers, &trailers}) grpc_metadata_array_destroy(array);
  for (const grpc_slice& slice : {method, bytes}) grpc_slice_unref(slice);
  grpc_call_unref(call);
  grpc_channel_destroy(channel);
  grpc_completion_queue_destroy(queue);
  return answer;
}

std::string without_secrets(std::string text, const sdk::Secrets& secrets) {
  for (const auto& [key, data] : secrets.all()) {
    const std::string secret = data.substr(0, data.find_last_not_of(" \r\n") + 1);
    if (secret.empty()) continue;
    for (size_t at = 0; (at = text.find(secret, at)) != std::string::npos; at += 3)
      text.replace(at, secret.size(), "***");
  }
  return text;
}

std::string title_of(const std::string& method) {
  return "the CSI plugin's " + method.substr(method.find('/') + 1);
}

}  // namespace

Pairs pairs_of(const sdk::TextMap& map) {
  Pairs pairs;
  for (const auto& [key, value] : map) {
    csi::Pair* const pair = pairs.Add();
    pair->set_key(key);
    pair->set_value(value);
  }
  return pairs;
}

sdk::TextMap map_of(const Pairs& pairs) {
  sdk::TextMap map;
  for (const csi::Pair& pair : pairs) map[pair.key()] = pair.value();
  return map;
}

bool Client::has(const Feature& feature) const {
  const auto reply = call<csi::CapabilitiesResponse>(feature.method);
  return std::any_of(
      reply.capabilities().begin(), reply.capabilities().end(),
      [&](const csi::Capability& one) { return one.rpc().value() == feature.number; });
}

void Client::check_reply(bool is_valid, const std::string& method) const {
  if (is_valid) return;
  throw Failure(SKEP_E_UNAVAILABLE,
                title_of(method) + " gave an invalid reply; check what listens at " + socket);
}

std::string Client::exchange(const std::string& method, const std::string& request,
                             const sdk::Secrets& secrets) const {
  const Answer answer = unary_call(*this, "/csi.v1." + method, request);
  if (answer.code == GRPC_STATUS_OK) {
    check_reply(answer.reply.has_value(), method);
    return *answer.reply;
  }
  sdk::throw_if_cancelled();
  if (answer.code == GRPC_STATUS_DEADLINE_EXCEEDED)
    throw Failure(SKEP_E_UNAVAILABLE, title_of(method) + " didn't answer in time; see its log");
  if (answer.code == GRPC_STATUS_UNAVAILABLE &&
      !os::connect_unix(socket, SOCK_STREAM | SOCK_NONBLOCK))
    throw Failure(SKEP_E_UNAVAILABLE, "no CSI plugin listens at " + socket + "; start its service");
  skep_status code = SKEP_E_UNAVAILABLE;
  for (const auto& [theirs, ours] : kFinalErrors) {
    if (theirs == answer.code) code = ours;
  }
  // Report BUSY instead. If the `stage` (mount) operation returned PRECONDITION, skep would
  // conclude that this node is fenced, that is, cut off from the volume.
  if (code == SKEP_E_PRECONDITION && method.starts_with("Node/")) code = SKEP_E_BUSY;
  throw Failure(code, title_of(method) + " failed: " + without_secrets(answer.error, secrets));
}

Handle::Handle(const json& document) {
  const sdk::Fields fields(document, "handle");
  id = fields.text("id");
  context = pairs_of(fields.text_map("context"));
  formatted_bytes = fields.integer("formatted_bytes", 0);
  capability.mutable_mount()->set_fs_type(fields.text("fs_type", ""));
  std::istringstream flags(fields.text("mount_flags", ""));
  for (std::string flag; std::getline(flags, flag, ',');)
    capability.mutable_mount()->add_mount_flags(flag);
  // Always ask the CSI plugin for write access. skep itself makes mounts read-only, and enforces
  // how tasks may share the volume.
  capability.mutable_access_mode()->set_value(
      fields.boolean("multi_node", false) ? kMultiNodeMultiWriter : kSingleNodeWriter);
}

}  // namespace skep::volume_csi
