// Fuzzes peer input: the frame reader, fed in two pieces, and the decoding of every node protocol
// message down to model values.
//
// The first byte selects the limit and the split point. Parsing must terminate without crashing,
// reading out of bounds or allocating beyond the limit. Run with `./dev fuzz frame -max_len=70000`.
// SPDX-License-Identifier: Apache-2.0
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/model/codec/codec.hpp"
#include "core/raft/codec/message_codec.hpp"
#include "daemon/agent/session/assignment_state.hpp"
#include "daemon/pki/pki.hpp"
#include "daemon/transport/address.hpp"
#include "daemon/transport/bounded_message.hpp"
#include "daemon/transport/frame_reader.hpp"
#include "daemon/transport/node_rpc.pb.h"

using namespace skep;

namespace {

void read_payload(const std::string& payload) {
  rpc::SessionRequest session;
  if (session.ParseFromString(payload)) {
    (void)codec::decode(session.description());
    (void)codec::decode(session.trust());
  }
  rpc::OverlayEndpointsRequest overlay_endpoints;
  if (overlay_endpoints.ParseFromString(payload)) {
    for (const proto::OverlayEndpoint& endpoint : overlay_endpoints.overlay_endpoints())
      (void)codec::decode(endpoint);
  }
  rpc::SessionItem session_item;
  if (session_item.ParseFromString(payload)) (void)codec::decode(session_item.node());
  rpc::StatusRequest status;
  status.set_session(std::string(2 * transport::kMessagePartsMax, 's'));  // so that it is measured
  if (transport::parse_bounded(status.SerializeAsString() + payload, status)) {
    (void)codec::decode(status.volume());
    for (const rpc::TaskStatusUpdate& update : status.updates()) {
      (void)codec::decode(update.status());
    }
  }
  rpc::AssignmentsItem item;
  agent::AssignmentState state;
  if (item.ParseFromString(payload) && state.apply(item)) (void)state.set();
  rpc::IssueCertificateRequest issue;
  (void)issue.ParseFromString(payload);
  (void)raft::decode_message(payload);
}

void read_signing_request(std::string_view der) {
  if (!der.starts_with('\x30')) return;  // OpenSSL is slow, and it refuses all but a sequence
  const model::WallTime now{1'700'000'000'000'000'000};
  static const pki::KeyAndCertificate root = pki::make_root().value();
  (void)pki::sign_request(root, pki::to_pem("CERTIFICATE REQUEST", der).value(), {}, now);
}

void read_frame(const rpc::Frame& frame) {
  switch (frame.kind_case()) {
    case rpc::Frame::kRequest:
      return read_payload(frame.request().payload());
    case rpc::Frame::kResponse:
      (void)transport::decode_failure(frame.response().failure());
      return read_payload(frame.response().payload());
    case rpc::Frame::kItem:
      return read_payload(frame.item().payload());
    case rpc::Frame::kGoodbye:
      (void)transport::decode_failure(frame.goodbye().failure());
      return;
    case rpc::Frame::kEnd:
    case rpc::Frame::kCancel:
    case rpc::Frame::KIND_NOT_SET:
      return;
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const std::string_view bytes(reinterpret_cast<const char*>(data + 1), size - 1);
  transport::FrameReader reader(data[0] < 128 ? 100 : transport::kAnonymousFrameBytesMax);
  const size_t cut = bytes.size() * (data[0] % 128) / 128;
  for (const std::string_view piece : {bytes.substr(0, cut), bytes.substr(cut)}) {
    reader.feed(piece);
    while (true) {
      const Result<std::optional<rpc::Frame>> frame = reader.next();
      if (!frame || !*frame) break;
      read_frame(**frame);
    }
  }
  read_payload(std::string(bytes));
  read_signing_request(bytes);
  (void)transport::parse_host_port(bytes);
  return 0;
}
