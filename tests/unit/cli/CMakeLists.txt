# The command line's pure parts: values, tables, templates, histories, progress, argument reading.
find_package(nlohmann_json REQUIRED)

add_executable(cli_tests framed_stream_test.cpp grammar_test.cpp mount_option_test.cpp
  playground_test.cpp progress_test.cpp registry_login_test.cpp rollout_test.cpp
  service_pretty_test.cpp service_options_test.cpp swarm_lock_test.cpp
  endpoint_options_test.cpp format_test.cpp import_plan_test.cpp values_test.cpp)
target_include_directories(cli_tests PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(cli_tests PRIVATE skep_cli_import skep_playground skep_cli_commands skep_cli_grammar skep_cli_text
  skep_cli_stack nlohmann_json::nlohmann_json skep_test_main)
skep_warnings(cli_tests)
add_test(NAME unit-cli COMMAND cli_tests)

# Whole commands against a fake daemon that records requests.
add_executable(cli_command_tests fake_daemon.cpp plugin_command_test.cpp service_commands_test.cpp
  network_commands_test.cpp run_commands_test.cpp volume_commands_test.cpp)
target_include_directories(cli_command_tests PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(cli_command_tests PRIVATE skep_model skep_os Threads::Threads skep_test_main)
target_compile_definitions(cli_command_tests PRIVATE SKEP_TEST_PROGRAM="$<TARGET_FILE:skep>"
  SKEP_TEST_NETWORK_PLUGIN="$<TARGET_FILE:net-ip>")
add_dependencies(cli_command_tests skep skep-plugin-host net-ip)
skep_warnings(cli_command_tests)
add_test(NAME unit-cli-commands COMMAND cli_command_tests)

# Commands for plugin authors, with real files and processes.
add_executable(cli_plugin_tests plugin_console_test.cpp plugin_file_test.cpp plugin_project_test.cpp
  plugin_run_test.cpp plugin_view_test.cpp)
target_include_directories(cli_plugin_tests PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(cli_plugin_tests PRIVATE skep_cli_plugin skep_os nlohmann_json::nlohmann_json skep_test_main)
target_compile_definitions(cli_plugin_tests PRIVATE
  SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:fake-behaviour>"
  SKEP_TEST_NO_PLUGIN="$<TARGET_FILE:skep_fault_disk>"
  SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
  SKEP_TEST_VOLUME_PLUGIN="$<TARGET_FILE:volume-dir-c>")
add_dependencies(cli_plugin_tests fake-behaviour fake-console fake-differs fake-exports-much fake-old-abi
  fake-new-host fake-no-note skep_fault_disk skep-plugin-host volume-dir-c)
skep_warnings(cli_plugin_tests)
add_test(NAME unit-cli-plugin COMMAND cli_plugin_tests)
