# The published schemas (*.json), and the two C++ libraries that embed and apply them.
set(schema_files base.json runtime.json runtime-exec.json runtime-images.json runtime-content.json
  runtime-attach.json runtime-files.json network.json
  lb.json volume.json)
list(TRANSFORM schema_files PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/embedded.cpp)
string(JOIN "," schema_list ${schema_files})
add_custom_command(OUTPUT ${embedded}
  COMMAND ${CMAKE_COMMAND} -DFILES=${schema_list} -DOUTPUT=${embedded}
    -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS ${schema_files} embed.cmake VERBATIM)

# Only the schema texts.
skep_library(skep_schemas SOURCES schemas.cpp ${embedded})

# JSON Schema validation, in general and for each operation's documents.
find_package(nlohmann_json REQUIRED)
set(SKEP_HEADERS json)
skep_library(skep_json_schema SOURCES json_schema.cpp documents.cpp harmless.cpp
  LINK skep_schemas skep_model nlohmann_json::nlohmann_json)
# `./dev` unpacks valijson unless it is installed.
find_path(valijson valijson/validator.hpp PATHS ${CMAKE_SOURCE_DIR}/out/valijson/usr/include NO_CACHE REQUIRED)
target_include_directories(skep_json_schema SYSTEM PRIVATE ${valijson})
# Without this, valijson aborts on a schema that it can't read.
target_compile_definitions(skep_json_schema PRIVATE VALIJSON_USE_EXCEPTIONS=1)

# Generates docs/drivers/operations.md. tests/unit/schema checks that the page is up to date.
add_executable(operations_table operations_table.cpp)
target_link_libraries(operations_table PRIVATE skep_schemas skep_plugin_host_lib
  nlohmann_json::nlohmann_json)
skep_warnings(operations_table)
