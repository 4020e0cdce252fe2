// One rule for each type of row says whether a scope shows it. Every way to read a view asks that rule.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/scoped_view.hpp"

#include <algorithm>

#include "core/rules/files.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/scopes.hpp"

namespace skep::store {
namespace {

struct Visibility {
  bool has(const std::string& owner) const { return model::covers(*scope, owner); }
  bool is_granted(std::string_view kind, const std::string& name) const {
    return model::is_granted(*scope, std::string(kind) + ":" + name);
  }
  // The tasks of a removed service keep its specs in the store.
  bool has_service(model::ServiceId id) const {
    if (const Row<model::Service> service = whole->service(id))
      return has(whole->spec_of(*service)->owner);
    return std::ranges::any_of(whole->specs_of(id), [&](auto& spec) { return has(spec->owner); });
  }
  bool has_volume(model::NodeId node, const std::string& name) const {
    return std::ranges::any_of(whole->tagged<model::Data>(place_tag(node, name)),
                               [&](const auto& row) { return !row->is_removed() && shows(*row); });
  }

  bool shows(const auto&) const { return false; }
  bool shows(const model::Node&) const { return true; }
  bool shows(const model::Service& row) const { return has_service(row.id); }
  bool shows(const model::Task& row) const { return has_service(row.service); }
  bool shows(const model::StackRevision& row) const { return has(row.stack); }
  bool shows(const model::Network& row) const {
    return row.ingress || has(row.spec.owner) || is_granted("network", row.spec.name);
  }
  template <class Id>
  bool shows(const model::File<Id>& row) const {
    return has(row.spec.owner) || is_granted(model::kKindOf<model::File<Id>>.noun, row.spec.name);
  }
  bool shows(const model::ClusterVolume& row) const { return is_granted("volume", row.spec.name); }
  // A stack can have a volume of any name only by a grant, which may have been revoked since.
  bool shows(const model::Data& row) const {
    return has(row.owner) &&
           (row.name.starts_with(row.owner + "_") || is_granted("volume", row.name));
  }
  bool shows(const model::VolumeClaim& row) const {
    const Row<model::Service> service = whole->service_by_name(row.service);
    if (service) return shows(*service);
    const Row<model::Data> data = whole->get(row.data);
    return data && shows(*data);
  }
  bool shows(const model::Standby& row) const { return has_volume(row.node, row.name); }
  bool shows(const model::Operation& row) const {
    return row.node && std::ranges::all_of(row.volumes, [&](const std::string& name) {
             return has_volume(row.node, name);
           });
  }
  bool shows(const model::StoredImage& image) const {
    return has(image.owner) ||
           (image.owner.empty() && is_granted("image", model::familiar_image_name(image.name)));
  }

  // Copies only the settings that a trial of a deploy needs.
  Row<model::Cluster> cluster() const {
    const Row<model::Cluster> all = whole->cluster();
    model::Cluster row{.id = all->id,
                       .meta = all->meta,
                       .spec = all->spec,
                       .address_pools = all->address_pools,
                       .subnet_size = all->subnet_size,
                       .data_path_port = all->data_path_port,
                       .feature_level = all->feature_level};
    for (const model::StoredImage& image : all->images) {
      if (shows(image)) row.images.push_back(image);
    }
    return std::make_shared<const model::Cluster>(std::move(row));
  }

  std::shared_ptr<const View> whole;
  std::shared_ptr<const model::UserScope> scope;
};

template <class T>
class VisibleRows : public virtual RowsOf<T>, protected virtual Visibility {
 public:
  Row<T> find(IdOf<T> id) const final {
    Row<T> row = whole->get(id);
    return row && shows(*row) ? row : nullptr;
  }
  void walk_from(IdOf<T> from, const typename RowsOf<T>::Walk& visit) const final {
    std::map<model::ServiceId, bool> known;  // a large service has many tasks
    whole->walk(from, [&](const Row<T>& row) {
      if constexpr (std::is_same_v<T, model::Task>) {
        const auto [one, is_new] = known.try_emplace(row->service);
        if (is_new) one->second = shows(*row);
        return !one->second || visit(row);
      }
      return !shows(*row) || visit(row);
    });
  }
};

class ScopedView final : public View, public OfEachObjectType<AllTables, VisibleRows> {
 public:
  explicit ScopedView(Visibility rules) : Visibility(std::move(rules)) {}

  Row<model::Cluster> cluster() const override { return cluster_; }
  std::set<model::IdBits> tagged_ids(Kind kind, std::string_view tag) const override {
    std::set<model::IdBits> ids = whole->tagged_ids(kind, tag);
    each_object_type([&]<class T>() {
      if (ObjectType<T>::kKind == kind)
        std::erase_if(ids, [this](model::IdBits id) { return !this->get(IdOf<T>{id}); });
    });
    return ids;
  }
  Row<model::ServiceSpec> spec(const model::SpecKey& key) const override {
    return has_service(key.service) ? whole->spec(key) : nullptr;
  }
  std::vector<Row<model::ServiceSpec>> specs_of(model::ServiceId id) const override {
    return has_service(id) ? whole->specs_of(id) : std::vector<Row<model::ServiceSpec>>();
  }
  size_t weight(const model::SpecKey& key) const override { return whole->weight(key); }
  size_t weight_max(model::ServiceId id) const override { return whole->weight_max(id); }
  Row<AnsweredRequest> answered(model::RequestId) const override { return nullptr; }
  Totals totals() const override { return whole->totals(); }  // the limits are the cluster's
  std::optional<model::Slot> next_slot(model::ServiceId id,
                                       std::optional<model::Slot> after) const override {
    return has_service(id) ? whole->next_slot(id, after) : std::nullopt;
  }
  void each_task_of_service(model::ServiceId id, const Visit<model::Task>& visit) const override {
    if (has_service(id)) whole->each_task_of_service(id, visit);
  }
  void each_task_of_slot(model::ServiceId id, model::Slot slot,
                         const Visit<model::Task>& visit) const override {
    if (has_service(id)) whole->each_task_of_slot(id, slot, visit);
  }
  void each_task_of_node(model::NodeId id, const Visit<model::Task>& visit) const override {
    whole->each_task_of_node(id, [&](const Row<model::Task>& task) {
      if (shows(*task)) visit(task);
    });
  }

 private:
  const Row<model::Cluster> cluster_ = Visibility::cluster();
};

}  // namespace

std::shared_ptr<const View> scoped_view(std::shared_ptr<const View> whole,
                                        std::shared_ptr<const model::UserScope> scope) {
  return std::make_shared<const ScopedView>(Visibility{std::move(whole), std::move(scope)});
}

}  // namespace skep::store
