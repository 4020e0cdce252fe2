// Tests which fields of a container are expanded, with what, and which templates a manager refuses.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/task_templates.hpp"

#include <catch2/catch.hpp>

#include "core/rules/validate.hpp"

namespace skep::model {
namespace {

ServiceSpec templated_service(ContainerSpec container) {
  ServiceSpec spec{.name = "db", .labels = {{"com.docker.stack.namespace", "shop"}, {"a", "b"}}};
  spec.task.container = std::move(container);
  spec.task.container.image = "postgres";
  return spec;
}

std::string template_refusal(ContainerSpec container) {
  const Status status = validate_service_spec(templated_service(std::move(container)));
  return status ? "accepted" : status.error().message.substr(sizeof "TaskTemplate.ContainerSpec");
}

TEST_CASE("environment, host name and mounts are expanded, and nothing else") {
  const Task task{
      .id = {{0, 1}}, .service = {{0, 2}}, .service_name = "db", .slot = 3, .node = {{0, 4}}};
  const NodeDescription node{.hostname = "rack7", .platform = {"x86_64", "linux"}};
  const Labels slot = {{"{{.Key}}", "{{.Task.Slot}}"}};
  const ServiceSpec spec = templated_service({
      .args = {"{{.Arg}}"},
      .env = {"A={{.Service.ID}} {{.Node.ID}} {{.Task.ID}} {{.Task.Name}}", "B={{.Node.Platform}}",
              "{{.Name}}=a={{.Service.Labels.a}}", "{{.Bare}}", R"(C={{"{{.Kept}}"}})"},
      .hostname = "{{.Service.Name}}-{{.Node.Hostname}}",
      .labels = slot,
      .mounts = {{.source =
                      R"({{index .Service.Labels "com.docker.stack.namespace"}}-{{.Task.Slot}})",
                  .target = "/data/{{.Task.Slot}}",
                  .volume =
                      VolumeOptions{.labels = slot, .driver = VolumeDriverConfig{"nfs", slot}}}},
  });
  CHECK(validate_service_spec(spec).has_value());

  ContainerSpec wanted = spec.task.container;
  wanted.env = {"A=" + task.service.str() + " " + task.node.str() + " " + task.id.str() + " " +
                    task_name(task),
                "B={x86_64 linux}", "{{.Name}}=a=b", "{{.Bare}}", "C={{.Kept}}"};
  wanted.hostname = "db-rack7";
  Mount& mount = wanted.mounts[0];
  mount.source = "shop-3";
  mount.target = "/data/3";
  mount.volume->labels = mount.volume->driver->options = {{"{{.Key}}", "3"}};
  const auto got = expand_templates(spec.task.container, template_context(task, spec.labels, node));
  CHECK((got == wanted));
  CHECK_FALSE(has_templates({.args = {"{{"}, .env = {"{{=1", "{{"}, .labels = slot}));
}

TEST_CASE("a manager refuses a template that is wrong, or whose result is") {
  CHECK(template_refusal({.env = {"A={{.Node.Labels.a}}"}}) ==
        "Env: A: template: line 1: can't evaluate field Labels; the fields are ID, Hostname, "
        "Platform");
  CHECK(template_refusal({.env = {"A={{.Service.Labels.missing}}"}}) ==
        "Env: A: template: line 1: can't evaluate field missing");
  CHECK(template_refusal({.env = {R"(A={{secret "a"}})"}}) ==
        "Env: A: template: line 1: function \"secret\" not defined");
  CHECK(template_refusal({.env = {R"(A={{"\x00"}})"}}) == "Env: an entry holds a zero byte");
  CHECK(template_refusal({.hostname = "{{.Task.Slot"}) ==
        "Hostname: template: line 1: unclosed action");
  CHECK(template_refusal({.hostname = "{{.Task.ID}}{{.Task.ID}}{{.Task.ID}}"}) ==
        "Hostname: must be at most 64 bytes");
  CHECK(template_refusal({.hostname = "{{range 999}}{{end}}"}) ==
        "Hostname: template: line 1: it takes too many steps");
  CHECK(template_refusal({.hostname = "{{1}}" + std::string(1024, ' ')}) ==
        "Hostname: a template must be at most 1024 bytes");
  CHECK(template_refusal({.mounts = {{.source = "data", .target = "{{.Task.Slot}}"}}}) ==
        "Mounts: invalid mount target, must be an absolute path: 1");
  CHECK(template_refusal(
            {.mounts = {{.source = R"({{index .Service.Labels "x"}})", .target = "/a"}}}) ==
        "Mounts: Source: the template expands to nothing");
  Mount part{.source = "data", .target = "/a"};
  part.volume = VolumeOptions{.subpath = R"({{index .Service.Labels "x"}})"};
  CHECK(template_refusal({.mounts = {part}}) == "Mounts: Subpath: the template expands to nothing");
  CHECK(template_refusal({.env = std::vector<std::string>(3, "A={{range 1200}}{{end}}")}) ==
        "Env: A: template: line 1: it takes too many steps");
}

TEST_CASE("a manager accepts a template that suits only long or only short names of nodes") {
  CHECK(template_refusal({.hostname = "{{slice .Node.Hostname 12}}"}) == "accepted");
  CHECK(template_refusal({.hostname = "{{.Node.Hostname}}{{.Task.ID}}{{.Node.ID}}"}) == "accepted");
}

}  // namespace
}  // namespace skep::model
