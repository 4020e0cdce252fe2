// A shared object's exports and dependencies, read from the file without running it.
//
// The loader needs none of this. It shows users and the conformance kit why two plugins would
// conflict. A library that exports more than skep_plugin_query was built without the SDK's version
// script. A unique symbol (STB_GNU_UNIQUE) is shared by all libraries in the process and prevents
// its library from being unloaded.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/result.hpp"

namespace skep::host {

struct ElfFacts {
  std::vector<std::string> exported;  // defined dynamic symbols others can bind to, sorted
  std::vector<std::string> unique;    // those of them that are STB_GNU_UNIQUE, sorted
  std::vector<std::string> needed;    // DT_NEEDED, in the file's order
  bool text_relocations = false;      // the loader would have to write into code
  bool writable_code = false;         // a segment that is both writable and executable
};

// Parses the shared object open at `descriptor`, which stays open. `path` is for messages. Errors
// have the format of load errors (note.hpp), with the code not_elf.
Result<ElfFacts> read_elf_facts(int descriptor, const std::string& path);

}  // namespace skep::host
