// `skep images`, `skep pull` and `skep rmi`: list, download and remove the images of one node.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/client/registry_login.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/rules/image_reference.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

// "registry:5000/name:tag", split at the tag's colon.
struct Reference {
  std::string repository;
  std::string tag;  // or "sha256:..."; empty if none is given
};

Reference split_reference(const std::string& text) {
  const size_t at = text.find('@');
  if (at != std::string::npos) return {text.substr(0, at), text.substr(at + 1)};
  const size_t slash = text.rfind('/');
  const size_t colon = text.find(':', slash == std::string::npos ? 0 : slash);
  if (colon == std::string::npos) return {text, ""};
  return {text.substr(0, colon), text.substr(colon + 1)};
}

struct ImageListOptions : LsOptions {
  bool all = false;
  bool no_trunc = false;
  bool cluster = false;
};

Result<int> list(const ImageListOptions& options, const Strings& arguments, const Daemon& daemon) {
  if (options.cluster) {
    if (arguments.empty() && options.filters.empty()) {
      return list_stored_images(options.listing, options.no_trunc, daemon);
    }
    return fail(ErrorKind::invalid, "--cluster takes no name and no filter");
  }
  Strings wanted = options.filters;
  if (!arguments.empty()) wanted.push_back("reference=" + arguments[0]);
  SKEP_TRY_ASSIGN(const std::string filters, filters_value(wanted));
  SKEP_TRY_ASSIGN(const Json images, daemon.get(std::string("/images/json?all=") +
                                                (options.all ? "1" : "0") + "&filters=" + filters));
  std::vector<Json> rows;
  constexpr int64_t kSecondNs = 1'000'000'000;
  for (const Json& image : images) {
    const std::string id = text_at(image, "/Id");
    const model::WallTime created{integer_at(image, "/Created") * kSecondNs};
    Json tags = array_at(image, "/RepoTags");
    if (tags.empty()) {  // a service pulls by digest, so its image has no tag
      const Json& digests = array_at(image, "/RepoDigests");
      const std::string name =
          !digests.empty() && digests[0].is_string() ? digests[0].get<std::string>() : "<none>";
      tags.push_back(name.substr(0, name.find('@')) + ":<none>");
    }
    for (const Json& tag : tags) {
      const Reference name = split_reference(text_at(tag, ""));
      rows.push_back(
          {{"ID", options.no_trunc ? id : short_id(id)},
           {"Repository", name.repository},
           {"Tag", name.tag},
           {"CreatedAt", format_time(created)},
           {"CreatedSince", human_duration(now() - created) + " ago"},
           {"Size", format_decimal_bytes(static_cast<uint64_t>(integer_at(image, "/Size")))}});
    }
  }
  const std::vector<Column> columns = {{"REPOSITORY", "Repository"},
                                       {"TAG", "Tag"},
                                       {"IMAGE ID", "ID"},
                                       {"CREATED", "CreatedSince"},
                                       {"SIZE", "Size"}};
  SKEP_TRY(print_listing(columns, rows, options.listing));
  return 0;
}

// Shows pull progress. On a terminal each layer has its own row; piped output omits progress bars.
class PullDisplay {
 public:
  explicit PullDisplay(bool quiet) : quiet_(quiet), terminal_(is_terminal(STDOUT_FILENO)) {}

  void show(const Json& event) {
    const std::string id = text_at(event, "/id");
    std::string text = text_at(event, "/status");
    const int64_t current = integer_at(event, "/progressDetail/current");
    const int64_t total = integer_at(event, "/progressDetail/total");
    if (quiet_ || (text.empty() && id.empty())) return;
    if (current > 0 && !terminal_) return;
    if (current > 0) {
      text += " " + format_decimal_bytes(static_cast<uint64_t>(current));
      if (total > 0) text += "/" + format_decimal_bytes(static_cast<uint64_t>(total));
    }
    if (!id.empty()) text.insert(0, id + ": ");
    if (!terminal_ || id.empty()) {
      std::printf("%s\n", text.c_str());
      rows_ = {};
    } else {
      rows_.draw(id, text);
    }
    std::fflush(stdout);
  }

 private:
  bool quiet_;
  bool terminal_;
  TerminalRows rows_;
};

// The header with `image`'s registry credentials. Only warns if they are unreadable, because the
// image may not need any.
std::vector<Header> login_header(const std::string& image) {
  const Result<std::string> login = stored_login(image);
  if (login) return std::vector<Header>{{"X-Registry-Auth", *login}};
  std::fprintf(stderr, "%s; pulling without a login\n", login.error().message.c_str());
  return {};
}

struct PullOptions {
  bool quiet = false;
  bool all_tags = false;
  std::optional<std::string> platform;
};

