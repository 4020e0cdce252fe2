// Lists where each value of a file has gone in the specs, and searches that list by halves.
// SPDX-License-Identifier: Apache-2.0
#include "compose/places.hpp"

#include <nlohmann/json.hpp>

#include "compose/fields.hpp"

namespace skep::compose {
namespace {

using Pointer = Json::json_pointer;

// Beyond this, further services get only their own line. Each step of the search visits all places.
constexpr size_t kPlacesMax = 5000;

struct Place {
  const Node* node;
  std::string key;  // what an error calls it; empty for a whole service
  Pointer pointer;  // in the list of specs
  Json stand_in{};  // for a value that can't be left out
};

class Places {
 public:
  // translate() keeps the services in the file's order.
  Places(const Project& project, const Json& specs) : specs_(specs) {
    size_t index = 0;
    for (const Node& service : project.tree["services"]) add_service(service, Pointer() / index++);
  }

  const std::vector<Place>& all() const { return all_; }

  // The specs with only the first `count` places.
  Json first(size_t count) const {
    Json specs = specs_;
    for (size_t at = all_.size(); at-- > count;) {
      if (specs.contains(all_[at].pointer)) specs[all_[at].pointer] = all_[at].stand_in;
    }
    drop_nulls(specs);
    return specs;
  }

 private:
  static void drop_nulls(Json& json) {
    if (!json.is_structured()) return;
    for (auto inner = json.begin(); inner != json.end();) {
      drop_nulls(*inner);
      inner = inner->is_null() ? json.erase(inner) : std::next(inner);
    }
  }

  void add_service(const Node& service, const Pointer& spec) {
    const Pointer task = spec / "TaskTemplate", container = task / "ContainerSpec";
    all_.push_back({&service, "", spec});
    if (all_.size() > kPlacesMax) return;
    if (service["image"]) all_.push_back({&service["image"], "image", container / "Image", "any"});
    add_fields(kContainerFields, service, container);
    add_fields(kTaskFields, service, task);
    for (const auto& [key, field] : kUpdateKeys)
      add_fields(kUpdateFields, service["deploy"][key], spec / field);
    add_entries(service["ports"], spec / "EndpointSpec" / "Ports",
                {{"target", "/TargetPort"}, {"published", "/PublishedPort"}});
    add_entries(service["volumes"], container / "Mounts", {{"target", "/Target"}});
    for (const char* key : {"deploy.labels", "labels"}) {
      for (const Node& label : service[key])
        all_.push_back({&label, "labels", spec / "Labels" / std::string(label.key)});
    }
  }

  void add_fields(std::span<const Field> fields, const Node& from, const Pointer& to) {
    for (const Field& field : fields) {
      const Node& node = from[field.key];
      if (!node) continue;
      const Pointer pointer = to / Pointer(field.pointer);
      all_.push_back({&node, node.key, pointer});
      if (node.key == "test") continue;  // a part of a health check would be a fault of its own
      size_t index = 0;
      for (const Node& entry : node) {
        all_.push_back(
            {&entry, node.key,
             node.kind == Node::Kind::map ? pointer / std::string(entry.key) : pointer / index++});
      }
    }
  }

  // For a list that the translation reorders. Entries belong together if they agree in `fields`.
  void add_entries(const Node& list, const Pointer& to, std::initializer_list<Field> fields) {
    if (!specs_.contains(to)) return;
    std::multimap<std::string, size_t> indices;
    for (const Json& entry : specs_[to]) {
      std::string name;
      for (const Field& field : fields) {
        const Json& value = value_at(entry, field.pointer);
        name += (value.is_string() ? value.get<std::string>() : value.dump()) + " ";
      }
      indices.emplace(name, indices.size());
    }
    for (const Node& entry : list) {
      std::string name;
      for (const Field& field : fields) name += entry[field.key].text + " ";
      if (const auto found = indices.extract(name))
        all_.push_back({&entry, list.key, to / found.mapped()});
    }
  }

  const Json& specs_;
  std::vector<Place> all_;  // a value comes before its parts
};

// An error about a spec begins with the field's name in the API (core/rules/validate.hpp), which the
// file's author has never seen.
std::string in_terms_of(const Place& place, std::string message) {
  const size_t end = message.find(' ');
  if (!place.key.empty() && end != message.npos && message.find(": ") + 1 == end)
    message.replace(0, end, place.key + ":");
  const std::string& unset = place.node->at.unset;
  return unset.empty() ? message : "the variable " + unset + " isn't set; " + message;
}

}  // namespace

Status check_with_places(const Project& project, const std::string& deploy,
                         const CheckServices& check) {
  const Json specs = value_at(Json::parse(deploy, nullptr, false), "/Services");
  const Status whole = check(specs);
  if (whole) return {};
  const Places places(project, specs);
  size_t without = 0, with = places.all().size();  // counts of places that lack and have the fault
  while (with - without > 1) {
    const size_t middle = (with + without) / 2;
    const Status part = check(places.first(middle));
    (!part && part.error() == whole.error() ? with : without) = middle;
  }
  const Place& place = places.all().at(with - 1);
  return place.node->at.refuse(in_terms_of(place, whole.error().message));
}

}  // namespace skep::compose
