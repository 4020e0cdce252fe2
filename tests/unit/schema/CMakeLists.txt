# Checks the published schemas, and the daemon and the operation catalog against them.
find_package(nlohmann_json REQUIRED)
set(SKEP_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/built)
skep_add_plugin(schema-recorder recorder.cpp)
target_link_libraries(schema-recorder PRIVATE nlohmann_json::nlohmann_json)

add_executable(schema_test schemas_test.cpp documents_test.cpp catalog_test.cpp daemon_test.cpp
  harmless_test.cpp volume_client_test.cpp)
target_link_libraries(schema_test PRIVATE skep_json_schema skep_drivers skep_test_main)
target_include_directories(schema_test PRIVATE ${CMAKE_SOURCE_DIR})
target_compile_definitions(schema_test PRIVATE
  SKEP_SCHEMA_DIR="${SKEP_GENERATED}/schema"
  SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:schema-recorder>"
  SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>")
add_dependencies(schema_test skep-plugin-host schema-recorder)
skep_warnings(schema_test)
add_test(NAME schema COMMAND schema_test)
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME schema.generator COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/generator_test.py)
