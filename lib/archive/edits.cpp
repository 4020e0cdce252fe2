// Decides what an edit does with each file, and carries that out.
//
// A container may change the folder meanwhile, so each step goes by a descriptor and one name.
// SPDX-License-Identifier: Apache-2.0
#include "lib/archive/edits.hpp"

#include <fcntl.h>
#include <fnmatch.h>
#include <unistd.h>

#include <cerrno>

#include "lib/archive/database_files.hpp"
#include "lib/archive/disk.hpp"

namespace skep::archiver {
namespace {

constexpr const char* kPlaceholders[] = {".gitkeep", ".keep", ".gitignore"};
// These lie beside a database, but are no part of it.
constexpr const char* kSettings[] = {"*.conf", "*.cnf", "*.yml", "*.yaml", "*.toml"};
constexpr std::string_view kJournalEndings[] = {"-wal", "-shm", "-journal"};
// The group's permissions differ between two checkouts.
constexpr uint32_t kComparedMode = S_IRWXU | S_IRWXO;

std::string name_of(const std::string& path) {
  return path.substr(path.rfind('/') + 1);
}

bool is_named(const std::string& path, const auto& patterns) {
  const std::string name = name_of(path);
  return std::ranges::any_of(
      patterns, [&](const char* pattern) { return fnmatch(pattern, name.c_str(), 0) == 0; });
}

// Whether any of the keys of `paths` is, or lies in, an entry of `folder` whose name matches `pattern`.
bool has_entry(const auto& paths, const std::string& folder, const char* pattern) {
  const std::string prefix = folder + "/";
  for (auto next = paths.lower_bound(prefix);
       next != paths.end() && next->first.starts_with(prefix); ++next) {
    if (fnmatch(pattern, next->first.c_str() + prefix.size(), FNM_PATHNAME | FNM_LEADING_DIR) == 0)
      return true;
  }
  return false;
}

bool is_sign_of_database(const FolderSurvey& survey, const std::string& path) {
  const std::string name = name_of(path), folder = parent_of(path);
  return std::ranges::any_of(kDatabaseSigns, [&](const DatabaseSign& sign) {
    return fnmatch(sign.file, name.c_str(), 0) == 0 &&
           (has_entry(survey.files, folder, sign.beside) ||
            has_entry(survey.folders, folder, sign.beside));
  });
}

enum class Verdict : uint8_t {
  merge,  // what the upload has changed arrives
  take,   // it all becomes as in the upload
  keep,   // the files stay, and the upload becomes their base
  hold,   // the files and their bases stay
};

class Plan {
 public:
  Plan(const FolderSurvey& survey, const UploadList& upload, const EditOrder& order)
      : survey_(survey), upload_(upload), order_(order) {
    note_if_empty(order.part);
    for (const auto& [path, file] : survey.files) {
      if (is_sign_of_database(survey, path)) databases_[parent_of(path)] |= is_deployed(path);
      if (file.is_part) note_if_empty(path);
    }
    for (const auto& [path, folder] : survey.folders) {
      if (folder.is_part) note_if_empty(path);
    }
    for (const auto& [path, file] : survey.files) {
      if (is_within_any(path, order.skip) || is_only_absent(path)) continue;
      const std::string unit = unit_of(path);
      if (has_edit(path, file)) edited_.insert(unit);
      if (!is_bytecode(path) && !has_content(file, file.base) && !has_content(file, wanted(path)))
        written_.insert(unit);
    }
  }

  Status check() const {
    for (const std::string& path : order_.take) {
      if (const std::string unit = unit_of(path); unit != path)
        return fail(ErrorKind::invalid,
                    name_of(path) + " can't be replaced by itself, because it belongs to " +
                        (databases_.contains(unit) ? "a database's folder" : name_of(unit)));
    }
    return {};
  }

  // Returns the units that both sides have changed.
  Conflicts conflicts() const {
    Conflicts all;
    for (const std::string& unit : edited_) {
      if (written_.contains(unit)) all.insert(databases_.contains(unit) ? unit + "/" : unit);
    }
    return all;
  }

  Verdict verdict(const std::string& path) const {
    const std::string unit = unit_of(path);
    if (is_within_any(path, order_.skip)) return Verdict::hold;
    if (is_within_any(unit, order_.take)) return Verdict::take;
    if (is_only_absent(path)) return Verdict::hold;
    if (!written_.contains(unit)) return Verdict::merge;
    return !edited_.contains(unit) || is_within_any(unit, order_.keep) ? Verdict::keep
                                                                       : Verdict::hold;
  }

