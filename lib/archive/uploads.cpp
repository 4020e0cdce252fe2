// Reads and writes the marks of uploaded files, and compares a folder with them.
//
// A container may change the folder meanwhile, so each step goes by a descriptor and one name.
// SPDX-License-Identifier: Apache-2.0
#include "lib/archive/uploads.hpp"

#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>

#include "lib/archive/disk.hpp"
#include "lib/archive/staging.hpp"

namespace skep::archiver {
namespace {

// A program may move a file or a folder with its marks. So they name their PLACE: a hash of the path.
constexpr const char* kFileMark = "trusted.skep.uploaded";    // "SIZE HASH"
constexpr const char* kPlaceMark = "trusted.skep.at";         // "PLACE MODE"; 1.0 has none
constexpr const char* kListMark = "trusted.skep.list";        // see list_mark()
constexpr const char* kFolderMark = "trusted.skep.upload";    // on the top: "SUM ID"
constexpr const char* kPartMark = "trusted.skep.part";        // on a part: "PLACE ID"
constexpr const char* kEditingMark = "trusted.skep.editing";  // on the top, during an edit
constexpr std::string_view kEditing = "editing";              // what 1.0 has in kFolderMark then
constexpr const char* kNamesMark = "trusted.skep.names";      // a NameFilter; only 1.0 writes it

constexpr uint32_t kBucketsMax = 128;  // ext4 has 4 KiB for all attributes of an inode
constexpr size_t kMarkBytesMax = 4096;
constexpr size_t kCandidatesMax = 16;             // all their subsets are tried
constexpr uint64_t kCandidateBytesMax = 1 << 20;  // of a file that is read only to rule it out

// A Bloom filter of the uploaded files' names and sizes, as printable text of a fixed length.
struct NameFilter {
  static constexpr size_t kCharacters = 1024, kBitsEach = 6, kProbes = 3;
  std::string text;

