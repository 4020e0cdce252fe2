// Creates and deletes containerd leases, which protect work in progress from garbage collection.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/leases.hpp"

#include <google/protobuf/empty.pb.h>

#include <ctime>

#include "github.com/containerd/containerd/api/services/leases/v1/leases.pb.h"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/text.hpp"

namespace skep::containerd {

namespace leases = ::containerd::services::leases::v1;
using google::protobuf::Empty;

namespace {

constexpr const char* kContainerLabel = "io.skep.container";
constexpr const char* kCreateMethod = "Leases/Create";
constexpr const char* kDeleteMethod = "Leases/Delete";
constexpr int kLifetimeS = 3600;  // longer than any create or pull may take
constexpr int kTransferLifetimeS = 24 * 3600;

leases::CreateRequest new_lease(const std::string& name, const std::string& node,
                                int lifetime_s = kLifetimeS) {
  leases::CreateRequest lease;
  lease.set_id(name);
  (*lease.mutable_labels())[kNodeLabel] = node;
  (*lease.mutable_labels())["containerd.io/gc.expire"] = rfc3339(time(nullptr) + lifetime_s, 0);
  return lease;
}

leases::DeleteRequest deletion(const std::string& name) {
  leases::DeleteRequest request;
  request.set_id(name);
  return request;
}

std::string lease_for_blob(const std::string& digest) {
  return "skep-blob-" + digest.substr(digest.find(':') + 1);
}

}  // namespace

std::string Leases::name_for_container(const std::string& id) {
  return "skep-" + id;
}

std::future<bool> Leases::take_for_container(const std::string& id) {
  const std::string name = name_for_container(id);
  mark_in_use(name);
  leases::CreateRequest lease = new_lease(name, config_.node);
  (*lease.mutable_labels())[kContainerLabel] = id;
  auto promise = std::make_shared<std::promise<bool>>();
  rpc_.async<leases::CreateResponse>(kCreateMethod, lease, {},
                                     [promise](RpcStatus status, leases::CreateResponse&) {
                                       try {
                                         if (status.code != RpcCode::already_exists)
                                           throw_if_failed(status);
                                         promise->set_value(status.code == RpcCode::already_exists);
                                       } catch (const sdk::Failure&) {
                                         promise->set_exception(std::current_exception());
                                       }
                                     });
  return promise->get_future();
}

bool Leases::end_for_container(const std::string& id) {
  return rpc_.call_if_exists<Empty>(kDeleteMethod, deletion(name_for_container(id))).has_value();
}

void Leases::take_for_pull(std::function<void(RpcStatus, std::string name)> done) {
  const std::string name = random_name("skep-pull");
  mark_in_use(name);
  rpc_.async<leases::CreateResponse>(
      kCreateMethod, new_lease(name, config_.node), {},
      [this, name, done = std::move(done)](RpcStatus status, leases::CreateResponse&) {
        if (!status.ok()) leave(name);
        done(std::move(status), name);
      });
}

void Leases::take_for_blob(const std::string& digest) {
  const std::string name = lease_for_blob(digest);
  rpc_.call_if_exists<Empty>(kDeleteMethod, deletion(name));  // an earlier one may have expired
  rpc_.begin<leases::CreateResponse>(kCreateMethod, new_lease(name, config_.node))
      .unless(RpcCode::already_exists);
  hold(name, "content", digest);
}

void Leases::end_for_blob(const std::string& digest) {
  end(lease_for_blob(digest));
}

void Leases::hold(const std::string& name, const std::string& type, const std::string& id) {
  leases::AddResourceRequest request;
  request.set_id(name);
  request.mutable_resource()->set_type(type);
  request.mutable_resource()->set_id(id);
  rpc_.call<Empty>("Leases/AddResource", request);
}

Leases::Scoped::Scoped(Leases& owner) : owner_(owner), name_(random_name("skep-transfer")) {
  owner_.mark_in_use(name_);
  const leases::CreateRequest lease = new_lease(name_, owner_.config_.node, kTransferLifetimeS);
  const RpcStatus status = owner_.rpc_.begin<leases::CreateResponse>(kCreateMethod, lease).status();
  if (!status.ok()) owner_.leave(name_);
  throw_if_failed(status);
}

// Deletes the containerd lease. A failure is ignored: a later cleanup finds the lease by its label.
Leases::Scoped::~Scoped() {
  leases::DeleteRequest request = deletion(name_);
  request.set_sync(true);
  owner_.rpc_.begin<Empty>(kDeleteMethod, request).status();
  owner_.leave(name_);
}

void Leases::end(const std::string& name) {
  rpc_.async<Empty>(kDeleteMethod, deletion(name), {},
                    [this, name](RpcStatus, Empty&) { leave(name); });
}

void Leases::end_and_wait(const std::string& name) {
  auto deleted = rpc_.begin<Empty>(kDeleteMethod, deletion(name));
  const RpcStatus status = deleted.status();
  leave(name);
  if (status.code != RpcCode::not_found) throw_if_failed(status);
}

void Leases::mark_in_use(const std::string& name) {
  const std::lock_guard lock(mutex_);
  held_.insert(name);
}

void Leases::leave(const std::string& name) {
  const std::lock_guard lock(mutex_);
  held_.erase(name);
}

Leases::Remains Leases::remains() {
  leases::ListRequest request;
  request.add_filters("labels.\"io.skep.node\"==" + filter_quoted(config_.node));
  const auto reply = rpc_.call<leases::ListResponse>("Leases/List", request);
  Remains remains;
  const std::lock_guard lock(mutex_);
  for (const leases::Lease& lease : reply.leases()) {
    if (held_.contains(lease.id())) continue;
    remains.leases.push_back(lease.id());
    const auto container = lease.labels().find(kContainerLabel);
    if (container != lease.labels().end()) remains.containers.push_back(container->second);
  }
  return remains;
}

void Leases::end_all(const std::vector<std::string>& names) {
  std::vector<Started<Empty>> started;
  {
    const std::lock_guard lock(mutex_);
    // Skip containerd leases that are in use again: a new call that creates a container may have
    // taken over the lease that a crashed call left behind.
    for (const std::string& name : names) {
      if (!held_.contains(name))
        started.push_back(rpc_.begin<Empty>(kDeleteMethod, deletion(name)));
    }
  }
  for (Started<Empty>& one : started) one.unless(RpcCode::not_found);
  if (!started.empty()) collect_garbage();
}

// Triggers containerd's garbage collection. By default it runs after a hundred changes, which a
// quiet node may never reach. Deleting a lease with `sync` forces it. We don't wait for the
// deletion, so the lease gets a random name that nothing else will reuse.
void Leases::collect_garbage() {
  const std::string name = random_name("skep-collect");
  rpc_.call<leases::CreateResponse>(kCreateMethod, new_lease(name, config_.node));
  leases::DeleteRequest request = deletion(name);
  request.set_sync(true);
  rpc_.async<Empty>(kDeleteMethod, request, {}, [](RpcStatus, Empty&) {});
}

}  // namespace skep::containerd
