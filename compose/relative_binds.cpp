// Translates a bind mount with a relative path. It refers to files on the client, which no node has.
//
// A folder becomes a volume with the project's files (core/rules/project_folders.hpp), unless all its
// mounts are read-only. Then each task gets a copy, which every deploy renews: as configs and secrets
// if the files are few and small, or else from a stored image. A single file is taken as read-only,
// unless it has :rw or looks like data.
//
// The rules: docs/reference/compose.md#folders
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "compose/translator.hpp"
#include "core/model/stack.hpp"
#include "core/rules/files.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"

namespace skep::compose {
namespace {

using EntryKind = Disk::Entry::Kind;

// How much is sent as configs and secrets: the entries of one folder, and the mounts and bytes of a
// stack. The last two leave room for the file's own configs within the limits of one deploy.
constexpr size_t kFolderFilesMax = 100;
constexpr size_t kSentMountsMax = 800;
constexpr size_t kSentBytesMax = 2560 << 10;
constexpr size_t kPathInNameMax = 40;  // bytes; a config's whole name may have 64, a volume's 128

// A missing path with one of these endings is taken for a file, and any other for a folder.
constexpr std::string_view kDataEndings = ".db .sqlite .sqlite3";
constexpr std::string_view kOtherFileEndings =
    ".conf .cfg .cnf .ini .json .toml .xml .yaml .yml .env .sh .sql .py .js .php .pem .key .crt "
    ".txt .properties /Caddyfile";

std::string extension_of(const std::string& path) {
  return path.substr(std::min(path.find_last_of("./"), path.size()));
}

// The path relative to the project's folder, such as "./conf/site.conf".
std::string in_project(const Translator& stack, const std::string& path) {
  const std::string relative = std::filesystem::path(path).lexically_relative(stack.project.folder);
  return relative == "." || relative.starts_with("..") ? relative : "./" + relative;
}

// Names the config or volume that replaces a bind mount of `path`. The name ends in a hash of the
// path, as in "app_conf-site-conf-1a2b3c". Existing volumes have such names, so never change the
// scheme.
std::string name_for_path(const Translator& stack, const std::string& path) {
  std::string name;
  for (const unsigned char c : in_project(stack, path)) {
    if (std::isalnum(c) || !name.empty()) name += std::isalnum(c) ? static_cast<char>(c) : '-';
  }
  return stack.scoped(name.substr(0, kPathInNameMax) + hash_suffix(in_project(stack, path)));
}

class RelativeBind {
 public:
  RelativeBind(ServiceDraft& service, const Node& mount)
      : service_(service),
        stack_(service.stack),
        mount_(mount),
        source_(mount.take("source").text),
        target_(mount.take("target").text),
        shown_(in_project(stack_, source_)),
        read_only_(mount.take("read_only").is_true()) {}

  Status translate() {
    mount_.take("type");
    mount_.take("bind");
    SKEP_TRY(check_stays_inside(stack_.disk, stack_.project.folder, source_));
    SKEP_TRY_ASSIGN(Disk::Entry entry, stack_.disk.inspect(source_));
    std::erase_if(entry.names, &is_placeholder);
    const bool is_missing = entry.kind == EntryKind::missing;
    if (is_missing && mount_["bind.create_host_path"].text == "false")
      return fail(ErrorKind::invalid, shown_ + " doesn't exist; create it, or remove this mount");
    if (entry.kind == EntryKind::special)
      return fail(ErrorKind::invalid,
                  shown_ +
                      " is a socket, a device or a broken link, which can't be sent to the nodes; "
                      "use an absolute path and a placement constraint");
    const std::string ending = extension_of(source_);
    is_file_ =
        entry.kind == EntryKind::file ||
        (is_missing && (is_among(ending, kDataEndings) || is_among(ending, kOtherFileEndings)));
    if (!is_file_ && entry.names.empty() && !entry.is_unreadable) {
      use_volume(" has no files here, so it becomes the volume " + name_for_path(stack_, source_));
      return {};
    }
    if (is_missing) {
      service_.note(shown_ + " doesn't exist, so an empty file takes its place");
      files_.push_back({source_, {.mode = 0444}});
      looks_like_data_ = true;
    } else if (is_file_ || !any_mount(&may_write)) {
      SKEP_TRY(survey(source_));
    }
    if (!stack_.is_written.emplace(source_, is_written()).first->second) {
      send_copy();
      return {};
    }
    const std::string volume = name_for_path(stack_, source_);
    const bool is_observed = !is_file_ && !any_mount(&asks_to_write);
    Json& json =
        use_volume(" is writable, so it becomes the volume " + volume +
                   (is_observed ? ", which counts as data once the program writes to it" : ""));
    if (is_observed) json["VolumeOptions"]["Labels"][model::kStackObservedLabel] = "true";
    upload(json, volume);
    return {};
  }