  bool exists() const { return text.size() == kCharacters; }
  bool rules_out(const std::string& path, uint64_t size) const {
    uint64_t hash = XXH3_64bits_withSeed(path.data(), path.size(), size);
    for (size_t probe = 0; probe < kProbes && exists(); ++probe, hash >>= 20) {
      if ((text[hash % kCharacters] & (1 << (hash / kCharacters % 1024 % kBitsEach))) == 0)
        return true;
    }
    return false;
  }
};

uint32_t place_of(const std::string& path) {
  return static_cast<uint32_t>(XXH3_64bits(path.data(), path.size()));
}

std::string place_prefix(const std::string& path) {
  return std::to_string(place_of(path)) + " ";
}

uint32_t bucket_of(const BaseList& list, const std::string& path, bool is_folder) {
  return place_of(is_folder ? path + "/" : path) % list.buckets;
}

std::string mark_of(const Descriptor& file, const char* name) {
  char text[kMarkBytesMax];
  const ssize_t size = file ? getxattr(path_of(file).c_str(), name, text, sizeof text) : -1;
  return size < 0 ? "" : std::string(text, static_cast<size_t>(size));
}

std::string after_space(const std::string& mark) {
  const size_t space = mark.find(' ');
  return space == mark.npos ? "" : mark.substr(space + 1);
}

uint64_t number_in(const std::string& text) {
  return std::strtoull(text.c_str(), nullptr, 10);
}

// Empty `text` removes the mark. On a file system without such attributes, the files count as the
// program's from the start.
Status set_mark(const Descriptor& file, const char* name, std::string_view text) {
  if (!file) return {};  // the program has removed it
  const std::string path = path_of(file);
  const int result = text.empty() ? removexattr(path.c_str(), name)
                                  : setxattr(path.c_str(), name, text.data(), text.size(), 0);
  return must(result != 0 && (errno == ENOTSUP || errno == ENODATA) ? 0 : result,
              "marking the uploaded files");
}

// The place, the number of buckets, and each bucket with its sum, all little-endian.
std::string list_mark(const std::string& folder, const BaseList& list) {
  std::string mark;
  const auto add = [&](uint64_t number, size_t bytes) {
    for (; bytes > 0; --bytes, number >>= 8) mark += static_cast<char>(number);
  };
  add(place_of(folder), 4);
  add(list.buckets, 4);
  for (const auto& [bucket, sum] : list.sums) {
    add(bucket, 4);
    add(sum, 8);
  }
  return mark;
}

std::optional<BaseList> parse_list_mark(const std::string& folder, const std::string& mark) {
  const auto number = [&](size_t at, size_t bytes) {
    uint64_t value = 0;
    while (bytes-- > 0) value = value << 8 | static_cast<unsigned char>(mark[at + bytes]);
    return value;
  };
  if (mark.size() % 12 != 8 || number(0, 4) != place_of(folder) || number(4, 4) == 0) return {};
  BaseList list{static_cast<uint32_t>(number(4, 4))};
  for (size_t at = 8; at < mark.size(); at += 12)
    list.sums[static_cast<uint32_t>(number(at, 4))] = number(at + 4, 8);
  return list;
}

bool was_interrupted(const Tree& volume) {
  return !mark_of(volume.root, kEditingMark).empty() ||
         mark_of(volume.root, kFolderMark) == kEditing;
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
  FileHash hash(entry.name, entry.symlink);
  if (entry.content) {
    SKEP_TRY(entry.content([&](off_t at, std::string_view piece) {
      hash.add(piece, static_cast<uint64_t>(at));
      return pulse();
    }));
  }
  return hash.value();
}

// One sum of a list: the folder, and the bucket.
using Sum = std::pair<std::string, uint32_t>;

// The sum that has the base of `path`, in the nearest folder with a list. Requires: the top has one.
Sum sum_for(const FolderSurvey& survey, std::string path, bool is_folder) {
  for (;; is_folder = true) {
    std::string parent = parent_of(path);
    const auto found = survey.folders.find(parent);
    if (found != survey.folders.end() && found->second.list)
      return {parent, bucket_of(*found->second.list, path, is_folder)};
    path = std::move(parent);
  }
}

// A file without a mark, and a hash that may be its base.
struct Candidate {
  FileState* file;
  uint64_t hash;
  bool is_new;  // the hash is that in the new upload, and not that of the present content
};

// Returns those of `all` whose hashes add up to `sum`, or none.
std::vector<Candidate> adding_up_to(uint64_t sum, std::vector<Candidate> all) {
  if (all.size() <= kCandidatesMax) {
    std::vector<uint64_t> sums = {0};  // of the subset whose members are the bits of the index
    for (const Candidate& one : all) {
      for (size_t i = 0, count = sums.size(); i < count; ++i) sums.push_back(sums[i] + one.hash);
    }
    const auto subset = static_cast<size_t>(std::ranges::find(sums, sum) - sums.begin());
    std::vector<Candidate> members;
    for (size_t i = 0; i < all.size(); ++i) {
      if ((subset >> i & 1) != 0) members.push_back(all[i]);
    }
    return members;
  }
  // The likely cases: nobody has edited the lost files, or the program has only rewritten them.
  const std::function<bool(const Candidate&)> guesses[] = {
      [](const Candidate& one) { return one.is_new; },
      [](const Candidate& one) { return one.hash == one.file->hash; }};
  for (const auto& is_member : guesses) {
    std::vector<Candidate> members;
    std::ranges::copy_if(all, std::back_inserter(members), is_member);
    uint64_t rest = sum;
    for (const Candidate& one : members) rest -= one.hash;
    if (rest == 0) return members;
  }
  return {};
}

class Surveyor {
 public:
  Surveyor(const Tree& volume, const UploadList& upload, const Pulse& pulse)
      : volume_(volume), upload_(upload), pulse_(pulse) {}

