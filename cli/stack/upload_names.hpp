// Names the images of a stack's uploads, so that a name tells nothing about the files.
//
// An image is named skep.invalid/STACK_HASH:TAG, so no registry is ever found for it. Every role sees that
// name and the image's digests. With a plain hash in either, anybody could check guesses at a short
// password. So both depend on the stack's *upload key*, which is random. It is the data of a config, which
// the role `read` doesn't get. All who may deploy the stack do, so the same files get the same name on
// every computer.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"

namespace skep::cli {

// The start of the names of a stack's images.
std::string folder_image_prefix(const std::string& stack);

// Each `version` is that of FolderContents.
class UploadNames {
 public:
  // Reads the stack's key, or makes one. Errors: those of the daemon.
  static Result<UploadNames> of_stack(const Daemon& daemon, const std::string& stack);

  // Whether `image`, which may have a digest, is an upload of these files.
  bool matches(const std::string& image, const std::string& version) const;
  std::string name(const std::string& version) const;
  // A name that no earlier upload of these files has had, and so gives their services new tasks.
  std::string unique_name(const std::string& version) const;
  // A secret for the image's layer, which makes its digests unpredictable.
  std::string salt(const std::string& version) const;
  // Adds the key to the deploy request `body`, unless the stack has it.
  void add_key(Json& body) const;

 private:
  std::string stack_;
  std::vector<std::string> keys_;  // several if two first deploys have run at once
  bool is_stored_ = false;
};

}  // namespace skep::cli
