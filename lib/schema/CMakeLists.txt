# The two C++ libraries that embed and apply the published schemas, which generate.py writes.

# Only the schema texts.
skep_library(skep_schemas SOURCES schemas.cpp PRIVATE_LINK skep_sdk)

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
