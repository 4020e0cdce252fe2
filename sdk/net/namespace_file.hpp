// Creates network namespaces that are kept alive by a bind mount, and runs code inside them.
//
// A driver's threads belong to the plugin host and must never change namespace, so the code always
// runs on a new thread. Every function throws sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>

#include "sdk/os/descriptor.hpp"
#include "sdk/os/linux/namespaces.hpp"

namespace skep::net {

// An open network namespace. The constructor throws NOTFOUND if `path` is gone.
class NamespaceFile {
 public:
  explicit NamespaceFile(const std::string& path);

  int descriptor() const { return descriptor_.get(); }

 private:
  Descriptor descriptor_;
};

// Runs `work` in the namespace `netns` (a descriptor, borrowed), and rethrows its exceptions.
void in_namespace(int netns, const std::function<void()>& work);

using os::is_namespace;
// Creates a namespace, runs `set_up` in it, and only then mounts it at `path`.
void create_namespace(const std::string& path, const std::function<void()>& set_up);
// Succeeds if the namespace is already gone.
void remove_namespace(const std::string& path);

}  // namespace skep::net