  // The upload's regular file or link at `path`, or null.
  const UploadedFile* uploaded(const std::string& path) const {
    const auto found = upload_.find(path);
    return found == upload_.end() || found->second.is_folder ? nullptr : &found->second;
  }

  // Whether the edit puts the upload's file at `path`, or removes the file if the upload has none.
  bool changes(const std::string& path, const FileState& file) const {
    const Verdict own = verdict(path);
    if (own == Verdict::take) return uploaded(path) ? file.hash != wanted(path) : file.exists;
    // An empty file may be in the way of a folder, or lie in a folder that becomes a file.
    const std::string unit = unit_of(path);
    const bool is_in_the_way =
        file.exists && !uploaded(path) &&
        (upload_.contains(path) || (uploaded(unit) && is_within(path, unit)));
    return own == Verdict::merge && (has_edit(path, file) || is_in_the_way);
  }

  // Whether the upload has a file below the folder `path`.
  bool has_files_in(const std::string& path) const {
    for (auto next = upload_.lower_bound(path + "/");
         next != upload_.end() && is_within(next->first, path); ++next) {
      if (!next->second.is_folder && !is_named(next->first, kPlaceholders)) return true;
    }
    return false;
  }

 private:
  std::optional<uint64_t> wanted(const std::string& path) const {
    return uploaded(path) ? std::optional(uploaded(path)->hash) : std::nullopt;
  }

  // Whether this upload or the last one has the file.
  bool is_deployed(const std::string& path) const {
    const auto file = survey_.files.find(path);
    return uploaded(path) || (file != survey_.files.end() && file->second.base);
  }

  // Without a `hash`, this asks whether the file is absent. A new file that is empty counts as that.
  static bool has_content(const FileState& file, std::optional<uint64_t> hash) {
    return hash ? file.hash == hash : !file.exists || (file.size == 0 && !file.base);
  }

  bool has_edit(const std::string& path, const FileState& file) const {
    return wanted(path) != file.base && !has_content(file, wanted(path));
  }

  // A mounted path that is missing on the client is sent as an empty one, which is never an edit.
  void note_if_empty(const std::string& path) {
    const auto found = upload_.find(path);
    if (found != upload_.end() && found->second.size == 0 && !has_files_in(path))
      empty_parts_.push_back(path);
  }

  // Whether the upload lacks the file, or its content, for that reason.
  bool is_only_absent(const std::string& path) const {
    const auto file = survey_.files.find(path);
    if (file == survey_.files.end()) return false;
    if (!uploaded(path)) return is_within_any(path, empty_parts_);
    return file->second.exists && std::ranges::count(empty_parts_, path) > 0;
  }

  // A path that is a file on one side and a folder on the other is a unit too.
  std::string unit_of(const std::string& path) const {
    std::string unit = path;
    for (const std::string_view ending : kJournalEndings) {
      if (!path.ends_with(ending)) continue;
      const std::string database = path.substr(0, path.size() - ending.size());
      if (survey_.files.contains(database)) unit = database;
    }
    const bool is_state = !is_named(path, kSettings) && !is_named(path, kPlaceholders);
    for (std::string above = path; above != ".";) {
      above = parent_of(above);
      // If only the program has a database there, the user's files beside it are no second state of it.
      const auto database = databases_.find(above);
      if (survey_.files.contains(above) ||
          (is_state && database != databases_.end() && (database->second || !is_deployed(path))))
        unit = above;
    }
    return unit;
  }

  const FolderSurvey& survey_;
  const UploadList& upload_;
  const EditOrder& order_;
  std::vector<std::string> empty_parts_;
  std::map<std::string, bool> databases_;  // by folder: whether an upload has one there too
  std::set<std::string> edited_,
      written_;  // the units that the upload, or the program, has changed
};

class Editor {
 public:
  Editor(const Tree& volume, const Tree& staged, const FolderSurvey& survey,
         const UploadList& upload, const Plan& plan, const Pulse& pulse)
      : volume_(volume),
        staged_(staged),
        survey_(survey),
        upload_(upload),
        plan_(plan),
        pulse_(pulse) {}