  Result<FolderSurvey> run(const std::string& part) {
    survey_.part = part;
    std::optional<BaseList> top = parse_list_mark(".", mark_of(volume_.root, kListMark));
    if (const uint64_t sum = number_in(mark_of(volume_.root, kFolderMark)); !top && sum != 0)
      top = BaseList{1, {{0, sum}}};
    add_folder(".", {top.value_or(BaseList())});
    SKEP_TRY(walk(volume_, pulse_, [&](const Entry& entry) { return add(entry); }));
    for (const auto& [path, file] : upload_) {
      if (!file.is_folder && is_within(path, part)) survey_.files[path];
    }
    SKEP_TRY(find_lost_bases());
    for (const auto& [sum, rest] : rests_) {
      if (!is_within(sum.first, part)) continue;
      survey_.base_sum += rest;
      survey_.has_lost_files |= rest != 0;
    }
    const bool is_half_done = was_interrupted(volume_);
    survey_.has_lost_files &= !is_half_done;
    for (auto& [path, file] : survey_.files) {
      survey_.base_sum += file.base.value_or(0);
      // The interrupted edit may have removed it. And a mount can't do without its file.
      if (!file.exists && (is_half_done || path == part)) file.base.reset();
    }
    return std::move(survey_);
  }

 private:
  void add_folder(const std::string& path, FolderState folder) {
    const BaseList list = folder.list.value_or(BaseList());
    for (const auto& [bucket, sum] : list.sums) {
      rests_[{path, bucket}] += sum;
      if (path != ".") rests_[sum_for(survey_, path, /*is_folder=*/true)] -= sum;
    }
    survey_.folders[path] = std::move(folder);
  }

  Status add(const Entry& entry) {
    const std::string& path = entry.name;
    const Descriptor found = volume_.find(path, O_NOFOLLOW);
    const bool is_part = mark_of(found, kPartMark).starts_with(place_prefix(path));
    if (S_ISDIR(entry.about.st_mode)) {
      add_folder(path, {parse_list_mark(path, mark_of(found, kListMark)), is_part});
      return {};
    }
    const std::string mark = mark_of(found, kFileMark), place = mark_of(found, kPlaceMark);
    FileState file{.exists = true,
                   .size = static_cast<uint64_t>(entry.about.st_size),
                   .is_marked = !mark.empty(),
                   .is_part = is_part};
    if (file.is_marked && (place.empty() ? !names_.rules_out(path, number_in(mark))
                                         : place.starts_with(place_prefix(path)))) {
      file.base = number_in(after_space(mark));
      if (!place.empty()) file.base_mode = static_cast<uint32_t>(number_in(after_space(place)));
      rests_[sum_for(survey_, path, /*is_folder=*/false)] -= *file.base;
    }
    if (!is_within(path, survey_.part)) return {};
    const auto uploaded = upload_.find(path);
    if ((file.base && number_in(mark) == file.size) ||
        (uploaded != upload_.end() && uploaded->second.size == file.size)) {
      SKEP_TRY_ASSIGN(file.hash, hash_of(entry, pulse_));
    }
    survey_.files[path] = file;
    return {};
  }

  Status read(const std::string& path, FileState& file) const {
    const Descriptor found = volume_.find(path, O_NOFOLLOW);
    if (!found || file.hash) return {};
    const auto tolerate = [](const std::string&) { return Status(); };
    return read_tree(volume_, found, path, {Detail::content, {}, tolerate},
                     [&](const Entry& entry) -> Status {
                       SKEP_TRY_ASSIGN(file.hash, hash_of(entry, pulse_));
                       return {};
                     });
  }

