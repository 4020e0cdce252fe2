// Fuzzes the loader of Compose files and the translation, which skepd runs on pasted text.
//
// Zero bytes divide the input into compose.yaml, .env and other.yaml. Nothing may crash or throw,
// an error is one line, and a deploy's body is JSON.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "compose/translate.hpp"
#include "compose/yaml.hpp"
#include "tests/script/memory_disk.hpp"

using namespace skep;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::vector<std::string> texts = model::split({reinterpret_cast<const char*>(data), size}, '\0');
  texts.resize(3);
  script::MemoryDisk disk;
  disk.files = {{"/app/compose.yaml", texts[0]},
                {"/app/.env", texts[1]},
                {"/app/other.yaml", texts[2]},
                {"/app/conf/a.sh", "a"}};
  const auto result =
      compose::load({.folder = "/app"}, disk).and_then([&](const compose::Project& project) {
        std::ignore = compose::to_yaml(to_json(project.tree, compose::Amounts::as_written));
        return compose::translate(project, disk);
      });
  SKEP_ASSERT(result || result.error().message.find('\n') == std::string::npos,
              "an error is one line");
  SKEP_ASSERT(!result || compose::Json::accept(result->deploy), "a body is JSON");
  return 0;
}