  Status run(const std::string& id) {
    SKEP_TRY(each_file(&Editor::mark_staged));
    SKEP_TRY(flush(staged_));
    if (survey_.part == "." && upload_of(volume_, ".").empty()) SKEP_TRY(bring_owner());
    SKEP_TRY(begin_edit(volume_));
    SKEP_TRY(each_file(&Editor::remove));
    remove_folders();
    SKEP_TRY(each_file(&Editor::install));
    SKEP_TRY(make_empty_folders());
    return end_edit(volume_, survey_, bases_, id);
  }

 private:
  Status each_file(Status (Editor::*step)(const std::string& path, const FileState& file)) {
    for (const auto& [path, file] : survey_.files) {
      SKEP_TRY(pulse_());
      SKEP_TRY((this->*step)(path, file));
    }
    return {};
  }

  // A staged file that won't be installed goes at once, so it is never written to the disk.
  Status mark_staged(const std::string& path, const FileState& file) {
    if (!plan_.uploaded(path)) return {};
    if (!plan_.changes(path, file)) return must(unlink_in(staged_, path, 0), path);
    return mark_file(staged_.find(path, O_NOFOLLOW), path, plan_.uploaded(path));
  }

  // The first upload also brings the owner and the mode of the top.
  Status bring_owner() const {
    struct stat top {};
    SKEP_TRY(must(fstat(volume_.root.get(), &top), "its owner"));
    if (top.st_uid != 0) return {};
    SKEP_TRY(must(fstat(staged_.root.get(), &top), "its owner"));
    const std::string path = path_of(volume_.root);
    SKEP_TRY(must(chown(path.c_str(), top.st_uid, top.st_gid), "setting an owner"));
    return must(chmod(path.c_str(), top.st_mode & ALLPERMS), "setting a mode");
  }

  static int unlink_in(const Tree& tree, const std::string& path, int flags) {
    const Descriptor parent = tree.find(parent_of(path), O_DIRECTORY);
    return parent ? unlinkat(parent.get(), name_of(path).c_str(), flags) : -1;
  }

  Status remove(const std::string& path, const FileState& file) {
    if (plan_.uploaded(path) || !plan_.changes(path, file)) return {};
    if (unlink_in(volume_, path, 0) != 0 && errno != ENOENT) return must(-1, "removing " + path);
    for (std::string above = path; above != ".";) emptied_.insert(above = parent_of(above));
    return {};
  }

  // Removes the folders that the upload no longer has, or that are in the way of a file. One that isn't
  // empty stays.
  void remove_folders() const {
    for (auto next = survey_.folders.rbegin(); next != survey_.folders.rend(); ++next) {
      const std::string& path = next->first;
      if (!is_within(path, survey_.part) || path == survey_.part) continue;
      bool is_in_the_way = false;
      for (std::string above = path; above != "."; above = parent_of(above))
        is_in_the_way |= plan_.uploaded(above) && plan_.changes(above, survey_.files.at(above));
      const bool is_gone = !upload_.contains(path) && !next->second.is_part &&
                           (emptied_.contains(path) || plan_.verdict(path) == Verdict::take);
      if (is_in_the_way || is_gone) unlink_in(volume_, path, AT_REMOVEDIR);
    }
  }

  // Returns what the staged `path` is. If it is root's, its owner is that of the folder `parent`.
  Result<struct stat> facts_of(const std::string& path, const Descriptor& parent) const {
    struct stat about {};
    struct stat above {};
    SKEP_TRY(must(fstat(staged_.find(path, O_NOFOLLOW).get(), &about), path));
    SKEP_TRY(must(fstat(parent.get(), &above), path));
    if (about.st_uid == 0 && above.st_uid != 0) {
      about.st_uid = above.st_uid;
      about.st_gid = above.st_gid;
    }
    return about;
  }

  // Opens a folder of the volume, which is made like the upload's if it is missing.
  Result<Descriptor> open_folder(const std::string& path) const {
    Descriptor folder = volume_.find(path, O_DIRECTORY);
    if (folder) return folder;
    if (errno != ENOENT || path == ".") SKEP_TRY(must_at(-1, path));
    SKEP_TRY_ASSIGN(const Descriptor parent, open_folder(parent_of(path)));
    SKEP_TRY_ASSIGN(const struct stat about, facts_of(path, parent));
    SKEP_TRY(must(mkdirat(parent.get(), name_of(path).c_str(), 0700), "making " + path));
    folder = volume_.find(path, O_DIRECTORY);
    SKEP_TRY(must(fchownat(folder.get(), "", about.st_uid, about.st_gid, AT_EMPTY_PATH), path));
    SKEP_TRY(must(chmod(path_of(folder).c_str(), about.st_mode & ALLPERMS), path));
    return folder;
  }