  // `sed -i` makes a new file, without a mark, even if it changes nothing. So a lost file's base may be
  // the hash of what is there now.
  Status find_lost_bases() {
    std::map<Sum, std::vector<Candidate>> candidates;
    for (auto& [path, file] : survey_.files) {
      if (file.base) continue;
      const Sum sum = sum_for(survey_, path, /*is_folder=*/false);
      const auto rest = rests_.find(sum);
      if (rest == rests_.end() || rest->second == 0) continue;
      const uint32_t buckets = survey_.folders.at(sum.first).list->buckets;
      if (buckets == BaseList::kExact && sum.first == parent_of(path)) {
        file.base = std::exchange(rest->second, 0);
        SKEP_TRY(read(path, file));
        continue;
      }
      const NameFilter& names = buckets == 1 ? names_ : no_names_;
      const auto uploaded = upload_.find(path);
      const bool is_uploaded = uploaded != upload_.end() && !uploaded->second.is_folder;
      if (file.exists && !names.rules_out(path, file.size) &&
          (names.exists() || is_uploaded || file.size <= kCandidateBytesMax))
        SKEP_TRY(read(path, file));
      const bool has_new = is_uploaded && !names.rules_out(path, uploaded->second.size);
      if (has_new) candidates[sum].push_back({&file, uploaded->second.hash, true});
      if (file.hash && !(is_uploaded && file.hash == uploaded->second.hash))
        candidates[sum].push_back({&file, *file.hash, false});
    }
    for (const auto& [sum, all] : candidates) {
      for (const Candidate& lost : adding_up_to(rests_[sum], all)) {
        lost.file->base = lost.hash;
        rests_[sum] -= lost.hash;
      }
    }
    return {};
  }

