// Marks uploaded files, compares a folder with its marks, and merges a new upload into it.
//
// A container may change the folder meanwhile, so each step goes by a descriptor and one name.
// SPDX-License-Identifier: Apache-2.0
#include "lib/archive/uploads.hpp"

#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <xxhash.h>

#include <cerrno>

#include "lib/archive/staging.hpp"

namespace skep::archiver {
namespace {

constexpr const char* kFileMark = "trusted.skep.uploaded";  // "SIZE HASH"
constexpr const char* kFolderMark = "trusted.skep.upload";  // "SUM ID", or kEditing
constexpr std::string_view kEditing = "editing";            // in place of the sum, during an edit
constexpr const char* kNamesMark = "trusted.skep.names";    // a NameFilter

// A Bloom filter of the uploaded files' names and sizes, as printable text of a fixed length.
struct NameFilter {
  static constexpr size_t kCharacters = 1024, kBitsEach = 6, kProbes = 3;
  std::string text = std::string(kCharacters, '@');

  // Adds the file, and returns whether the filter may have had it before.
  bool add(const Entry& entry) {
    uint64_t hash = XXH3_64bits_withSeed(entry.name.data(), entry.name.size(),
                                         static_cast<uint64_t>(entry.about.st_size));
    bool had = text.size() == kCharacters;
    for (size_t probe = 0; probe < kProbes && text.size() == kCharacters; ++probe, hash >>= 20) {
      char& character = text[hash % kCharacters];
      const int bit = 1 << (hash / kCharacters % 1024 % kBitsEach);
      had &= (character & bit) != 0;
      character = static_cast<char>(character | bit);
    }
    return had;
  }
  bool may_have(const Entry& entry) const { return NameFilter(*this).add(entry); }
};

std::string mark_of(const Descriptor& file, const char* name) {
  char text[NameFilter::kCharacters];
  const ssize_t size = file ? getxattr(path_of(file).c_str(), name, text, sizeof text) : -1;
  return size < 0 ? "" : std::string(text, static_cast<size_t>(size));
}

// On a file system without such attributes, the files count as the program's from the start.
Status set_mark(const Descriptor& file, const char* name, std::string_view text) {
  const int result = setxattr(path_of(file).c_str(), name, text.data(), text.size(), 0);
  return must(result != 0 && errno == ENOTSUP ? 0 : result, "marking the uploaded files");
}

// Passes the regular files, links and folders below the top to `sink`.
Status walk(const Tree& tree, const Pulse& pulse, const Sink& sink) {
  const auto includes = [&](const std::string& name) { return name != kFillStaging; };
  const auto tolerate = [](const std::string&) { return Status(); };
  return read_tree(tree, tree.root, ".", {Detail::content, includes, tolerate},
                   [&](const Entry& entry) -> Status {
                     SKEP_TRY(pulse());
                     return entry.name == "." ? Status() : sink(entry);
                   });
}

Result<uint64_t> hash_of(const Entry& entry, const Pulse& pulse) {
  uint64_t hash = 0;
  const auto add = [&](std::string_view bytes, uint64_t at) {
    hash = XXH3_64bits_withSeed(bytes.data(), bytes.size(), hash + at);
    return pulse();
  };
  SKEP_TRY(add(entry.name + '\0' + entry.symlink, 0));
  if (entry.content) {
    SKEP_TRY(entry.content([&](off_t at, std::string_view piece) {
      const bool is_hole = piece.find_first_not_of('\0') == piece.npos;  // a restore may make one
      return is_hole ? pulse() : add(piece, static_cast<uint64_t>(at));
    }));
  }
  return hash;
}

std::string size_part(const Entry& entry) {
  return std::to_string(entry.about.st_size) + " ";
}

// The contents of an upload whose files are marked.
struct Upload {
  std::set<std::string> files, folders;
  std::string mark;  // for its top folder
  NameFilter names;
  bool has_content = false;
};

// Marks the files, and gives those that root owns to the owner of `like`.
Result<Upload> mark_files(const Tree& staged, const std::string& id, const struct stat& like,
                          const Pulse& pulse) {
  Upload upload;
  uint64_t sum = 0;
  const auto mark = [&](const Entry& entry) -> Status {
    const Descriptor file = staged.find(entry.name, O_NOFOLLOW);
    if (like.st_uid != 0 && entry.about.st_uid == 0)
      SKEP_TRY(must(fchownat(file.get(), "", like.st_uid, like.st_gid, AT_EMPTY_PATH), entry.name));
    (S_ISDIR(entry.about.st_mode) ? upload.folders : upload.files).insert(entry.name);
    if (S_ISDIR(entry.about.st_mode)) return {};
    upload.has_content |= entry.about.st_size > 0;
    SKEP_TRY_ASSIGN(const uint64_t hash, hash_of(entry, pulse));
    sum += hash;
    upload.names.add(entry);
    return set_mark(file, kFileMark, size_part(entry) + std::to_string(hash));
  };
  SKEP_TRY(walk(staged, pulse, mark));
  upload.mark = std::to_string(sum) + " " + id;
  return upload;
}

// One of the program's files that the upload would overwrite, or null.
const std::string* file_in_the_way(const FolderSurvey& present, const Upload& upload) {
  for (const std::string& own : present.own) {
    if (upload.folders.contains(own)) return &own;
    for (fs::path path = own; path != "."; path = path.parent_path()) {
      if (upload.files.contains(path)) return &own;
    }
  }
  return nullptr;
}

// Removes an uploaded file, and the folders above it that are then empty and not in `upload`.
Status remove_uploaded(const Tree& folder, const fs::path& file, const Upload& upload) {
  const auto remove = [&](const fs::path& path, int flags) {
    const Descriptor parent = folder.find(path.parent_path(), O_DIRECTORY);
    return parent ? unlinkat(parent.get(), path.filename().c_str(), flags) : -1;
  };
  if (remove(file, 0) != 0 && errno != ENOENT) return must(-1, "removing " + file.native());
  fs::path path = file.parent_path();
  while (path != "." && !upload.folders.contains(path) && remove(path, AT_REMOVEDIR) == 0)
    path = path.parent_path();
  return {};
}

// Moves all in the folder `from` into `to`. Folders that both have are merged.
Status merge(const Descriptor& from, const Descriptor& to, const std::string& path,
             const Pulse& pulse) {
  const auto open_folder = [](const Descriptor& parent, const std::string& name) {
    return Descriptor(openat(parent.get(), name.c_str(), O_DIRECTORY | O_NOFOLLOW));
  };
  std::vector<std::string> names;
  SKEP_TRY(each_name(open_folder(from, "."), path, [&](const std::string& name) {
    names.push_back(name);
    return Status();
  }));
  for (const std::string& name : names) {
    SKEP_TRY(pulse());
    const Descriptor fresh = open_folder(from, name), present = open_folder(to, name);
    if (fresh && present) {
      SKEP_TRY(merge(fresh, present, path + "/" + name, pulse));
      continue;
    }
    // Only an empty file or folder can be in the way. If it stays, the rename says so.
    if (fresh || present) unlinkat(to.get(), name.c_str(), present ? AT_REMOVEDIR : 0);
    SKEP_TRY(must(renameat(from.get(), name.c_str(), to.get(), name.c_str()),
                  "replacing " + path + "/" + name));
  }
  return {};
}

Status flush(const Tree& tree) {
  const Descriptor top(openat(tree.root.get(), ".", O_DIRECTORY));
  return must(top ? syncfs(top.get()) : -1, "writing to the disk");
}

}  // namespace

std::string upload_of(const Tree& folder) {
  const std::string mark = mark_of(folder.root, kFolderMark);
  const size_t space = mark.find(' ');
  return space == mark.npos ? "" : mark.substr(space + 1);
}

Result<uint64_t> folder_stamp(const Tree& folder, const Pulse& pulse) {
  uint64_t stamp = 0;
  SKEP_TRY(walk(folder, pulse, [&](const Entry& entry) {
    const timespec& changed = entry.about.st_ctim;
    const std::string text = size_part(entry) + entry.name;
    stamp += XXH3_64bits_withSeed(text.data(), text.size(),
                                  static_cast<uint64_t>(changed.tv_sec) * 1'000'000'000 +
                                      static_cast<uint64_t>(changed.tv_nsec));
    return Status();
  }));
  return stamp;
}

Result<FolderSurvey> survey_folder(const Tree& folder, const Pulse& pulse) {
  FolderSurvey survey;
  const std::string top = mark_of(folder.root, kFolderMark);
  const NameFilter names{mark_of(folder.root, kNamesMark)};
  // `sed -i` makes a new file, without a mark, even if it changes nothing. These files may be such.
  std::set<std::string> rewritten;
  uint64_t marked_sum = 0, rewritten_sum = 0;
  const auto taken = [&](std::string why) {
    survey.taken_because = std::move(why);
    return fail(ErrorKind::cancelled, "the rest doesn't matter");
  };
  const Status walked = walk(folder, pulse, [&](const Entry& entry) -> Status {
    if (S_ISDIR(entry.about.st_mode)) return {};
    const std::string mark = mark_of(folder.find(entry.name, O_NOFOLLOW), kFileMark);
    if (mark.empty() && (top.empty() || !names.may_have(entry))) {
      if (entry.about.st_size == 0) return {};
      if (top.empty()) return taken("it has only the program's own files, such as " + entry.name);
      survey.own.insert(entry.name);
      return {};
    }
    const bool is_read = mark.empty() || mark.starts_with(size_part(entry));
    SKEP_TRY_ASSIGN(const uint64_t hash, is_read ? hash_of(entry, pulse) : 0);
    if (!mark.empty() && mark != size_part(entry) + std::to_string(hash))
      return taken("the program has changed " + entry.name);
    (mark.empty() ? rewritten_sum : marked_sum) += hash;
    (mark.empty() ? rewritten : survey.uploaded).insert(entry.name);
    return {};
  });
  if (!survey.taken_because.empty()) return survey;
  SKEP_TRY(walked);
  // Only the sum proves that a file is an uploaded one.
  const auto is_sum = [&](uint64_t sum) { return top.starts_with(std::to_string(sum) + " "); };
  if (top.empty() || top == kEditing || is_sum(marked_sum)) {
    survey.own.merge(rewritten);
  } else if (is_sum(marked_sum + rewritten_sum)) {
    survey.uploaded.merge(rewritten);
  } else {
    return FolderSurvey{.taken_because = "an uploaded file was removed or replaced there"};
  }
  // Until its next checkpoint, SQLite has its changes only in a second file.
  for (const std::string& own : survey.own) {
    const std::string database = own.substr(0, own.rfind('-'));
    if ((own.ends_with("-wal") || own.ends_with("-journal")) && survey.uploaded.contains(database))
      return FolderSurvey{.taken_because = "the program has changed " + database};
  }
  return survey;
}

Status mark_upload(const Tree& staged, const std::string& id, const Pulse& pulse) {
  SKEP_TRY_ASSIGN(const Upload upload, mark_files(staged, id, {}, pulse));
  SKEP_TRY(set_mark(staged.root, kNamesMark, upload.names.text));
  SKEP_TRY(set_mark(staged.root, kFolderMark, upload.mark));
  return flush(staged);
}

Status apply_upload(const Tree& folder, const Tree& staged, const std::string& id, UploadKind kind,
                    const Pulse& pulse) {
  struct stat top {};
  SKEP_TRY(must(fstat(folder.root.get(), &top), "its owner"));
  SKEP_TRY_ASSIGN(const Upload upload, mark_files(staged, id, top, pulse));
  SKEP_TRY(flush(staged));
  SKEP_TRY_ASSIGN(const FolderSurvey present, survey_folder(folder, pulse));
  if (!present.taken_because.empty()) return fail(ErrorKind::conflict, present.taken_because);
  if (const std::string* own = file_in_the_way(present, upload))
    return fail(ErrorKind::conflict, "it would overwrite the program's own " + *own);
  // A file that is missing on the client is sent as an empty one, which is never an edit.
  if (kind == UploadKind::file && !upload.has_content && !present.uploaded.empty()) return {};
  if (upload_of(folder).empty() && top.st_uid == 0) {  // the first upload also brings the owner
    SKEP_TRY(must(fstat(staged.root.get(), &top), "its owner"));
    SKEP_TRY(must(chown(path_of(folder.root).c_str(), top.st_uid, top.st_gid), "setting an owner"));
    SKEP_TRY(must(chmod(path_of(folder.root).c_str(), top.st_mode & ALLPERMS), "setting a mode"));
  }
  SKEP_TRY(set_mark(folder.root, kFolderMark, kEditing));
  for (const std::string& file : present.uploaded) {
    if (!upload.files.contains(file)) SKEP_TRY(remove_uploaded(folder, file, upload));
  }
  SKEP_TRY(merge(staged.root, folder.root, ".", pulse));
  SKEP_TRY(set_mark(folder.root, kNamesMark, upload.names.text));
  SKEP_TRY(set_mark(folder.root, kFolderMark, upload.mark));
  return flush(folder);
}

}  // namespace skep::archiver