Status pull_image(const Daemon& daemon, const PullOptions& options, const std::string& text) {
  Reference name = split_reference(text);
  if (name.tag.empty() && name.repository != text) {
    return fail(ErrorKind::invalid, "invalid reference format");
  }
  if (name.tag.empty() && !options.all_tags) {
    name.tag = "latest";
    if (!options.quiet) std::printf("Using default tag: latest\n");
  }
  const std::vector<Header> login = login_header(text);
  std::string path =
      "/images/create?fromImage=" + url_escape(name.repository) + "&tag=" + url_escape(name.tag);
  if (options.platform) path += "&platform=" + url_escape(*options.platform);
  PullDisplay display(options.quiet);
  std::string failure;
  const auto show = [&](std::string_view line) {
    const Json event = parse_json<Json>(line);
    if (event.is_discarded()) return true;
    failure = text_at(event, "/errorDetail/message");
    if (failure.empty()) failure = text_at(event, "/error");
    if (failure.empty()) display.show(event);
    return failure.empty();
  };
  SKEP_TRY(daemon.stream_lines(Method::post, path, show, login));
  if (!failure.empty()) return fail(ErrorKind::unavailable, failure);
  return {};
}

Result<int> pull(const PullOptions& options, const std::string& text, const Daemon& daemon) {
  SKEP_TRY(pull_image(daemon, options, text));
  std::printf("%s\n", model::full_image_name(text).c_str());
  return 0;
}

Result<int> remove(bool force, bool no_prune, const Strings& names, const Daemon& daemon) {
  SKEP_TRY(daemon.stay_on_machine());
  std::string failures;
  for (const std::string& name : names) {
    const Result<Json> gone =
        daemon.del("/images/" + url_escape(name) + "?force=" + (force ? "1" : "0") +
                   "&noprune=" + (no_prune ? "1" : "0"));
    if (!gone) {
      model::append_item(failures, "\n", gone.error().message);
      continue;
    }
    for (const Json& step : *gone) {
      const std::string deleted = text_at(step, "/Deleted");
      const std::string untagged = text_at(step, "/Untagged");
      std::printf("%s: %s\n", deleted.empty() ? "Untagged" : "Deleted",
                  (deleted.empty() ? untagged : deleted).c_str());
    }
  }
  if (!failures.empty()) return fail(ErrorKind::conflict, failures);
  return 0;
}

void add_list(const Command& parent, std::string_view name, const Daemon& daemon) {
  const Command command = parent.command(name, "List images", "[REPOSITORY[:TAG]]");
  ImageListOptions& options = command.own<ImageListOptions>();
  command.flag("-a,--all", options.all, "Show all images (default hides intermediate images)");
  options.declare(command, "Only show image IDs");
  command.flag("--no-trunc", options.no_trunc, "Don't truncate output");
  command.flag("--cluster", options.cluster, "List the images that the managers store");
  command.run([&](const Strings& arguments) { return list(options, arguments, daemon); });
}

void add_pull(const Command& parent, const Daemon& daemon) {
  const Command command =
      parent.command("pull", "Download an image from a registry", "NAME[:TAG|@DIGEST]");
  PullOptions& options = command.own<PullOptions>();
  command.flag("-q,--quiet", options.quiet, "Suppress verbose output");
  command.flag("-a,--all-tags", options.all_tags, "Download all tagged images in the repository");
  command.text("--platform", options.platform, "string",
               "Set platform if server is multi-platform capable");
  command.hide_options({"--all-tags", "--platform"});
  command.run([&](const Strings& arguments) { return pull(options, arguments[0], daemon); });
}

void add_remove(const Command& parent, std::string_view name, const Daemon& daemon) {
  struct Options {
    bool force = false;
    bool no_prune = false;
    bool cluster = false;
  };
  const Command command = parent.command(name, "Remove one or more images", "IMAGE [IMAGE...]");
  Options& options = command.own<Options>();
  command.flag("-f,--force", options.force, "Force removal of the image");
  command.flag("--no-prune", options.no_prune, "Do not delete untagged parents");
  command.flag("--cluster", options.cluster, "Remove images that the managers store");
  command.run([&](const Strings& names) -> Result<int> {
    if (!options.cluster) return remove(options.force, options.no_prune, names, daemon);
    return remove_each(daemon, kStoredImagesPath, names, options.force ? "?force=1" : "");
  });
}

}  // namespace

Status pull_missing_image(const Daemon& daemon, const std::string& text) {
  std::fprintf(stderr, "Unable to find image '%s' locally, so it is pulled\n", text.c_str());
  return pull_image(daemon, {.quiet = true}, text);
}

void add_image_commands(Command root, const Daemon& daemon) {
  add_list(root, "images", daemon);
  add_pull(root, daemon);
  add_remove(root, "rmi", daemon);
  const Command group = root.group("image", "Manage images");
  group.leave_to_docker("build history import load prune save tag");
  add_list(group, "ls", daemon);
  add_pull(group, daemon);
  add_image_push(group, daemon);
  add_remove(group, "rm", daemon);
  add_inspect_of(group, "image", daemon);
}

}  // namespace skep::cli
