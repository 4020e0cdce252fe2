// Builds the playground's images, starts docker-registry, and pushes the images to it.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/registry.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <fmt/core.h>
#include <sys/utsname.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <sstream>
#include <string>
#include <vector>

#include "cli/client/engine_client.hpp"
#include "cli/playground/layout.hpp"
#include "cli/playground/process.hpp"
#include "core/base/result.hpp"
#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/namespaces.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::cli::playground {
namespace {

// --- the images
//
// Builds the walkthrough's images from Debian's busybox-static, without any container tool.
//
// An image is just bytes: a configuration, a manifest, and gzipped tar layers. The build is
// reproducible (no timestamps, sorted entries), so a second push uploads nothing. The web server is
// busybox's, not Apache; it only has the same paths and response.
//
// The web server's PID 1 is a shell that only waits. A trap can interrupt `wait`, so SIGTERM stops
// the container in a millisecond or two. If the server itself were PID 1, it would ignore SIGTERM
// like any PID 1 without a handler, and every stop would take the whole grace period. Like a real
// server, it first finishes in-flight requests, for at most two seconds. /who returns the version
// and the replica's host name; /cgi-bin/client returns the client's address.

struct Blob {
  std::string digest;  // "sha256:..." of bytes
  std::string bytes;
};

struct Image {
  std::string repository;         // "library/httpd"
  std::vector<std::string> tags;  // at least one
  std::string manifest;           // JSON, Docker's schema 2
  std::string manifest_type;      // its media type
  std::vector<Blob> blobs;        // configuration and layers
};

using nlohmann::json;

constexpr const char* kServerRoot = "/usr/local/apache2";
constexpr const char* kItWorks = "<html><body><h1>It works!</h1></body></html>\n";
constexpr const char* kForeground =
    "#!/bin/sh\n"
    "echo \"$VERSION $(hostname)\" > /run/who\n"
    "finish() {\n"
    "  kill $! && wait $!\n"
    "  tries=100\n"
    "  while [ $((tries -= 1)) -ge 0 ] && pidof httpd; do usleep 20000; done\n"
    "  exit 0\n"
    "}\n"
    "trap 'finish >/dev/null 2>&1' TERM INT WINCH\n"
    "httpd -f -p 80 -h /usr/local/apache2/htdocs &\n"
    "wait $!\n";
// A CGI script that prints the client's IPv4 address, which httpd gives as "[::ffff:10.0.0.1]".
constexpr const char* kClientScript =
    "#!/bin/sh\n"
    "address=${REMOTE_ADDR#[[]::ffff:}\n"
    "printf 'Content-Type: text/plain\\r\\n\\r\\n%s\\n' \"${address%]}\"\n";

struct Entry {
  enum class Kind : mode_t { file = AE_IFREG, folder = AE_IFDIR, link = AE_IFLNK };
  Kind kind;
  std::string path;  // without a leading slash
  std::string data;  // a file's content or a link's target
  unsigned mode;
};

struct Layer {
  Blob blob;                // compressed, as it is sent
  std::string diff_digest;  // of the tar archive inside
};

Blob blob_of(std::string bytes) {
  std::string digest = os::sha256_digest(bytes);
  return {.digest = std::move(digest), .bytes = std::move(bytes)};
}

la_ssize_t append_to(archive*, void* out, const void* data, size_t size) {
  static_cast<std::string*>(out)->append(static_cast<const char*>(data), size);
  return static_cast<la_ssize_t>(size);
}

using Writer = std::unique_ptr<archive, decltype(&archive_write_free)>;
using ArchiveEntry = std::unique_ptr<archive_entry, decltype(&archive_entry_free)>;

Result<std::string> tar(std::vector<Entry> entries) {
  // Sort by path, so a directory precedes its contents and the output is deterministic.
  std::ranges::sort(entries, {}, &Entry::path);
  std::string out;
  const Writer writer(archive_write_new(), &archive_write_free);
  archive_write_set_format_ustar(writer.get());
  int state = archive_write_open(writer.get(), &out, nullptr, append_to, nullptr);
  for (const Entry& entry : entries) {
    if (state != ARCHIVE_OK) break;
    const ArchiveEntry header(archive_entry_new(), &archive_entry_free);
    archive_entry_set_pathname(header.get(), entry.path.c_str());
    archive_entry_set_perm(header.get(), static_cast<mode_t>(entry.mode));
    archive_entry_set_mtime(header.get(), 0, 0);
    archive_entry_set_filetype(header.get(), static_cast<mode_t>(entry.kind));
    if (entry.kind == Entry::Kind::file)
      archive_entry_set_size(header.get(), static_cast<la_int64_t>(entry.data.size()));
    if (entry.kind == Entry::Kind::link)
      archive_entry_set_symlink(header.get(), entry.data.c_str());
    state = archive_write_header(writer.get(), header.get());
    if (state == ARCHIVE_OK && entry.kind == Entry::Kind::file && !entry.data.empty() &&
        archive_write_data(writer.get(), entry.data.data(), entry.data.size()) < 0) {
      state = ARCHIVE_FATAL;
    }
  }
  if (state == ARCHIVE_OK) state = archive_write_close(writer.get());
  if (state != ARCHIVE_OK) {
    return fail(ErrorKind::internal,
                std::string("making a layer: ") + archive_error_string(writer.get()));
  }
  return out;
}

// Compresses `bytes` with gzip. libarchive's "raw" format adds no archive structure around them.
Result<std::string> gzip(const std::string& bytes) {
  std::string out;
  const Writer writer(archive_write_new(), &archive_write_free);
  archive_write_add_filter_gzip(writer.get());
  archive_write_set_filter_option(writer.get(), "gzip", "timestamp", nullptr);
  archive_write_set_format_raw(writer.get());
  archive_write_set_bytes_in_last_block(writer.get(), 1);
  const ArchiveEntry header(archive_entry_new(), &archive_entry_free);
  archive_entry_set_filetype(header.get(), AE_IFREG);
  if (archive_write_open(writer.get(), &out, nullptr, append_to, nullptr) != ARCHIVE_OK ||
      archive_write_header(writer.get(), header.get()) != ARCHIVE_OK ||
      archive_write_data(writer.get(), bytes.data(), bytes.size()) < 0 ||
      archive_write_close(writer.get()) != ARCHIVE_OK) {
    return fail(ErrorKind::internal,
                std::string("compressing a layer: ") + archive_error_string(writer.get()));
  }
  return out;
}

Result<Layer> make_layer(std::vector<Entry> entries) {
  SKEP_TRY_ASSIGN(const std::string archive, tar(std::move(entries)));
  SKEP_TRY_ASSIGN(std::string compressed, gzip(archive));
  return Layer{.blob = blob_of(std::move(compressed)), .diff_digest = os::sha256_digest(archive)};
}

Result<std::vector<Entry>> base_entries(const std::filesystem::path& busybox) {
  using enum Entry::Kind;
  SKEP_TRY_ASSIGN(std::string program, or_error(ErrorKind::not_found, os::read_file(busybox)));
  SKEP_TRY_ASSIGN(const std::string applets, run({busybox, "--list"}, milliseconds(10'000)));
  std::vector<Entry> entries = {
      {file, "bin/busybox", std::move(program), 0755},
      {file, "etc/passwd",
       "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n", 0644},
      {file, "etc/group", "root:x:0:\nnogroup:x:65534:\n", 0644},
      {file, "etc/hosts", "127.0.0.1 localhost\n", 0644},
      {file, "etc/hostname", "", 0644},
      {file, "etc/resolv.conf", "", 0644},
      {file, "etc/nsswitch.conf", "hosts: files dns\n", 0644},
      {folder, "tmp", "", 01777},
      {folder, "root", "", 0700}};
  for (const char* path : {"bin", "dev", "etc", "home", "proc", "run", "sbin", "sys", "usr",
                           "usr/bin", "usr/sbin", "var", "var/log", "var/spool"}) {
    entries.push_back({folder, path, "", 0755});
  }
  entries.push_back({link, "var/run", "../run", 0777});
  entries.push_back({folder, "var/tmp", "", 01777});
  std::istringstream names(applets);
  for (std::string name; names >> name;) {
    if (name != "busybox") entries.push_back({link, "bin/" + name, "busybox", 0777});
  }
  entries.push_back({link, "usr/bin/env", "../../bin/busybox", 0777});
  return entries;
}

std::vector<Entry> httpd_entries() {
  using enum Entry::Kind;
  return {{folder, "usr", "", 0755},
          {folder, "usr/local", "", 0755},
          {folder, "usr/local/apache2", "", 0755},
          {folder, "usr/local/apache2/htdocs", "", 0755},
          {file, "usr/local/apache2/htdocs/index.html", kItWorks, 0644},
          {folder, "usr/local/apache2/htdocs/cgi-bin", "", 0755},
          {file, "usr/local/apache2/htdocs/cgi-bin/client", kClientScript, 0755},
          {link, "usr/local/apache2/htdocs/who", "/run/who", 0777},
          {folder, "usr/local/bin", "", 0755},
          {file, "usr/local/bin/httpd-foreground", kForeground, 0755}};
}

// This machine's architecture, as Go names it. A service is placed only on nodes of its image's
// architecture.
std::string machine_architecture() {
  utsname names{};
  uname(&names);
  const std::string machine = names.machine;
  return machine == "x86_64" ? "amd64" : machine == "aarch64" ? "arm64" : machine;
}

Image assemble(const std::string& name, std::vector<std::string> tags, json settings,
               const std::vector<Layer>& layers) {
  json diffs = json::array();
  json listed = json::array();
  Image image;
  image.repository = "library/" + name;
  image.tags = std::move(tags);
  image.manifest_type = "application/vnd.docker.distribution.manifest.v2+json";
  for (const Layer& layer : layers) {
    diffs.push_back(layer.diff_digest);
    listed.push_back({{"mediaType", "application/vnd.docker.image.rootfs.diff.tar.gzip"},
                      {"size", layer.blob.bytes.size()},
                      {"digest", layer.blob.digest}});
    image.blobs.push_back(layer.blob);
  }
  const json config = {{"architecture", machine_architecture()},
                       {"os", "linux"},
                       {"created", "1970-01-01T00:00:00Z"},
                       {"config", std::move(settings)},
                       {"rootfs", {{"type", "layers"}, {"diff_ids", std::move(diffs)}}}};
  image.blobs.push_back(blob_of(config.dump()));
  const Blob& config_blob = image.blobs.back();
  const json manifest = {{"schemaVersion", 2},
                         {"mediaType", image.manifest_type},
                         {"config",
                          {{"mediaType", "application/vnd.docker.container.image.v1+json"},
                           {"size", config_blob.bytes.size()},
                           {"digest", config_blob.digest}}},
                         {"layers", std::move(listed)}};
  image.manifest = manifest.dump();
  return image;
}

Image httpd_image(const std::string& version, std::vector<std::string> tags,
                  const std::vector<Layer>& layers) {
  const json settings = {{"Env",
                          {std::string("PATH=") + kServerRoot +
                               "/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                           std::string("HTTPD_PREFIX=") + kServerRoot, "HTTPD_VERSION=" + version,
                           "VERSION=" + version}},
                         {"Cmd", {"httpd-foreground"}},
                         {"ExposedPorts", {{"80/tcp", json::object()}}},
                         {"WorkingDir", kServerRoot}};
  return assemble("httpd", std::move(tags), settings, layers);
}

// Builds busybox 1.28.3, httpd 2.4.34 and httpd 2.4.35 (latest) from the given busybox program.
Result<std::vector<Image>> build_images(const std::filesystem::path& busybox) {
  SKEP_TRY_ASSIGN(std::vector<Entry> base_files, base_entries(busybox));
  SKEP_TRY_ASSIGN(const Layer base, make_layer(std::move(base_files)));
  SKEP_TRY_ASSIGN(const Layer server, make_layer(httpd_entries()));
  const json busybox_settings = {
      {"Env",
       {"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "VERSION=1.28.3"}},
      {"Cmd", {"sh"}},
      {"WorkingDir", "/"}};
  std::vector<Image> images;
  images.push_back(assemble("busybox", {"1.28.3", "latest"}, busybox_settings, {base}));
  images.push_back(httpd_image("2.4.34", {"2.4.34"}, {base, server}));
  images.push_back(httpd_image("2.4.35", {"2.4.35", "latest"}, {base, server}));
  return images;
}

// --- the registry

namespace fs = std::filesystem;

constexpr milliseconds kAnswerLimit{20'000};
constexpr milliseconds kRequestLimit{20'000};

// The archive's copy of a program, or else the machine's at `usual`.
fs::path tool(const Layout& layout, const fs::path& usual) {
  const fs::path bundled = layout.tools_dir() / usual.filename();
  std::error_code error;
  return fs::exists(bundled, error) ? bundled : usual;
}

std::vector<std::string> registry_arguments(const Layout& layout) {
  return {"serve", layout.registry_config().string()};
}

std::string registry_config(const Layout& layout) {
  // Turn off the registry's health check and upload purging, which would wake it up for nothing.
  return "version: 0.1\n"
         "log:\n  level: warn\n  accesslog:\n    disabled: true\n"
         "storage:\n"
         "  filesystem:\n    rootdirectory: " +
         (layout.registry_dir() / "data").string() +
         "\n"
         "  cache:\n    blobdescriptor: inmemory\n"
         "  delete:\n    enabled: true\n"
         "  maintenance:\n    uploadpurging:\n      enabled: false\n"
         "http:\n  addr: " +
         layout.registry_address() +
         "\n"
         "  secret: playground\n";
}

Result<EngineClient> client_of(const Layout& layout) {
  return EngineClient::open("tcp://" + layout.registry_address());
}

Error refused(const std::string& what, const Response& response) {
  return {ErrorKind::internal, fmt::format("{}: the registry answered {} {}", what, response.status,
                                           response.body.substr(0, 300))};
}

// Runs `work` on a new thread in the network namespace that holds the playground's bridge, and
// waits for the thread to finish.
Status in_network(const std::function<Status()>& work) {
  Status outcome;
  os::on_new_thread([&] {
    const os::Result<> entered =
        os::enter_namespace(std::string("/run/netns/") + kNetworkNamespace);
    outcome = entered ? work() : fail(entered.error());
  });
  return outcome;
}

Status push_blob(const EngineClient& client, const std::string& repository, const Blob& blob) {
  RequestOptions options{.timeout = kRequestLimit};
  const std::string base = "/v2/" + repository + "/blobs/";
  SKEP_TRY_ASSIGN(const Response known,
                  client.request(Method::head, base + blob.digest, {}, options));
  if (known.status == 200) return {};
  SKEP_TRY_ASSIGN(const Response begun,
                  client.request(Method::post, base + "uploads/", {}, options));
  const std::optional<std::string_view> location = begun.header("Location");
  if (begun.status != 202 || !location) return fail(refused("starting an upload", begun));
  // The upload location is a full URL; we need only its path.
  std::string path = model::parse_url(*location, "http").value_or(model::Url()).target;
  path += (path.find('?') == std::string::npos ? "?digest=" : "&digest=") + url_escape(blob.digest);
  options.headers = {{"Content-Type", "application/octet-stream"}};
  SKEP_TRY_ASSIGN(const Response done, client.request(Method::put, path, blob.bytes, options));
  if (done.status != 201) return fail(refused("uploading " + blob.digest, done));
  return {};
}

Status push_image(const EngineClient& client, const Image& image) {
  for (const Blob& blob : image.blobs) SKEP_TRY(push_blob(client, image.repository, blob));
  RequestOptions options{.timeout = kRequestLimit};
  options.headers = {{"Content-Type", image.manifest_type}};
  for (const std::string& tag : image.tags) {
    SKEP_TRY_ASSIGN(const Response done,
                    client.request(Method::put, "/v2/" + image.repository + "/manifests/" + tag,
                                   image.manifest, options));
    if (done.status != 201) return fail(refused("pushing " + image.repository + ":" + tag, done));
  }
  return {};
}

// Starts the registry unless it is running, and waits until it responds.
Status start_registry(const Layout& layout) {
  const fs::path log = layout.registry_dir() / "registry.log";
  if (!find_own_process(kNetworkNamespace, registry_arguments(layout))) {
    SKEP_TRY(make_folders(layout.registry_dir() / "data"));
    SKEP_TRY(write_file(layout.registry_config(), registry_config(layout)));
    DetachedOptions options{
        .arguments = registry_arguments(layout), .log = log, .netns = kNetworkNamespace};
    options.arguments.insert(options.arguments.begin(), tool(layout, "/usr/bin/docker-registry"));
    SKEP_TRY(spawn_detached(options));
  }
  SKEP_TRY_ASSIGN(const EngineClient client, client_of(layout));
  RequestOptions options{.timeout = milliseconds(2'000)};
  const Status up = in_network([&]() -> Status {
    const bool answered = wait_until(kAnswerLimit, [&] {
      const Result<Response> answer = client.request(Method::get, "/v2/", {}, options);
      return answer && answer->status == 200;
    });
    if (answered) return {};
    return fail(ErrorKind::deadline, "the registry does not answer at " + client.address());
  });
  if (!up) show_log_tail(log);
  return up;
}

}  // namespace

Result<std::string> fill_registry(const Layout& layout) {
  SKEP_TRY_ASSIGN(const std::vector<Image> images, build_images(tool(layout, "/bin/busybox")));
  SKEP_TRY(start_registry(layout));
  SKEP_TRY_ASSIGN(const EngineClient client, client_of(layout));
  std::string names;
  for (const Image& image : images) {
    SKEP_TRY(in_network([&] { return push_image(client, image); }));
    model::append_item(names, " ", image.repository + ":" + image.tags.front());
  }
  return names;
}

Status stop_registry(const Layout& layout) {
  for (const Process& process : find_processes(registry_arguments(layout))) {
    SKEP_TRY(kill_and_wait(process, milliseconds(5'000)));
  }
  return {};
}

}  // namespace skep::cli::playground