 private:
  struct File {
    std::string path;
    Disk::Entry entry;
    std::string data{};
    bool is_secret = false;
  };

  std::string target_of(const std::string& path) const {
    return target_ + path.substr(source_.size());
  }

  // Reads the files at and below `path`, until it is clear that they don't fit into configs.
  Status survey(const std::string& path) {
    for (const Node& other : service_.node["volumes"]) {
      if (&other != &mount_ && other["target"].text == target_of(path)) return {};  // it is hidden
    }
    looks_like_data_ |= path.ends_with("/acme.json") || extension_of(path).starts_with(".sqlite");
    fits_ = fits_ && ++entries_ <= kFolderFilesMax;
    if (!fits_) return {};
    SKEP_TRY_ASSIGN(const Disk::Entry entry, stack_.disk.inspect(path));
    // A link stays a link, as in a bind mount, and only an image can carry one.
    fits_ = (!entry.is_link || path == source_) && !entry.is_unreadable;
    if (!fits_) return {};
    in_private_folder_ |= entry.kind == EntryKind::folder && (entry.mode & 01) == 0;
    for (const std::string& name : entry.names) SKEP_TRY(survey(path + "/" + name));
    if (entry.kind == EntryKind::folder) return {};
    fits_ = entry.kind == EntryKind::file;
    if (!fits_) return {};
    const Result<std::string> data = stack_.disk.read(path);
    if (!data) {
      fits_ = false;
      looks_like_data_ |= is_among(extension_of(path), kDataEndings);
      return data.error().kind == ErrorKind::too_large ? Status() : fail(data.error());
    }
    // A text file that ends in .db is usually a DNS zone.
    const bool is_database =
        is_among(extension_of(path), kDataEndings) && data->find('\0') != data->npos;
    looks_like_data_ |=
        (is_file_ && (data->empty() || is_database)) || data->starts_with("SQLite format");
    // Send a file that looks confidential as a secret instead of a config, because the API lets
    // clients read a config's data.
    const bool is_secret =
        (entry.mode & 04) == 0 || in_private_folder_ || is_confidential(path, *data);
    fits_ = !is_secret || data->size() < model::kSecrets.data_bytes_max;
    files_.push_back({path, entry, *data, is_secret});
    return {};
  }

  static bool may_write(const Node& mount) { return !mount["read_only"].is_true(); }
  static bool asks_to_write(const Node& mount) { return mount["read_only"] && may_write(mount); }

  // Whether `test` holds for any mount of this path, in any service.
  bool any_mount(bool (*test)(const Node& mount)) const {
    for (const Node& service : stack_.project.tree["services"]) {
      for (const Node& mount : service["volumes"]) {
        const Node& source = mount["source"];
        if (source.was_relative && source.text == source_ && test(mount)) return true;
      }
    }
    return false;
  }

  // Whether any service may write to the files. Those that only read must then see what it writes.
  // Compose files seldom give :ro to a single file, and most are settings.
  bool is_written() const {
    return any_mount(is_file_ && !looks_like_data_ ? &asks_to_write : &may_write);
  }

  // Mounts the volume that stands in for the path. `why` continues a note that begins with the path.
  Json& use_volume(const std::string& why) {
    Json& json = add_mount(service_, "volume", target_);
    json["Source"] = name_for_path(stack_, source_);
    json["ReadOnly"] = read_only_;
    json["VolumeOptions"]["Labels"][model::kStackLabel] = stack_.project.name;
    json["VolumeOptions"]["Labels"][model::kStackFolderLabel] = shown_;
    service_.detail(shown_ + why);
    for (const Node& other : stack_.project.tree["services"]) {
      for (const Node& inner : other["volumes"]) {
        if (inner["source"].text.starts_with(source_ + "/"))
          service_.note(in_project(stack_, inner["source"].text) +
                        " is stored apart, so its changes aren't seen inside " + shown_);
      }
    }
    return json;
  }

