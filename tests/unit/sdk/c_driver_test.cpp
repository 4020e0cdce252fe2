// Tests the C header through the example driver built on it.
// SPDX-License-Identifier: Apache-2.0
#include <dlfcn.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "tests/unit/sdk/c_header.h"
#include "tests/unit/sdk/fake_host.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::sdk::test {
namespace {

namespace fs = std::filesystem;

const skep_plugin& plugin() {
  static void* const library = dlopen(SKEP_TEST_VOLUME_DIR_C, RTLD_NOW | RTLD_LOCAL);
  if (library == nullptr) throw std::runtime_error(dlerror());
  return *reinterpret_cast<const skep_plugin* (*)()>(dlsym(library, "skep_plugin_query"))();
}

// The example driver, configured on an empty folder, with the volume "v".
struct ExampleInC {
  ExampleInC() {
    REQUIRE(host.configure(json::object(), folder.path()).status == SKEP_OK);
    REQUIRE(host.volume(&skep_volume_1::create, {{"volume", "v"}}).status == SKEP_OK);
  }

  const testing::TemporaryFolder folder;
  FakeHost host{plugin().create};
};

}  // namespace

TEST_CASE_METHOD(ExampleInC, "in C, a name containing NUL is refused, not truncated") {
  const skep_call remove = host.table<skep_volume_1>(SKEP_VOLUME_1).remove;
  const std::string byte("{\"volume\":\"v\0x\"}", 16);
  for (const std::string& request : {std::string(R"({"volume":"v\u0000x"})"), byte}) {
    const Outcome refused = host.call(remove, request);
    CHECK(refused.status == SKEP_E_INVALID);
    CHECK(refused.error.find("without NUL") != std::string::npos);
  }
  CHECK(fs::exists(folder.path() + "/v"));
  // An escaped backslash makes it literal text.
  CHECK(host.call(remove, R"({"volume":"v","x":"\\u0000 \\"})").status == SKEP_OK);
  CHECK_FALSE(fs::exists(folder.path() + "/v"));
}

TEST_CASE_METHOD(ExampleInC, "in C, another file in the folder is not a volume and hides none") {
  std::ofstream(folder.path() + "/notes") << "of the operator";
  fs::create_directory(folder.path() + "/lost+found");
  const Outcome listed = host.volume(&skep_volume_1::list);
  INFO(listed.error);
  REQUIRE(listed.status == SKEP_OK);
  REQUIRE(listed.reply.at("volumes").size() == 1);
  CHECK(listed.reply.at("volumes").at(0).at("volume") == "v");
  CHECK(host.volume(&skep_volume_1::get, {{"volume", "notes"}}).status == SKEP_E_NOTFOUND);
}

TEST_CASE_METHOD(ExampleInC, "in C, usage stops on cancellation and at its deadline") {
  for (int file = 0; file < 100; ++file) {
    std::ofstream(folder.path() + "/v/data/" + std::to_string(file)) << "x";
  }
  const auto counted = [&] { return host.volume(&skep_volume_1::usage, {{"volume", "v"}}); };
  host.checks_until_cancelled = 50;
  const Outcome cancelled = counted();
  CHECK(cancelled.status == SKEP_E_CANCELLED);
  CHECK(cancelled.error == "the caller is no longer waiting");
  host.checks_until_cancelled = -1;
  CHECK(counted().status == SKEP_OK);
  host.deadline = 1;  // one millisecond after boot
  CHECK(counted().status == SKEP_E_DEADLINE);
}

TEST_CASE("in C, errno maps to the matching status code") {
  CHECK(c_header_code_of(ENOSPC) == SKEP_E_EXHAUSTED);
  CHECK(c_header_code_of(EMFILE) == SKEP_E_EXHAUSTED);
  CHECK(c_header_code_of(EBUSY) == SKEP_E_BUSY);
  CHECK(c_header_code_of(EROFS) == SKEP_E_DENIED);
  CHECK(c_header_code_of(EIO) == SKEP_E_INTERNAL);
}

TEST_CASE("in C, cancellation is visible in every source file of a driver") {
  CHECK(c_header_unwanted_in_another_file() == SKEP_E_CANCELLED);
}

TEST_CASE("in C, an operation completes without crashing when memory runs out") {
  CHECK(c_header_without_memory() < SKEP_OK);
}

}  // namespace skep::sdk::test
