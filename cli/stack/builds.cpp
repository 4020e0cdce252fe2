// Finds a builder, chooses the platforms, and runs the builder's `build` and `save` commands.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/builds.hpp"

#include <fcntl.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/commands/image_files.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/grammar/grammar.hpp"
#include "cli/output/terminal.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/platforms.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"

namespace skep::cli {
namespace {

// --- the builder

struct Builder {
  std::string name;  // docker, podman or buildah
  Strings program;   // the words before a subcommand
};

bool is_installed(const std::string& program) {
  return std::ranges::any_of(model::split(environment_value("PATH"), ':'), [&](const auto& folder) {
    return ::access((folder + "/" + program).c_str(), X_OK) == 0;
  });
}

// Fails unless a real Docker daemon answers at `address`. skepd and Podman may serve its socket too.
Result<Builder> docker_builder(const std::string& address) {
  if (!is_installed("docker")) return fail(ErrorKind::precondition, "docker isn't installed");
  SKEP_TRY_ASSIGN(const Daemon engine, Daemon::docker_at(address));
  SKEP_TRY_ASSIGN(const Response ping, engine.call(Method::get, "/_ping"));
  const std::string server(ping.header("Server").value_or(""));
  if (server.starts_with("skep/") || server.starts_with("Libpod/"))
    return fail(ErrorKind::precondition, address + " is " + server + ", not Docker");
  Strings program = {"docker", "--host", address};
  // These variables are meant for the cluster, but docker would apply them to a Unix socket too.
  if (!address.starts_with("tcp://"))
    program.insert(program.begin(), {"env", "-u", "DOCKER_TLS_VERIFY", "-u", "DOCKER_TLS"});
  return Builder{"docker", program};
}

// Returns the builder that the user has chosen, or else the first that this computer has.
Result<Builder> find_builder(const Daemon& daemon, const std::optional<std::string>& chosen) {
  if (chosen == "podman" || chosen == "buildah") return Builder{*chosen, {*chosen}};
  if (chosen && chosen != "docker") {
    if (chosen->find('/') != chosen->npos) return docker_builder(*chosen);
    return fail(ErrorKind::invalid,
                "--builder takes docker, podman, buildah, or an address such as ssh://HOST");
  }
  SKEP_TRY_ASSIGN(const Context cluster, daemon.context());
  const std::string variable = environment_value("DOCKER_HOST");
  if (!variable.empty() && std::ranges::count(cluster.hosts, variable) == 0) {
    if (const Result<Builder> docker = docker_builder(variable)) return docker;
  }
  const Result<Builder> docker = docker_builder(local_docker().value_or(kSystemDocker));
  if (docker || chosen) return docker;
  for (const std::string name : {"podman", "buildah"}) {
    if (is_installed(name)) return Builder{name, {name}};
  }
  return fail(ErrorKind::precondition,
              "`build` needs Docker, Podman or Buildah on this computer (" +
                  docker.error().message +
                  "); `skep image push` takes an image that was built elsewhere");
}

// Adapts the arguments of `docker build` to Podman and Buildah. Buildah has no cache without
// --layers, and the default format of both drops HEALTHCHECK and SHELL.
Strings buildah_arguments(const Strings& of_docker) {
  Strings arguments = {"--layers", "--format=docker"};
  for (const std::string& argument : of_docker) {
    const std::string option = argument.substr(0, argument.find('='));
    // Their cache is a repository. A tag, or BuildKit's "type=...", would fail the build.
    const auto cache = model::parse_image_reference(argument.substr(argument.find('=') + 1));
    if (option == "--allow" ||
        (option.starts_with("--cache-") && (!cache || !cache->tag.empty()))) {
      say("note: " + argument + " is ignored, because only Docker has it", stderr);
    } else {
      arguments.push_back(option == "--no-cache-filter" ? "--no-cache" : argument);
    }
  }
  return arguments;
}

// --- platforms

// The properties of a node that constraints can test, from the API's JSON.
model::Node node_for_constraints(const Json& json) {
  const auto labels_at = [&](const char* path) {
    model::Labels labels;
    for (const auto& one : value_at(json, path).items())
      labels[one.key()] = text_at(one.value(), "");
    return labels;
  };
  model::Node node;
  node.id = model::NodeId::parse(text_at(json, "/ID")).value_or(model::NodeId());
  if (text_at(json, "/Spec/Role") == "manager") node.role = model::NodeRole::manager;
  node.spec.labels = labels_at("/Spec/Labels");
  node.status.address = text_at(json, "/Status/Addr");
  node.description.hostname = text_at(json, "/Description/Hostname");
  node.description.engine_labels = labels_at("/Description/Engine/Labels");
  node.description.platform.os = text_at(json, "/Description/Platform/OS");
  node.description.platform.architecture = text_at(json, "/Description/Platform/Architecture");
  return node;
}

// Whether a service with `image` may be placed on the node, even if that is down or drained now.
bool may_run_image(const model::Node& node, const Json& services, const std::string& image) {
  return std::any_of(services.begin(), services.end(), [&](const Json& spec) {
    if (text_at(spec, "/TaskTemplate/ContainerSpec/Image") != image) return false;
    for (const Json& text : array_at(spec, "/TaskTemplate/Placement/Constraints")) {
      const Result<model::Constraint> constraint = model::parse_constraint(text_at(text, ""));
      if (constraint && !model::matches(*constraint, node)) return false;
    }
    return true;
  });
}

std::string architecture_in(const std::string& platform) {
  const Strings parts = model::split(platform, '/');
  return model::normal_architecture(parts[parts.size() > 1 ? 1 : 0]);
}

// The platforms to build, by architecture. If no node meets the constraints yet, all nodes count.
Result<std::map<std::string, std::string>> platforms_to_build(const compose::Build& build,
                                                              const Json& services,
                                                              const Json& nodes) {
  std::map<std::string, std::string> all, placeable;
  for (const Json& json : nodes) {
    const model::Node node = node_for_constraints(json);
    const std::string architecture =
        model::normal_architecture(node.description.platform.architecture);
    const auto named = std::ranges::find(build.platforms, architecture, &architecture_in);
    if (architecture.empty() || (!build.platforms.empty() && named == build.platforms.end()))
      continue;
    all[architecture] = build.platforms.empty() ? "linux/" + architecture : *named;
    if (may_run_image(node, services, build.image)) placeable[architecture] = all[architecture];
  }
  if (!all.empty()) return placeable.empty() ? all : placeable;
  return fail(ErrorKind::invalid, "no node can run " + build.image + ", which is only for " +
                                      model::join(build.platforms, ", ") +
                                      "; change its `platform` or `platforms`");
}

// --- the builds

// All that decides what a build makes.
std::pair<Strings, std::string> recipe_of(const compose::Build& build) {
  Strings arguments = build.arguments;
  std::erase(arguments, "--tag=" + build.image);
  return {arguments, build.input};
}

// The builds of one deploy for one platform.
struct PlatformBuilds {
  const BuildRequest& request;
  const Builder& builder;
  const std::string& platform;
  ImageFiles& files;
  std::map<std::string, std::optional<PlatformImage>> built{};  // by image; nullopt while under way

