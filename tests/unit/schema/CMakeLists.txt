# Checks the published schemas, and the daemon and the operation catalog against them.
set(SKEP_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/built)
skep_add_plugin(schema-recorder recorder.cpp)
target_link_libraries(schema-recorder PRIVATE nlohmann_json::nlohmann_json)

skep_suite(schema_test schemas_test.cpp documents_test.cpp catalog_test.cpp daemon_test.cpp
  harmless_test.cpp volume_client_test.cpp
  LINK skep_json_schema skep_drivers
  DEFINE SKEP_SCHEMA_DIR="${SKEP_GENERATED}/schema"
    SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:schema-recorder>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
  NEEDS skep-plugin-host schema-recorder
  TEST schema)
add_test(NAME schema.generator COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/generator_test.py)
