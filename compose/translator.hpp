// Internal to compose/: the state and functions that translate a project into a deploy request.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/fields.hpp"
#include "compose/folder_trees.hpp"
#include "compose/translate.hpp"

namespace skep::compose {

// A short hash of `text`, such as "-1a2b3c". Names of volumes and services end in it, so never
// change the algorithm.
std::string hash_suffix(const std::string& text);

struct Translator {
  const Project& project;
  const Disk& disk;
  Json& deploy;  // the deploy request's body so far
  // These map each message for the user to the names of the services, networks etc. that it is about.
  // Translation says which is which.
  std::map<std::string, std::set<std::string>> notes{}, details{};
  std::set<std::string> sent_paths{};  // files that are in the body already
  size_t sent_bytes = 0,
         sent_mounts = 0;  // the size of those files, and how often they are mounted
  std::map<std::string, Upload> uploads{};     // by path
  ProjectPaths paths{};                        // empty until the first of them is translated
  std::optional<std::string> sign_of_swarm{};  // in the whole file; unset until it was looked for
  std::vector<std::string> unmet_keys{};       // the messages of unmet()
  Budget budget{};

  // Returns the name, shortened if it is too long for a service or a network. If it is shortened, a
  // message for the user is added to `notes`.
  std::string fitted(const std::string& name);
  // Adds `key` to the request's `Unmet` (translate.hpp). `why` ends with a way out.
  void unmet(const Node& key, const std::string& why);
  // Prefixes the stack's name: "web" becomes "app_web".
  std::string scoped(const std::string& name) const { return project.name + "_" + name; }
};

// A service that is being translated, with the parts of its spec so far.
struct ServiceDraft {
  Translator& stack;
  const Node& node;
  Json &spec, &labels, &task, &container;  // parts of the spec, joined after translation

  void note(const std::string& text) const { stack.notes[text].insert(node.key); }
  void detail(const std::string& text) const { stack.details[text].insert(node.key); }
  // Sets a label of the service, unless the Compose file sets that label.
  void label(std::string_view name, const std::string& value) const;
};

// Whether `path` begins with one of `prefixes`, which are separated by spaces.
bool starts_with_any(const std::string& path, std::string_view prefixes);
// Sets the data of a config or a secret. Empty data is not allowed, so it is sent as a template
// that expands to nothing.
void set_data(Json& file, const std::string& data);
// Gives the service a config or a secret at `target`. `object_type` is "Config" or "Secret".
Json& add_reference(ServiceDraft& service, const std::string& object_type, const std::string& name,
                    const std::string& target);
// Gives the service a mount at `target`, and returns it for the caller to complete.
Json& add_mount(ServiceDraft& service, const char* type, const std::string& target);

// The service whose network `service` uses through `network_mode: service:` or `container:`, directly
// or through others. That is `service` itself if its mode names no service of the project.
const Node& network_owner(const Translator& stack, const Node& service);
// Decides whether the service was written for Compose on one machine or for Swarm, and records that in
// the labels skep.written-for and skep.startup, unless the Compose file sets them. Never fails.
Status decide_written_for(ServiceDraft& service);
// Whether it is to outlive its node without a person. Then it also starts again after an exit with 0.
bool is_unattended(const ServiceDraft& service);

// Each of these translates one group of Compose keys into the deploy request, and marks the keys as
// translated (Node::taken). Errors: invalid.
Status translate_container(ServiceDraft& service);
Status translate_networks(Translator& stack);
Status translate_network_attachments(ServiceDraft& service);
Status translate_ports(ServiceDraft& service);
Status translate_files(Translator& stack);
Status translate_mounts(ServiceDraft& service);
Status translate_relative_bind(ServiceDraft& service, const Node& mount);

// Adds to each service's `volumes` the mounts that its `volumes_from` stands for. `services` is part
// of the tree that `stack` translates, so call this first. Errors: invalid.
Status expand_volumes_from(Translator& stack, Node& services);
// Sets the label skep.group on the services that need each other's machine. Call this after all
// services have been translated.
void group_services(Translator& stack);
// Tells the user that `members` stay on one node, and why. Does nothing for a single service.
void note_group(Translator& stack, const std::set<std::string>& members, const std::string& reason);

}  // namespace skep::compose
