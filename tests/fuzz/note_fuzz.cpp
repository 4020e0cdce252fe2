// Fuzzes a plugin file's note and tables, and the note's text on its own.
//
// Every rejection must have a code word and a remedy, and accepted input must satisfy the contract.
// Seed the corpus with a small plugin.
// SPDX-License-Identifier: Apache-2.0
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/base/result.hpp"
#include "lib/host/elf_facts.hpp"
#include "lib/host/note.hpp"
#include "skep/abi.h"

namespace {

using namespace skep::host;

void check_refusal(const skep::Error& error) {
  const std::string_view sentence = error.message;
  const std::string_view word = sentence.substr(0, sentence.find(": "));
  SKEP_ASSERT(std::find(kRefusalWords.begin(), kRefusalWords.end(), word) != kRefusalWords.end(),
              "a refusal begins with its code word");
  SKEP_ASSERT(sentence.find("; ") != std::string_view::npos, "a refusal ends with a remedy");
  SKEP_ASSERT(sentence.find('\n') == std::string_view::npos, "a refusal is one line");
}

void check_note(const skep::Result<PluginIdentity>& note) {
  if (!note) return check_refusal(note.error());
  SKEP_ASSERT(!note->id.empty() && note->id.size() <= SKEP_ID_MAX, "an id has its bounds");
  SKEP_ASSERT(!note->interfaces.empty(), "a plugin offers something");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  check_note(parse_note(bytes, "/a.so"));
  const int file = memfd_create("fuzz", MFD_CLOEXEC);
  SKEP_ASSERT(file >= 0, "there is memory for a file");
  const bool written = write(file, data, size) == static_cast<ssize_t>(size);
  SKEP_ASSERT(written, "a memory file takes all");
  check_note(read_note(file, "/a.so"));
  const skep::Result<ElfFacts> facts = read_elf_facts(file, "/a.so");
  if (!facts) check_refusal(facts.error());
  close(file);
  return 0;
}