  // Builds an image once, after the images that it is based on.
  Result<PlatformImage> image_of(const compose::Build& build) {
    if (const auto [known, is_new] = built.try_emplace(build.image); !is_new) {
      if (known->second) return *known->second;
      return fail(ErrorKind::invalid, "its additional_contexts form a cycle");
    }
    for (const compose::Build& other : request.builds) {
      if (std::ranges::count(build.bases, other.image) > 0) SKEP_TRY(image_of(other));
    }
    for (const compose::Build& other : request.builds) {
      const auto twin = built.find(other.image);
      if (twin == built.end() || !twin->second || recipe_of(other) != recipe_of(build)) continue;
      say("image " + build.image + " is the same as " + other.image);
      SKEP_TRY(tag(other.image, build.image));
      return *(built[build.image] = twin->second);
    }
    say("build image " + build.image + " for " + platform + " with " + builder.name);
    SKEP_TRY_ASSIGN(PlatformImage image, run(build, {}));
    if (image.architecture != architecture_in(platform)) {
      // After FROM scratch, Buildah 1.28 takes another platform's steps from its cache.
      say("note: the result is for " + image.architecture + "; building without the cache", stderr);
      SKEP_TRY_ASSIGN(image, run(build, {"--no-cache"}));
    }
    if (image.architecture != architecture_in(platform))
      return fail(ErrorKind::precondition,
                  builder.name + " has made an image for " + image.architecture);
    built[build.image] = image;
    return image;
  }

  // Another Dockerfile may begin FROM this name.
  Status tag(const std::string& image, const std::string& name) const {
    Strings words = builder.program;
    words.insert(words.end(), {"tag", image, name});
    SKEP_TRY_ASSIGN(const os::Exit exit,
                    os::run({.arguments = words, .output = STDERR_FILENO}, {}));
    if (exit.status != 0) return fail(ErrorKind::precondition, builder.name + " can't tag it");
    return {};
  }

  // Runs the builder with these additional `options`, and reads the image from it.
  Result<PlatformImage> run(const compose::Build& build, const Strings& options) const {
    Strings words = builder.program;
    words.insert(words.end(), {"build", "--platform=" + platform});
    words.insert(words.end(), options.begin(), options.end());
    const Strings own =
        builder.name == "docker" ? build.arguments : buildah_arguments(build.arguments);
    words.insert(words.end(), own.begin(), own.end());
    std::fflush(stdout);
    const os::Command command{.arguments = words, .output = STDERR_FILENO, .inherits_files = true};
    SKEP_TRY_ASSIGN(const os::Exit exit, os::run(command, {.input = build.input}));
    if (exit.status != 0) return fail(ErrorKind::precondition, builder.name + " has failed");
    // Without a tag, Docker would save all images of the repository.
    SKEP_TRY_ASSIGN(const model::ImageReference name, model::parse_image_reference(build.image));
    return save(build.image + (name.tag.empty() ? ":latest" : ""));
  }

