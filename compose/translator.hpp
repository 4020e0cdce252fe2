// What the steps of a translation (translate.hpp) share. Only this module includes it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/fields.hpp"
#include "compose/translate.hpp"

namespace skep::compose {

// "-1a2b3c". Names of volumes and services end in it, so never change it.
std::string hash_suffix(const std::string& text);

struct Translator {
  const Project& project;
  const Disk& disk;
  Json& deploy;                                          // the body so far
  std::map<std::string, std::set<std::string>> notes{};  // each with the objects that it concerns
  std::set<std::string> sent_paths{};                    // files that are in the body already
  Budget budget{};

  // The name, or a short form with a note if it is too long for a service or a network.
  std::string fitted(const std::string& name);
  // "app_web"
  std::string scoped(const std::string& name) const { return project.name + "_" + name; }
};

// One service on its way to a spec.
struct ServiceDraft {
  Translator& stack;
  const Node& node;
  Json &spec, &labels, &task, &container;  // put together after the last step

  void note(const std::string& text) const { stack.notes[text].insert(node.key); }
  // Sets a label of the service, unless the file does.
  void label(std::string_view name, const std::string& value) const;
};

// Whether another service of the project mounts one of this service's named volumes, or one of the
// project's folders to which this service writes.
bool mounts_volume_of_another(const Translator& stack, const Node& service);
// Sets the label model::kWrittenForLabel, unless the file does. Never fails.
Status decide_written_for(ServiceDraft& service);

// Each takes some keys. Errors: invalid.
Status translate_container(ServiceDraft& service);
Status translate_networks(Translator& stack);
Status translate_attachments(ServiceDraft& service);
Status translate_ports(ServiceDraft& service);
Status translate_files(Translator& stack);
Status translate_mounts(ServiceDraft& service);
// Labels the services that have local volumes. Requires: all services are in the body.
void place_with_volumes(Translator& stack);

}  // namespace skep::compose
