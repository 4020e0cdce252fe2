// A request can't hold a login. containerd asks for it on a stream, as often as it needs it.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/transfer_pull.hpp"

#include <atomic>

#include "github.com/containerd/containerd/api/services/version/v1/version.pb.h"
#include "google/protobuf/empty.pb.h"
#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/registry_hosts.hpp"
#include "runtime-containerd/text.hpp"
#include "transfer.pb.h"

namespace skep::containerd {
namespace {

transfer::Packed packed(const std::string& type, const Message& message) {
  transfer::Packed result;
  result.set_type("containerd." + type);
  result.set_value(message.SerializeAsString());
  return result;
}

transfer::Packed login_of(const sdk::json& auth) {
  const std::string token = auth.value("identity_token", "");
  transfer::Login login;
  login.set_kind(token.empty() ? transfer::Login::PASSWORD : transfer::Login::IDENTITY_TOKEN);
  login.set_username(auth.value("username", ""));
  login.set_secret(token.empty() ? auth.value("password", "") : token);
  return packed("types.transfer.AuthResponse", login);
}

transfer::Packed store_of(const std::string& reference, const std::string& snapshotter) {
  transfer::Store store;
  store.set_name(reference);
  transfer::Platform& platform = *store.add_platforms();
  platform.set_os("linux");
  platform.set_architecture(own_architecture());
  *store.add_unpacks()->mutable_platform() = platform;
  store.mutable_unpacks(0)->set_snapshotter(snapshotter);
  transfer::Store::Name& by_digest = *store.add_extra_references();
  by_digest.set_name(reference.substr(0, reference.find_first_of(":@", reference.find('/'))));
  by_digest.set_add_digest(true);
  return packed("types.transfer.ImageStore", store);
}

}  // namespace

std::string folder_for_transfer(Rpc& rpc, const Config& config, const std::string& registry) {
  const std::string folders =
      config.registry_config_path.empty() ? kContainerd2Folders : config.registry_config_path;
  const std::string folder = root_with_registry(folders, registry);
  if (folder.empty() || folder == folders) return "";
  const auto reply = rpc.call<::containerd::services::version::v1::VersionResponse>(
      "Version/Version", google::protobuf::Empty());
  return reply.version().starts_with("1.") || reply.version().starts_with("v1.") ? "" : folder;
}

RpcStatus pull_by_transfer(Rpc& rpc, const Config& config, PendingCall& held,
                           const std::string& reference, const std::string& folder,
                           const CallOptions& options) {
  transfer::Registry registry;
  registry.set_reference(reference);
  registry.mutable_resolver()->set_host_dir(folder);
  const auto is_over = std::make_shared<std::atomic<bool>>(false);
  std::optional<Rpc::Dialogue> logins;
  transfer::Packed question;
  const sdk::json auth = held.request().value("auth", sdk::json::object());
  if (auth.is_object() && !auth.empty()) {
    transfer::StreamInit stream;
    stream.set_id(random_name("login"));
    registry.mutable_resolver()->set_auth_stream(stream.id());
    logins.emplace(rpc, "Streaming/Stream", options.lease,
                   [&] { return *is_over || held.finished(); });
    logins->send(packed("services.streaming.v1.StreamInit", stream));
    logins->receive(question);  // the stream is registered
  }
  transfer::Request request;
  *request.mutable_source() = packed("types.transfer.OCIRegistry", registry);
  *request.mutable_destination() = store_of(reference, config.snapshotter);
  const auto outcome = std::make_shared<std::promise<RpcStatus>>();
  std::future<RpcStatus> ended = outcome->get_future();
  const CallHandlePtr handle = rpc.async<google::protobuf::Empty>(
      "Transfer/Transfer", request, options, [outcome, is_over](RpcStatus status, auto&) {
        *is_over = true;
        outcome->set_value(std::move(status));
      });
  held.on_abandon([handle] { handle->cancel(); });
  try {
    while (logins && logins->receive(question)) logins->send(login_of(auth));
  } catch (const sdk::Failure&) {
    // The stream ends only by a cancellation. If that wasn't ours, the pull can't go on.
    if (!*is_over) handle->cancel();
  }
  return ended.get();
}

}  // namespace skep::containerd
