// Remembers which files of a project's folder were uploaded, and finds what the program has done since.
//
// A file's *base* is its hash in the last upload. The volume keeps it in *marks*: extended attributes in
// the namespace `trusted`, which containers can't see. Backups and moves keep them, so nothing has to
// travel beside the volume.
//
// - Each uploaded file has its own base. That is lost if the program removes or replaces the file.
// - So each folder also lists the bases of its entries, with the sum of all below for a subfolder.
// - An inode has room for few attributes. So in a large folder, several entries share a sum. The top
//   of a volume that version 1.0 has filled has one sum for everything.
//
// What a sum has beyond the marks that remain belongs to lost files. If the hashes of some candidates add
// up to that, they are those files. Otherwise their bases stay unknown, which never overwrites data or
// drops an edit: a removed file comes back, and a replaced one is a conflict.
//
// Only contents count, because entrypoints run chown and touch: not an owner, a mode or a time, and
// neither a folder nor a new file that is empty. Python's caches don't count either.
//
// Call enter_sandbox() first. All calls block. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "lib/archive/copy.hpp"
#include "lib/archive/upload_list.hpp"

namespace skep::archiver {

// Called for each file and each piece of content. An error ends the work.
using Pulse = std::function<Status()>;

// Requires: `path` isn't ".".
inline std::string parent_of(const std::string& path) {
  return path.substr(0, path.rfind('/'));
}

// Python writes such files beside any code that it runs, and makes them again if they are gone.
inline bool is_bytecode(const std::string& path) {
  return path.find("/__pycache__/") != path.npos;
}

// A regular file or a link that the volume, its last upload or the new one has.
struct FileState {
  bool exists = false;
  uint64_t size = 0;
  std::optional<uint64_t> hash;       // absent if the file can't be any of the uploaded ones
  std::optional<uint64_t> base;       // absent if it wasn't uploaded, or that isn't known
  std::optional<uint32_t> base_mode;  // absent unless the file has the marks of this version
  bool is_marked = false;
  bool is_part = false;  // a service mounts it by itself
};

// A folder's list of bases.
struct BaseList {
  static constexpr uint32_t kExact = UINT32_MAX;
  uint32_t buckets = kExact;
  std::map<uint32_t, uint64_t> sums{};  // by bucket
};

struct FolderState {
  std::optional<BaseList> list;
  bool is_part = false;
};

// What a part of a volume has, compared with its last upload. The maps are by path.
struct FolderSurvey {
  std::string part;
  std::map<std::string, FileState> files;      // in the part
  std::map<std::string, FolderState> folders;  // in the whole volume
  uint64_t base_sum = 0;                       // of the part
  bool has_lost_files = false;                 // uploaded ones, which aren't in `files`

  bool is_written() const;
  // Whether it is written, or a single file that isn't empty. Its program may write to that at any time, even
  // if the user has just uploaded the same content.
  bool has_data() const;
};

// Surveys `part`. `upload` is the one that is to be applied, or empty.
Result<FolderSurvey> survey_folder(const Tree& volume, const std::string& part,
                                   const UploadList& upload, const Pulse& pulse);
// A number that changes with any write to the folder. It reads no content.
Result<uint64_t> folder_stamp(const Tree& volume, const Pulse& pulse);
// Lists and hashes the files of an unpacked upload.
Result<UploadList> list_files(const Tree& staged, const Pulse& pulse);

// Returns the id of the part's upload. Empty if it has none, or if an edit was interrupted.
std::string upload_of(const Tree& volume, const std::string& part);
// Whether the part has data that no upload of its own has begun.
bool has_other_data(const Tree& volume, const std::string& part);

// Gives `file` the marks of the uploaded file `path`, or removes its marks if `uploaded` is null.
Status mark_file(const Descriptor& file, const std::string& path, const UploadedFile* uploaded);
// Call this before an edit changes any file.
Status begin_edit(const Tree& volume);
// Ends an edit of the part that `before` describes: records its `bases`, and the upload's `id`.
Status end_edit(const Tree& volume, const FolderSurvey& before,
                const std::map<std::string, uint64_t>& bases, const std::string& id);
// Marks all files in `staged` as those of the upload `id`.
Status mark_upload(const Tree& staged, const std::string& id, const Pulse& pulse);
}  // namespace skep::archiver
