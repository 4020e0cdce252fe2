// Named network namespaces for tests (a node, containers, the outside), removed on destruction.
//
// Commands run in a shell through iproute2; speed doesn't matter here. Names include the pid, so
// concurrent runs don't collide.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

namespace skep::test {

class NamedNamespace {
 public:
  explicit NamedNamespace(const std::string& name);
  ~NamedNamespace();
  NamedNamespace(const NamedNamespace&) = delete;
  NamedNamespace& operator=(const NamedNamespace&) = delete;

  const std::string& name() const { return name_; }
  std::string path() const { return "/run/netns/" + name_; }
  // Runs a shell command inside and returns true on exit code 0. Fills `output` if given.
  bool run(const std::string& command, std::string* output = nullptr) const;
  // Removes the namespace early.
  void remove();

 private:
  std::string name_;
};

// Moves the calling thread (and the threads it starts) into a namespace for the object's lifetime.
class Inside {
 public:
  explicit Inside(const NamedNamespace& there);
  ~Inside();
  Inside(const Inside&) = delete;
  Inside& operator=(const Inside&) = delete;

 private:
  int home_;
};

}  // namespace skep::test
