// skep's own endpoints for saving the cluster state to a file and restoring a cluster from it.
//
//   POST /skep/v1/snapshot/save      takes {"passphrase": "..."} or {"plain": true}; sends the file
//   POST /skep/v1/snapshot/restore   takes the line below, then the file; returns {"node": ID}
//        {"passphrase": "...", "listen_addr": "0.0.0.0:2377", "advertise_addr": "10.0.0.1"}
//
// The file is built before its first byte is sent, so failures are ordinary error responses. It
// ends with a trailer, by which the client verifies that it is complete
// (daemon/storage/archive.hpp).
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "daemon/api/handler/context.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr size_t kPieceBytes = 256 << 10;
constexpr uint64_t kRestoreMax = uint64_t{4} << 30;  // bytes; a million tasks and their history fit

Result<Json> parse_object(std::string_view text) {
  Json json = text.empty() ? Json::object() : parse_json<Json>(text);
  if (!json.is_object()) return fail(ErrorKind::invalid, "the body is not a JSON object");
  return json;
}

Result<std::optional<std::string>> text_of(const Json& json, const char* key) {
  const auto found = json.find(key);
  if (found == json.end() || found->is_null()) return std::optional<std::string>();
  if (!found->is_string()) {
    return fail(ErrorKind::invalid,
                std::string(key) + ": expected a string, got " + found->type_name());
  }
  return std::optional(found->get<std::string>());
}

Result<std::optional<std::string>> passphrase_of(const Json& json) {
  SKEP_TRY_ASSIGN(std::optional<std::string> passphrase, text_of(json, "passphrase"));
  if (passphrase && passphrase->empty()) {
    return fail(ErrorKind::invalid, "passphrase: an empty one protects nothing");
  }
  return passphrase;
}

Answer save(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const Json body, parse_object(request.body));
  SKEP_CO_TRY_ASSIGN(std::optional<std::string> passphrase, passphrase_of(body));
  const auto plain = body.find("plain");
  const bool is_plain = plain != body.end() && *plain == true;
  if (passphrase.has_value() == is_plain) {
    co_return fail(ErrorKind::invalid,
                   "a snapshot holds the key of the cluster's root: give either a passphrase, or "
                   "\"plain\": true");
  }
  SKEP_CO_TRY_ASSIGN(const storage::NamelessFile file,
                     co_await context.control.save_snapshot(std::move(passphrase)));
  if (!co_await exchange.begin_stream(200, "application/octet-stream")) {
    co_return Response::sent();
  }
  for (uint64_t offset = 0; offset < file.size(); offset += kPieceBytes) {
    Result<std::string> piece = file.read(offset, kPieceBytes);
    // On an error, just stop: the client will notice that the snapshot file lacks its trailer.
    if (!piece || !co_await exchange.write(std::move(*piece))) break;
  }
  co_return Response::sent();
}

Answer restore(Context& context, const Request& request, Exchange&) {
  const size_t end = std::min(request.body.find('\n'), request.body.size());
  SKEP_CO_TRY_ASSIGN(const Json body, parse_object(std::string_view(request.body).substr(0, end)));
  manager::RestoreRequest wanted;
  SKEP_CO_TRY_ASSIGN(wanted.passphrase, passphrase_of(body));
  SKEP_CO_TRY_ASSIGN(const std::optional<std::string> listen, text_of(body, "listen_addr"));
  SKEP_CO_TRY_ASSIGN(const std::optional<std::string> advertise, text_of(body, "advertise_addr"));
  wanted.listen_address = listen.value_or("");
  wanted.advertise_address = advertise.value_or("");
  wanted.file = std::make_shared<const std::string>(
      std::string_view(request.body).substr(std::min(end + 1, request.body.size())));
  SKEP_CO_TRY_ASSIGN(const model::NodeId node,
                     co_await context.control.restore_snapshot(std::move(wanted)));
  co_return Response::json(Json({{"node", node.str()}}).dump());
}

}  // namespace

const Routes kSnapshotRoutes = {
    {"POST", "/skep/v1/snapshot/save", &save, Role::admin},
    {"POST", "/skep/v1/snapshot/restore", &restore, Role::admin, Fresh::no, kRestoreMax}};

}  // namespace skep::api
