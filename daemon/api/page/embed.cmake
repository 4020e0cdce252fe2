# cmake -DFROM=FOLDER -DTO=FILE -P embed.cmake: writes page_file() of files.hpp, for the gzipped files in FOLDER.
# Without FROM, the function knows no file.
# SPDX-License-Identifier: Apache-2.0
if(FROM)
  file(GLOB paths ${FROM}/*.gz)
endif()
foreach(path ${paths})
  cmake_path(GET path STEM LAST_ONLY name)
  file(SIZE ${path} size)
  file(READ ${path} digits HEX)
  string(REGEX REPLACE ".." "\\\\x\\0" bytes ${digits})
  string(APPEND rows "  if (name == \"${name}\") return {\"${bytes}\", ${size}};\n")
endforeach()
file(WRITE ${TO} "// Made by daemon/api/page/embed.cmake.
#include \"daemon/api/page/files.hpp\"

std::string_view skep::api::page_file([[maybe_unused]] std::string_view name) {
${rows}  return {};
}
")
