# The command line's pure parts: values, tables, templates, histories, progress, argument reading.
skep_suite(cli_tests client_test.cpp framed_stream_test.cpp grammar_test.cpp mount_option_test.cpp
  playground_test.cpp progress_test.cpp registry_login_test.cpp
  service_pretty_test.cpp service_options_test.cpp swarm_lock_test.cpp endpoint_options_test.cpp
  folders_test.cpp format_test.cpp import_plan_test.cpp values_test.cpp
  LINK skep_cli_import skep_playground skep_cli_commands skep_cli_grammar skep_cli_text
    skep_cli_stack
  TEST unit-cli)

# The decisions of `skep machine`.
skep_suite(cli_machine_tests machine_plan_test.cpp machine_safety_test.cpp
  LINK skep_cli_machine
  TEST unit-cli-machine)

# Whole commands against a fake daemon that records requests.
skep_suite(cli_command_tests fake_daemon.cpp plugin_command_test.cpp service_commands_test.cpp
  network_commands_test.cpp run_commands_test.cpp volume_commands_test.cpp
  LINK skep_model skep_os Threads::Threads
  DEFINE SKEP_TEST_PROGRAM="$<TARGET_FILE:skep>" SKEP_TEST_NETWORK_PLUGIN="$<TARGET_FILE:net-ip>"
  NEEDS skep skep-plugin-host net-ip
  TEST unit-cli-commands)

# Commands for plugin authors, with real files and processes.
skep_suite(cli_plugin_tests plugin_console_test.cpp plugin_file_test.cpp plugin_project_test.cpp
  plugin_run_test.cpp plugin_view_test.cpp
  LINK skep_cli_plugin skep_os
  DEFINE SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:fake-behaviour>"
    SKEP_TEST_NO_PLUGIN="$<TARGET_FILE:skep_fault_disk>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>"
    SKEP_TEST_VOLUME_PLUGIN="$<TARGET_FILE:volume-dir-c>"
  NEEDS fake-behaviour fake-console fake-differs fake-exports-much fake-old-abi fake-new-host
    fake-no-note skep_fault_disk skep-plugin-host volume-dir-c
  TEST unit-cli-plugin)
