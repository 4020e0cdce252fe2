// Data without templates is shared with the assignment, not copied.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/tasks/task_files.hpp"

#include "core/model/files.hpp"
#include "core/model/templates/functions.hpp"
#include "core/model/templates/template.hpp"

namespace skep::agent {
namespace {

// The result refers to both arguments. Requires: `files` has all that `container` refers to.
// The maps are shared, because a template copies a function for each use.
templates::Functions file_functions(const model::ContainerSpec& container,
                                    const AssignedFiles& files) {
  templates::Functions functions = templates::spec_functions();
  for (const model::FileKind* kind : model::kFileKinds) {
    const auto by_path = std::make_shared<std::map<std::string, std::string_view>>();
    for (const model::FileReference& reference : container.*kind->references)
      by_path->emplace(model::target_path(*kind, reference), files.at(reference.id)->data);
    functions[std::string(kind->noun)] =
        templates::text_function([kind, by_path](const std::string& target) -> Result<std::string> {
          const auto found = by_path->find(model::target_path(*kind, {.target = target}));
          if (found != by_path->end()) return std::string(found->second);
          return fail(ErrorKind::invalid, "the service has none with that target");
        });
  }
  const auto variables = std::make_shared<std::map<std::string_view, std::string_view>>();
  for (const std::string_view variable : container.env) {
    const size_t equals = variable.find('=');
    if (equals != variable.npos)
      (*variables)[variable.substr(0, equals)] = variable.substr(equals + 1);
  }
  functions["env"] =
      templates::text_function([variables](const std::string& name) -> Result<std::string> {
        const auto found = variables->find(name);
        return std::string(found == variables->end() ? "" : found->second);
      });
  return functions;
}

Status all_arrived(const AssignedTask& assigned, const model::ContainerSpec& container) {
  if (!assigned.files) {
    return fail(ErrorKind::busy, "waiting for a manager to send the secrets and configs");
  }
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& reference : container.*kind->references) {
      if (assigned.files->contains(reference.id)) continue;
      return fail(ErrorKind::not_found, std::string(kind->noun) + " not found: " + reference.name);
    }
  }
  return {};
}

}  // namespace

Result<std::vector<SecretFile>> task_files(const AssignedTask& assigned,
                                           const model::ContainerSpec& container,
                                           const templates::Value& context) {
  SKEP_TRY(all_arrived(assigned, container));
  const templates::Functions functions = file_functions(container, *assigned.files);
  templates::Budget budget;
  std::vector<SecretFile> files;
  for (const model::FileKind* kind : model::kFileKinds) {
    for (const model::FileReference& reference : container.*kind->references) {
      const std::shared_ptr<const model::FileSpec>& spec = assigned.files->at(reference.id);
      std::shared_ptr<const std::string> data(spec, &spec->data);
      if (!spec->templating.empty()) {
        Result<std::string> text = templates::expand(spec->data, context, functions, budget);
        if (!text) return fail(text.error().within(std::string(kind->noun) + " " + reference.name));
        data = std::make_shared<const std::string>(std::move(*text));
      }
      // The managers have checked the owner.
      files.push_back(
          {model::target_path(*kind, reference), model::owner_number(reference.uid).value_or(0),
           model::owner_number(reference.gid).value_or(0), reference.mode, std::move(data)});
    }
  }
  return files;
}

}  // namespace skep::agent
