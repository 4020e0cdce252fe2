// Pushes and lists the images that the managers store. A push streams the image's archive from a
// file or a Docker daemon to the manager. If the managers have an earlier version, the CLI reads the archive
// itself, and sends only the layers that they lack.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stored_images.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>
#include <thread>

#include "cli/clock.hpp"
#include "cli/commands/image_files.hpp"
#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/image_reference.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::cli {
namespace {

struct ImagePushOptions {
  std::optional<std::string> input;
  std::optional<std::string> from;
  bool append = false;
};

using ArchiveUser = std::function<Result<Json>(int archive)>;

// Gives `use` the archive of the image that the Docker daemon at `address` has.
Result<Json> from_engine(const Daemon& daemon, const std::string& address, const std::string& name,
                         const ArchiveUser& use) {
  SKEP_TRY_ASSIGN(const Daemon engine, Daemon::docker_at(address));
  // Connect to the manager before connecting to the remote Docker engine. Both may use ssh, and
  // their login prompts must not appear at the same time.
  if (engine.is_remote()) SKEP_TRY(daemon.call(Method::get, "/_ping"));
  SKEP_TRY_ASSIGN(os::SocketPair ends, os::socket_pair(SOCK_STREAM));
  Status saved;
  std::thread saving([&] {
    Connection writer(std::move(ends.theirs));
    saved = engine.stream("/images/get?names=" + url_escape(name), [&](std::string_view chunk) {
      return writer.send(chunk).has_value();  // false once the upload has ended
    });
  });
  Result<Json> pushed = use(ends.ours.get());
  ends.ours.reset();
  saving.join();
  if (!saved) return fail(saved.error().within("reading the image from " + address));
  return pushed;
}

// Returns null if it can't be done in this way, as for an archive with several images.
Result<Json> send_new_layers(const Daemon& daemon, const std::string& name,
                             const EarlierImage& earlier, int archive) {
  ImageFiles files;
  files.rely_on(earlier);
  const Result<PlatformImage> image = files.read_archive(archive);
  if (!image || files.count_images() != 1) return Json();
  const Result<PushedImage> pushed = files.push(daemon, "", name, {*image});
  if (!pushed)
    return pushed.error().kind == ErrorKind::not_found ? Result<Json>() : fail(pushed.error());
  return Json{{"Name", name}, {"Digest", pushed->digest}, {"Warning", pushed->warning}};
}

// `open` passes the archive to its argument, and may be called twice.
Result<Json> upload_archive(const Daemon& daemon, const std::string& name,
                            const ArchiveUser& upload,
                            const std::function<Result<Json>(const ArchiveUser&)>& open) {
  SKEP_TRY_ASSIGN(const Json stored, daemon.get(kStoredImagesPath));
  for (const Json& image : stored) {
    if (text_at(image, "/Name") != name || flag_at(image, "/Replaced") ||
        !text_at(image, "/Stack").empty())
      continue;
    const EarlierImage earlier = EarlierImage::read(daemon, "", image);
    if (earlier.layers.empty() || earlier.manifests.size() != 1) break;
    os::raise_limit(RLIMIT_NOFILE);  // each layer is an open file
    Result<Json> pushed =
        open([&](int archive) { return send_new_layers(daemon, name, earlier, archive); });
    if (!pushed || !pushed->is_null()) return pushed;
  }
  return open(upload);
}

// Stores the image `name` on the managers. `name` must have a tag: asked to export a name without
// one, Docker would export every image of the repository.
Result<Json> upload_image(const Daemon& daemon, const ImagePushOptions& options,
                          const std::string& name) {
  const std::string path = std::string(kStoredImagesPath) + "/" + url_escape(name) +
                           (options.append ? "?append=1" : "?append=0");
  const ArchiveUser upload = [&](int archive) {
    return daemon.upload_file(path + "&load=1", archive);
  };
  if (options.input == "-") return upload(STDIN_FILENO);
  if (options.input) {
    const Descriptor file(::open(options.input->c_str(), O_RDONLY | O_CLOEXEC));
    // Reading zero bytes fails if the path is a directory, which open() alone doesn't detect.
    char none = 0;
    if (!file || ::read(file.get(), &none, 0) != 0)
      return fail(ErrorKind::invalid, "can't read " + *options.input + ": " + std::strerror(errno));
    const auto rewind = [&] { return ::lseek(file.get(), 0, SEEK_SET) == 0; };
    if (options.append || !rewind()) return upload(file.get());
    return upload_archive(daemon, name, upload, [&](const ArchiveUser& use) {
      return rewind() ? use(file.get()) : fail_errno("can't read " + *options.input);
    });
  }
  const std::string from = options.from.value_or(local_docker().value_or("manager"));
  if (from == "manager") return daemon.post_without_timeout(path);
  const auto open = [&](const ArchiveUser& use) { return from_engine(daemon, from, name, use); };
  return options.append ? open(upload) : upload_archive(daemon, name, upload, open);
}

// Calls upload_image(), and prints the warning in the manager's response, if there is one.
Result<Json> push_to_managers(const Daemon& daemon, const ImagePushOptions& options,
                              const std::string& name) {
  Result<Json> pushed = upload_image(daemon, options, name);
  const std::string warning = pushed ? text_at(*pushed, "/Warning") : "";
  if (!warning.empty()) std::fprintf(stderr, "WARNING: %s\n", warning.c_str());
  return pushed;
}

}  // namespace