  Status install(const std::string& path, const FileState& file) {
    const UploadedFile* uploaded = plan_.uploaded(path);
    if (plan_.verdict(path) == Verdict::hold) {
      if (file.base) bases_[path] = *file.base;
      return {};
    }
    if (uploaded) bases_[path] = uploaded->hash;
    if (!plan_.changes(path, file)) return file.exists ? renew_marks(path, file) : Status();
    if (!uploaded) return {};
    SKEP_TRY_ASSIGN(const Descriptor to, open_folder(parent_of(path)));
    SKEP_TRY_ASSIGN(const struct stat about, facts_of(path, to));
    const Descriptor from = staged_.find(parent_of(path), O_DIRECTORY);
    const std::string name = name_of(path);
    if (about.st_uid != 0) {
      SKEP_TRY(
          must(fchownat(from.get(), name.c_str(), about.st_uid, about.st_gid, AT_SYMLINK_NOFOLLOW),
               path));
    }
    return must(renameat(from.get(), name.c_str(), to.get(), name.c_str()), "replacing " + path);
  }

  // For a file whose content stays. An edit of its mode arrives all the same.
  Status renew_marks(const std::string& path, const FileState& file) const {
    const UploadedFile* uploaded = plan_.uploaded(path);
    if (!uploaded)
      return file.is_marked ? mark_file(volume_.find(path, O_NOFOLLOW), path, nullptr) : Status();
    const bool has_new_mode = file.base_mode
                                  ? ((*file.base_mode ^ uploaded->mode) & kComparedMode) != 0
                                  : plan_.verdict(path) != Verdict::keep;
    if (!has_new_mode && file.base_mode && file.base == uploaded->hash) return {};
    const Descriptor found = volume_.find(path, O_NOFOLLOW);
    struct stat about {};
    if (has_new_mode && S_ISREG(uploaded->mode) && fstat(found.get(), &about) == 0 &&
        S_ISREG(about.st_mode))
      SKEP_TRY(must(chmod(path_of(found).c_str(), uploaded->mode & ACCESSPERMS), path));
    return mark_file(found, path, uploaded);
  }

  // Any other folder comes with its files, and so stays away if the program has removed those.
  Status make_empty_folders() const {
    for (const auto& [path, entry] : upload_) {
      if (!entry.is_folder || !is_within(path, survey_.part) || path == ".") continue;
      const Verdict verdict = plan_.verdict(path);
      const bool is_due = (verdict == Verdict::merge || verdict == Verdict::take) &&
                          !plan_.has_files_in(path) && volume_.find(parent_of(path), O_DIRECTORY);
      if ((is_due || path == survey_.part) && !volume_.find(path, O_NOFOLLOW))
        SKEP_TRY(open_folder(path));
    }
    return {};
  }

  const Tree &volume_, &staged_;
  const FolderSurvey& survey_;
  const UploadList& upload_;
  const Plan& plan_;
  const Pulse& pulse_;
  std::set<std::string> emptied_;          // the folders above the removed files
  std::map<std::string, uint64_t> bases_;  // after the edit
};

}  // namespace

Result<Conflicts> find_conflicts(const Tree& volume, const UploadList& upload,
                                 const EditOrder& order, const Pulse& pulse) {
  SKEP_TRY_ASSIGN(const FolderSurvey survey, survey_folder(volume, order.part, upload, pulse));
  const Plan plan(survey, upload, order);
  SKEP_TRY(plan.check());
  return plan.conflicts();
}

Result<Conflicts> apply_upload(const Tree& volume, const Tree& staged, const EditOrder& order,
                               const Pulse& pulse) {
  SKEP_TRY_ASSIGN(const UploadList upload, list_files(staged, pulse));
  SKEP_TRY_ASSIGN(const FolderSurvey survey, survey_folder(volume, order.part, upload, pulse));
  const Plan plan(survey, upload, order);
  SKEP_TRY(plan.check());
  Conflicts left = plan.conflicts();
  std::erase_if(left, [&](const std::string& unit) {
    return is_within_any(unit, order.take) || is_within_any(unit, order.keep);
  });
  // With another id, the next task tries again.
  SKEP_TRY(Editor(volume, staged, survey, upload, plan, pulse)
               .run(left.empty() ? order.id : "some of " + order.id));
  return left;
}

}  // namespace skep::archiver