  const Tree& volume_;
  const UploadList& upload_;
  const Pulse& pulse_;
  const NameFilter names_{mark_of(volume_.root, kNamesMark)}, no_names_{};
  FolderSurvey survey_;
  std::map<Sum, uint64_t> rests_;  // what each sum has beyond the bases that were found
};

// The lists of the folders in `part` that have any of `bases` below them.
std::map<std::string, BaseList> lists_for(const std::string& part,
                                          const std::map<std::string, uint64_t>& bases) {
  std::map<std::string, std::map<std::pair<std::string, bool>, uint64_t>> entries;  // by folder
  for (const auto& [file, base] : bases) {
    for (std::string path = file; path != part; path = parent_of(path))
      entries[parent_of(path)][{path, path != file}] += base;
  }
  std::map<std::string, BaseList> lists;
  for (const auto& [folder, sums] : entries) {
    BaseList& list = lists[folder];
    if (sums.size() > kBucketsMax) list.buckets = kBucketsMax;
    for (const auto& [entry, sum] : sums)
      list.sums[bucket_of(list, entry.first, entry.second)] += sum;
  }
  return lists;
}

}  // namespace

bool FolderSurvey::is_written() const {
  return has_lost_files || std::ranges::any_of(files, [](const auto& one) {
           const FileState& file = one.second;
           return !is_bytecode(one.first) && (file.base ? file.hash != file.base : file.size > 0);
         });
}

bool FolderSurvey::has_data() const {
  return is_written() || (files.contains(part) && files.at(part).size > 0);
}

Result<FolderSurvey> survey_folder(const Tree& volume, const std::string& part,
                                   const UploadList& upload, const Pulse& pulse) {
  return Surveyor(volume, upload, pulse).run(part);
}

Result<uint64_t> folder_stamp(const Tree& volume, const Pulse& pulse) {
  uint64_t stamp = 0;
  SKEP_TRY(walk(volume, pulse, [&](const Entry& entry) {
    const timespec& changed = entry.about.st_ctim;
    const std::string text = std::to_string(entry.about.st_size) + " " + entry.name;
    stamp += XXH3_64bits_withSeed(text.data(), text.size(),
                                  static_cast<uint64_t>(changed.tv_sec) * 1'000'000'000 +
                                      static_cast<uint64_t>(changed.tv_nsec));
    return Status();
  }));
  return stamp;
}

Result<UploadList> list_files(const Tree& staged, const Pulse& pulse) {
  UploadList list = {{".", {.is_folder = true}}};
  SKEP_TRY(walk(staged, pulse, [&](const Entry& entry) -> Status {
    const bool is_folder = S_ISDIR(entry.about.st_mode);
    SKEP_TRY_ASSIGN(const uint64_t hash, hash_of(entry, pulse));
    list[entry.name] = {is_folder, is_folder ? 0 : static_cast<uint64_t>(entry.about.st_size), hash,
                        entry.about.st_mode};
    return {};
  }));
  return list;
}

std::string upload_of(const Tree& volume, const std::string& part) {
  if (was_interrupted(volume)) return "";
  const std::string whole = after_space(mark_of(volume.root, kFolderMark));
  if (part == ".") return whole;
  const std::string own = mark_of(volume.find(part, O_NOFOLLOW), kPartMark);
  if (own.starts_with(place_prefix(part))) return after_space(own);
  // 1.0 has no parts, except for the only file of a volume.
  return mark_of(volume.root, kListMark).empty() ? whole : "";
}

bool has_other_data(const Tree& volume, const std::string& part) {
  if (was_interrupted(volume) || (part == "." && !mark_of(volume.root, kListMark).empty()))
    return false;
  const Descriptor top = volume.find(part, O_NOFOLLOW);
  const auto includes = [&](const std::string& name) { return name != kFillStaging; };
  const Sink look = [&](const Entry& entry) -> Status {
    const bool has_data = !S_ISDIR(entry.about.st_mode) && entry.about.st_size > 0;
    return has_data ? fail(ErrorKind::cancelled, "the rest doesn't matter") : Status();
  };
  // What can't be read counts as data.
  return top && !read_tree(volume, top, part, {Detail::content, includes}, look);
}

Status mark_file(const Descriptor& file, const std::string& path, const UploadedFile* uploaded) {
  SKEP_TRY(set_mark(file, kPlaceMark,
                    uploaded ? place_prefix(path) + std::to_string(uploaded->mode) : ""));
  return set_mark(
      file, kFileMark,
      uploaded ? std::to_string(uploaded->size) + " " + std::to_string(uploaded->hash) : "");
}

Status begin_edit(const Tree& volume) {
  return set_mark(volume.root, kEditingMark, kEditing);
}

Status end_edit(const Tree& volume, const FolderSurvey& before,
                const std::map<std::string, uint64_t>& bases, const std::string& id) {
  const std::string& part = before.part;
  std::map<std::string, BaseList> lists = lists_for(part, bases);
  uint64_t sum = 0;
  for (const auto& [path, base] : bases) sum += base;
  bool is_folder = !before.files.contains(part);
  for (std::string path = part; path != "."; is_folder = true) {
    const Sum above = sum_for(before, path, is_folder);
    path = above.first;
    lists[path] = *before.folders.at(path).list;
    lists[path].sums[above.second] += sum - before.base_sum;
  }
  lists["."];
  if (part == ".") SKEP_TRY(set_mark(volume.root, kNamesMark, ""));
  for (const auto& [path, folder] : before.folders) {
    if (folder.list && is_within(path, part) && !lists.contains(path))
      SKEP_TRY(set_mark(volume.find(path, O_DIRECTORY), kListMark, ""));
  }
  for (const auto& [path, list] : lists)
    SKEP_TRY(set_mark(volume.find(path, O_DIRECTORY), kListMark, list_mark(path, list)));
  if (part == ".") {
    SKEP_TRY(set_mark(volume.root, kFolderMark, std::to_string(sum) + " " + id));
  } else {
    SKEP_TRY(set_mark(volume.find(part, O_NOFOLLOW), kPartMark, place_prefix(part) + id));
    if (mark_of(volume.root, kFolderMark) == kEditing)
      SKEP_TRY(set_mark(volume.root, kFolderMark, ""));
  }
  SKEP_TRY(set_mark(volume.root, kEditingMark, ""));
  return flush(volume);
}

Status mark_upload(const Tree& staged, const std::string& id, const Pulse& pulse) {
  SKEP_TRY_ASSIGN(const UploadList upload, list_files(staged, pulse));
  std::map<std::string, uint64_t> bases;
  for (const auto& [path, file] : upload) {
    if (file.is_folder) continue;
    SKEP_TRY(pulse());
    SKEP_TRY(mark_file(staged.find(path, O_NOFOLLOW), path, &file));
    bases[path] = file.hash;
  }
  return end_edit(staged, {.part = "."}, bases, id);
}

}  // namespace skep::archiver