void add_image_push(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("push", "Give an image to the managers, for all nodes", "NAME[:TAG]");
  ImagePushOptions& options = command.own<ImagePushOptions>();
  command.text("-i,--input", options.input, "string",
               "Read an archive of `docker save`, or an OCI archive (- for standard input)");
  command.text("--from", options.from, "string",
               "A Docker daemon's address, or 'manager' for the manager's own image (default: "
               "this machine's Docker if it has one, else manager)");
  command.flag("--append", options.append,
               "Add a platform to the stored image, instead of replacing the image");
  command.run([&](const Strings& arguments) -> Result<int> {
    if (options.input && options.from) {
      return fail(ErrorKind::invalid, "--input and --from exclude each other");
    }
    if (arguments[0].ends_with(".tar") && ::access(arguments[0].c_str(), F_OK) == 0) {
      return fail(ErrorKind::invalid,
                  "to push a file, run `skep image push --input " + arguments[0] + " NAME[:TAG]`");
    }
    SKEP_TRY(model::parse_image_reference(arguments[0]));
    const std::string name = model::familiar_image_name(model::full_image_name(arguments[0]));
    SKEP_TRY_ASSIGN(const Json pushed, push_to_managers(daemon, options, name));
    std::printf("%s@%s\n", text_at(pushed, "/Name").c_str(), text_at(pushed, "/Digest").c_str());
    return 0;
  });
}

Result<int> list_stored_images(const ListingOptions& listing, bool no_trunc, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json images, daemon.get(kStoredImagesPath));
  std::vector<Json> rows;
  for (const Json& image : images) {
    const std::string name = text_at(image, "/Name");
    const std::string digest = text_at(image, "/Digest");
    const auto pushed_at = model::parse_time(text_at(image, "/PushedAt")).value_or(now());
    Json& row = rows.emplace_back();
    row["ID"] = name + "@" + digest;
    row["Name"] = image.value("Replaced", false) ? name + " (replaced)" : name;
    row["Stack"] = text_at(image, "/Stack");
    if (const std::string stack = text_at(image, "/BuiltFor"); row["Stack"] == "" && !stack.empty())
      row["Name"] = text_at(row, "/Name") + " (built by " + stack + ")";
    row["Digest"] = no_trunc ? digest : short_id(digest);
    Strings platforms;
    for (const Json& one : array_at(image, "/Platforms")) platforms.push_back(text_at(one, ""));
    row["Platforms"] = model::join(platforms, ",");
    row["Pushed"] = human_duration(now() - pushed_at) + " ago";
    row["Size"] = format_decimal_bytes(static_cast<uint64_t>(integer_at(image, "/Size")));
    row["Copies"] =
        fmt::format("{}/{}", integer_at(image, "/Copies"), integer_at(image, "/Managers"));
  }
  const std::vector<Column> columns = {
      {"NAME", "Name"}, {"DIGEST", "Digest"}, {"PLATFORMS", "Platforms"}, {"PUSHED", "Pushed"},
      {"SIZE", "Size"}, {"COPIES", "Copies"}, {"ONLY FOR STACK", "Stack"}};
  SKEP_TRY(print_listing(columns, rows, listing));
  return 0;
}

}  // namespace skep::cli
