// The memory that a row holds outside its struct. Count every new string, list or map of a row here.
//
// Counts sizes, not capacities, so that all managers get the same number for the same row.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/nouns.hpp"

namespace skep::store {
namespace {

template <class... Fields>
size_t heap_total(const Fields&... fields);

size_t heap_size(const std::string& text) {
  return text.size();
}

size_t heap_size(const model::Labels& labels) {
  constexpr size_t kMapNodeBytes = 4 * sizeof(void*) + sizeof(model::Labels::value_type);
  size_t bytes = 0;
  for (const auto& [key, value] : labels) bytes += kMapNodeBytes + key.size() + value.size();
  return bytes;
}

size_t heap_size(const model::Issuer& issuer) {
  return heap_total(issuer.subject_der, issuer.public_key_der);
}

size_t heap_size(const model::RootRotation& rotation) {
  return heap_total(rotation.certificate_pem, rotation.key_pem, rotation.cross_signed_pem,
                    rotation.issuer, rotation.worker_token, rotation.manager_token);
}

size_t heap_size(const model::EnginePlugin& plugin) {
  return heap_total(plugin.type, plugin.name);
}

size_t heap_size(const model::NodeDescription& node) {
  return heap_total(node.hostname, node.platform.architecture, node.platform.os,
                    node.engine_version, node.engine_labels, node.plugins, node.trouble,
                    node.routes, node.ports_in_use);
}

size_t heap_size(const model::ManagerStatus& manager) {
  return heap_total(manager.address);
}

size_t heap_size(const model::PortConfig& port) {
  return heap_total(port.name);
}

size_t heap_size(const model::UpdateStatus& update) {
  return heap_total(update.message);
}

size_t heap_size(const model::ContainerStatus& container) {
  return heap_total(container.container_id);
}

template <class T>
size_t heap_size(const std::optional<T>& value) {
  return value ? heap_size(*value) : 0;
}

template <class T>
size_t heap_size(const std::vector<T>& list) {
  size_t bytes = list.size() * sizeof(T);
  if constexpr (!std::is_trivially_copyable_v<T>) {
    for (const T& element : list) bytes += heap_size(element);
  }
  return bytes;
}

template <class... Fields>
size_t heap_total(const Fields&... fields) {
  return (heap_size(fields) + ...);
}

}  // namespace

size_t Noun<model::Cluster>::heap_bytes(const model::Cluster& row) {
  return heap_total(row.spec.name, row.spec.labels, row.spec.default_log_driver,
                    row.ca_certificate_pem, row.ca_key_pem, row.worker_token, row.manager_token,
                    row.address_pools, row.blocked_nodes, row.root_rotation, row.unlock_key);
}

size_t Noun<model::Network>::heap_bytes(const model::Network& row) {
  return heap_total(row.spec.name, row.spec.driver, row.spec.labels, row.spec.options);
}

size_t Noun<model::Config>::heap_bytes(const model::Config& row) {
  return heap_total(row.spec.name, row.spec.labels, row.spec.data, row.spec.templating);
}

size_t Noun<model::Node>::heap_bytes(const model::Node& row) {
  return heap_total(row.spec.name, row.spec.labels, row.description, row.status.message,
                    row.status.address, row.manager, row.trust.roots_pem, row.trust.issuer);
}

size_t Noun<model::Service>::heap_bytes(const model::Service& row) {
  return heap_total(row.name, row.update_status, row.ports, row.virtual_ips);
}

size_t Noun<model::Task>::heap_bytes(const model::Task& row) {
  return heap_total(row.service_name, row.status.message, row.status.error, row.status.container,
                    row.addresses);
}

}  // namespace skep::store