  // Has the client upload the files for the volume mount `json`.
  void upload(Json& json, const std::string& volume) {
    const std::string subpath = is_file_ ? source_.substr(source_.rfind('/') + 1) : "";
    json["VolumeOptions"]["Labels"][model::kStackFilesLabel] = shown_;
    if (is_file_) json["VolumeOptions"]["Subpath"] = subpath;
    stack_.uploads[source_] = {source_, shown_, volume, subpath};
  }

  void send_copy() {
    service_.detail(shown_ +
                    " is sent as a read-only copy; a deploy after an edit rolls the service" +
                    (read_only_ ? "" : "; add :rw if the program writes there"));
    size_t bytes = stack_.sent_bytes;
    for (const File& file : files_)
      bytes += stack_.sent_paths.contains(file.path) ? 0 : file.data.size();
    if (!fits_ || bytes > kSentBytesMax || stack_.sent_mounts + files_.size() > kSentMountsMax) {
      Json& json = add_mount(service_, "volume", target_);
      json["ReadOnly"] = true;
      upload(json, "");
      return;
    }
    stack_.sent_bytes = bytes;
    stack_.sent_mounts += files_.size();
    // A folder's files are mounted on top of a read-only tmpfs. The tmpfs hides the image's own files
    // in that folder, as the bind mount would. It also makes writes fail, which would otherwise be
    // silently lost.
    if (!is_file_) add_mount(service_, "tmpfs", target_)["ReadOnly"] = true;
    for (const File& file : files_) send_file(file);
  }

  void send_file(const File& file) {
    const std::string object_type = file.is_secret ? "Secret" : "Config",
                      name = name_for_path(stack_, file.path);
    if (stack_.sent_paths.insert(file.path).second) {
      Json& object = stack_.deploy[object_type + "s"].emplace_back();
      object["Name"] = name;
      set_data(object, file.data);
    }
    // A world-readable file gets a fixed owner and mode. Otherwise deploying the same files from a
    // checkout with another owner or umask would change the service's spec, and so restart its
    // tasks.
    const Disk::Entry& entry = file.entry;
    const bool is_private = (entry.mode & 04) == 0;
    Json& json = add_reference(service_, object_type, name, target_of(file.path))["File"];
    json["Mode"] = is_private ? entry.mode & 0555 : (entry.mode & 0100) != 0 ? 0555 : 0444;
    json["UID"] = std::to_string(is_private ? entry.uid : 0);
    json["GID"] = std::to_string(is_private ? entry.gid : 0);
  }

  ServiceDraft& service_;
  Translator& stack_;
  const Node& mount_;
  const std::string source_, target_, shown_;
  const bool read_only_;
  bool is_file_ = false;
  // What survey() has found.
  std::vector<File> files_;
  size_t entries_ = 0;
  bool fits_ = true;                // into configs and secrets
  bool looks_like_data_ = false;    // an empty file, or a database
  bool in_private_folder_ = false;  // it has met a folder that other users can't enter
};

}  // namespace

bool is_placeholder(const std::string& path) {
  return is_among(path.substr(path.rfind('/') + 1), ".gitkeep .keep .gitignore");
}

bool is_confidential(const std::string& path, std::string_view data) {
  const std::string name = path.substr(path.rfind('/') + 1);
  const bool is_example = is_among(extension_of(name), ".example .sample .dist .template");
  if (name.ends_with(".env") || (name.starts_with(".env.") && !is_example) || name == "acme.json")
    return true;
  if (is_among(extension_of(name), ".p12 .pfx .jks .keystore")) return true;
  // A key goes on in the next line, also inside JSON. A program that only names the marker doesn't.
  return std::ranges::any_of(std::array{"\n", "\r", "\\n"}, [&](const char* line_end) {
    return data.find(std::string("PRIVATE KEY-----") + line_end) != data.npos ||
           data.find(std::string("PRIVATE KEY BLOCK-----") + line_end) != data.npos;
  });
}

Status translate_relative_bind(ServiceDraft& service, const Node& mount) {
  return RelativeBind(service, mount).translate();
}

}  // namespace skep::compose
