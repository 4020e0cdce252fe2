// Refusal code words appear in three places: the list, the error messages, and the page of
// remedies. This test keeps all three in sync.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <filesystem>
#include <iterator>
#include <set>
#include <string>
#include <string_view>

#include "lib/host/note.hpp"
#include "sdk/os/files.hpp"

namespace {

namespace fs = std::filesystem;
using Words = std::set<std::string>;

const fs::path sources = SKEP_TEST_SOURCES;

std::string text_of(const fs::path& path) {
  return skep::os::must(skep::os::read_file(path));
}

// Each "two_words" of `text` between `before` and `after`.
Words words_between(std::string_view text, std::string_view before, std::string_view after) {
  Words words;
  for (size_t at = text.find(before); at != std::string_view::npos;
       at = text.find(before, at + 1)) {
    const std::string_view rest = text.substr(at + before.size());
    const size_t length = rest.find_first_not_of("abcdefghijklmnopqrstuvwxyz_");
    const std::string_view word = rest.substr(0, length);
    if (word.find('_') != std::string_view::npos && rest.substr(word.size()).starts_with(after)) {
      words.emplace(word);
    }
  }
  return words;
}

// The code words that begin string literals in a folder's sources.
Words code_words_in(const fs::path& folder) {
  Words words;
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(sources / folder)) {
    if (entry.path().extension() == ".cpp") words.merge(words_between(text_of(entry), "\"", ": "));
  }
  return words;
}

Words listed() {
  Words words(skep::host::kRefusalWords.begin(), skep::host::kRefusalWords.end());
  REQUIRE(words.size() == skep::host::kRefusalWords.size());
  return words;
}

}  // namespace

TEST_CASE("every refusal begins with a listed code word, and each one is used") {
  Words told = code_words_in("lib/host");
  told.merge(code_words_in("daemon/drivers"));
  CHECK(told == listed());
}

TEST_CASE("file inspection uses the same code words, plus two for warnings") {
  for (const std::string& word : code_words_in("cli/plugin")) {
    INFO(word);
    CHECK((listed().contains(word) || word == "extra_symbols" || word == "unique_symbols"));
  }
}

TEST_CASE("the page about trust has a remedy for each code word and for no other") {
  CHECK(words_between(text_of(sources / "docs/drivers/trust.md"), "\n| `", "` |") == listed());
}