  Result<PlatformImage> save(const std::string& tag) const {
    Strings words = builder.program;
    if (builder.name == "buildah") {
      words.insert(words.end(), {"push", "--quiet", tag, "docker-archive:/dev/stdout"});
    } else {
      words.insert(words.end(), {"save", tag});
      if (builder.name == "podman") words.push_back("--quiet");
    }
    SKEP_TRY_ASSIGN(os::Pipe pipe, os::make_pipe());  // a socket can't be opened as /dev/stdout
    const os::Command command{.arguments = words, .output = pipe.writer.get()};
    SKEP_TRY_ASSIGN(os::Child child, os::spawn(command));
    pipe.writer.reset();
    const Result<PlatformImage> image = files.read_archive(pipe.reader.get());
    // A builder that fails leaves a broken archive, and has said why.
    const bool may_be_its_fault = image || image.error().kind == ErrorKind::invalid;
    if (!image) pipe.reader.reset();  // or the builder could wait for ever
    if (may_be_its_fault && child.wait() != 0)
      return fail(ErrorKind::precondition, builder.name + " can't save it" +
                                               (image ? "" : " (" + image.error().message + ")"));
    return image;
  }
};

using BuildsByPlatform = std::map<std::string, std::vector<const compose::Build*>>;
using Images = std::map<std::string, std::vector<PlatformImage>>;  // by name

Result<Images> build_all(const BuildRequest& request, const Builder& builder,
                         const BuildsByPlatform& by_platform, ImageFiles& files) {
  Images images;
  for (const auto& [platform, builds] : by_platform) {
    PlatformBuilds round{request, builder, platform, files};
    for (const compose::Build* build : builds) {
      const Result<PlatformImage> image = round.image_of(*build);
      if (!image)
        return fail(image.error().within("can't build " + build->image + " for " + platform));
      images[build->image].push_back(*image);
    }
  }
  return images;
}

Status push_all(const Daemon& daemon, const std::string& stack, const Images& images,
                const ImageFiles& files) {
  for (const auto& [name, platforms] : images) {
    SKEP_TRY_ASSIGN(const PushedImage pushed,
                    files.push(daemon, stack, name, platforms, ImageFiles::Origin::build));
    say(pushed.line);
  }
  return {};
}

}  // namespace

Status build_images(const Daemon& daemon, const BuildRequest& request) {
  if (request.images.empty()) return {};
  SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes"));
  // All images of one platform are built before the next, since one may be the base of another.
  BuildsByPlatform by_platform;
  for (const compose::Build& build : request.builds) {
    if (!request.images.contains(build.image)) continue;
    SKEP_TRY_ASSIGN(const auto platforms, platforms_to_build(build, request.services, nodes));
    for (const auto& [architecture, platform] : platforms) {
      by_platform[platform].push_back(&build);
      if (request.dry_run) say("build image " + build.image + " for " + platform);
    }
  }
  if (request.dry_run) return {};
  // A role that is too low should show before a long build.
  if (const Result<Json> allowed = daemon.get(kStoredBlobsPath); !allowed)
    return fail(allowed.error().within("can't store built images"));
  SKEP_TRY_ASSIGN(const Builder builder, find_builder(daemon, request.builder));
  os::raise_limit(RLIMIT_NOFILE);  // each layer is an open file
  ImageFiles files;
  SKEP_TRY_ASSIGN(const Json stored,
                  daemon.get(kStoredImagesPath + ("?stack=" + url_escape(request.stack))));
  bool has_earlier = false;
  for (const Json& image : stored) {
    const auto is_it = [&](const std::string& name) {
      return model::full_image_name(name) == model::full_image_name(text_at(image, "/Name"));
    };
    if (flag_at(image, "/Replaced") || std::ranges::none_of(request.images, is_it)) continue;
    files.rely_on(EarlierImage::read(daemon, request.stack, image));
    has_earlier = true;
  }
  SKEP_TRY_ASSIGN(const Images images, build_all(request, builder, by_platform, files));
  const Status pushed = push_all(daemon, request.stack, images, files);
  if (pushed || !has_earlier || pushed.error().kind != ErrorKind::not_found) return pushed;
  // The managers have lost a layer. The builder still has all.
  files = ImageFiles();
  return build_all(request, builder, by_platform, files).and_then([&](const Images& again) {
    return push_all(daemon, request.stack, again, files);
  });
}

}  // namespace skep::cli
