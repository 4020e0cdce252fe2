# The command line. Each heavy library (Beast, archive, CLI11) is linked by the one target that owns it.
link_libraries(fmt::fmt)
find_package(Boost 1.81 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(CLI11 REQUIRED)
find_package(LibArchive REQUIRED)
find_package(OpenSSL REQUIRED)

set(SKEP_HEADERS json)

skep_library(skep_engine_client
  SOURCES client/connection.cpp client/contexts.cpp client/destination.cpp client/dialer.cpp
    client/engine_client.cpp client/http.cpp client/ssh.cpp client/user_files.cpp
  LINK skep_os skep_model PRIVATE_LINK skep_cli_text Boost::headers OpenSSL::SSL nlohmann_json::nlohmann_json)

skep_for_speed(client/framed_stream.cpp)
# Values, tables, templates, histories, the progress display's rules: no socket, no clock.
skep_library(skep_cli_text
  SOURCES json.cpp values.cpp client/framed_stream.cpp output/listing.cpp output/progress.cpp
    output/format.cpp
  LINK skep_model skep_compose PRIVATE_LINK nlohmann_json::nlohmann_json)
skep_library(skep_cli_grammar SOURCES grammar/grammar.cpp
  LINK skep_model PRIVATE_LINK skep_cli_text CLI11::CLI11)

skep_library(skep_no_cli_features SOURCES no_features.cpp LINK skep_model PRIVATE_LINK nlohmann_json::nlohmann_json)
skep_library(skep_no_linux_tools SOURCES no_linux_tools.cpp LINK skep_cli_grammar PRIVATE_LINK nlohmann_json::nlohmann_json)
skep_library(skep_cli_commands
  SOURCES clock.cpp client/daemon.cpp client/registry_login.cpp
    commands/containers.cpp commands/copy.cpp commands/earlier_image.cpp commands/endpoint_options.cpp commands/events.cpp
    commands/context.cpp commands/examples.cpp commands/run.cpp
    commands/files.cpp commands/images.cpp commands/inspect.cpp commands/logs.cpp commands/mount_option.cpp
    commands/net.cpp commands/networks.cpp commands/nodes.cpp commands/plugin.cpp commands/plugin_view.cpp commands/image_files.cpp
    commands/option_table.cpp commands/service_options.cpp commands/service_pretty.cpp commands/services.cpp
    commands/snapshot.cpp commands/spec_lists.cpp commands/swarm.cpp commands/swarm_lock.cpp
    commands/ui.cpp
    commands/stats.cpp commands/status.cpp
    commands/system.cpp commands/task_rows.cpp commands/users.cpp commands/stored_images.cpp commands/volumes.cpp
    client/volume_data.cpp client/volume_operations.cpp output/copy_bar.cpp
    commands/volume_copies.cpp output/new_file.cpp output/converge.cpp output/job_runs.cpp output/signals.cpp output/terminal.cpp
  LINK skep_model skep_engine_client skep_cli_text skep_cli_grammar skep_plugin_note skep_no_cli_features skep_no_linux_tools
  PRIVATE_LINK nlohmann_json::nlohmann_json LibArchive::LibArchive OpenSSL::Crypto)
target_compile_definitions(skep_cli_commands PUBLIC SKEP_VERSION="${SKEP_VERSION}")

skep_library(skep_cli_features SOURCES features.cpp LINK skep_cli_commands skep_all_feature_cli)

skep_library(skep_cli_stack
  SOURCES stack/commands.cpp stack/listings.cpp stack/project_files.cpp stack/watch.cpp
    stack/builds.cpp stack/folder_archive.cpp stack/folders.cpp stack/project_folder.cpp stack/upload_names.cpp
  LINK skep_cli_features skep_cli_commands skep_compose PRIVATE_LINK nlohmann_json::nlohmann_json LibArchive::LibArchive OpenSSL::Crypto)

skep_library(skep_cli_import
  SOURCES import/commands.cpp import/plan.cpp import/secrets.cpp import/take_over.cpp
  LINK skep_cli_commands PRIVATE_LINK nlohmann_json::nlohmann_json)

skep_library(skep_cli_machine
  SOURCES machine/add.cpp machine/archives.cpp machine/cluster.cpp machine/cluster_lock.cpp machine/commands.cpp
    machine/facts.cpp machine/known_machines.cpp machine/machine.cpp machine/plan.cpp machine/remove.cpp machine/rolling.cpp machine/safety.cpp
  LINK skep_cli_commands PRIVATE_LINK nlohmann_json::nlohmann_json LibArchive::LibArchive Threads::Threads)
# The scripts that it runs become constants.
set(script_names Check Download Install Probe Survey)
set(script_files ../packaging/check ../packaging/install.sh machine/install.sh machine/probe.sh machine/survey.sh)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${script_files})
foreach(name path IN ZIP_LISTS script_names script_files)
  file(READ ${path} script)
  string(APPEND machine_scripts "inline constexpr char k${name}Script[] = R\"script(${script})script\";\n")
endforeach()
file(CONFIGURE OUTPUT embedded/machine_scripts.inc CONTENT "@machine_scripts@" @ONLY)
target_include_directories(skep_cli_machine PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/embedded)

add_executable(skep main.cpp)
target_include_directories(skep PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(skep PRIVATE skep_cli_import skep_cli_machine skep_cli_stack)
skep_warnings(skep)
if(SKEP_CLIENT)
  install(TARGETS skep COMPONENT client)
  return()
endif()

# The rest needs Linux.
skep_library(skep_playground
  SOURCES playground/ceph.cpp playground/commands.cpp
    playground/forward.cpp playground/layout.cpp
    playground/network.cpp playground/node.cpp playground/node_config.cpp playground/node_init.cpp
    playground/playground.cpp playground/process.cpp playground/registry.cpp
  LINK skep_model skep_engine_client
  PRIVATE_LINK skep_driver_harness CLI11::CLI11 nlohmann_json::nlohmann_json LibArchive::LibArchive
    OpenSSL::Crypto PkgConfig::SKEP_MOUNT Threads::Threads)
# Tests run this script from the tree. The playground has it as a string.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS playground/ceph_store.sh)
file(READ playground/ceph_store.sh script)
file(CONFIGURE OUTPUT embedded/ceph_store.inc CONTENT "R\"script(@script@)script\"\n" @ONLY)
target_include_directories(skep_playground PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/embedded)

# The templates are embedded in the binary, so `skep plugin new` works without a source tree.
file(GLOB_RECURSE skep_templates CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/sdk/examples/*)
add_custom_command(
  OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/templates.cpp
  COMMAND ${CMAKE_COMMAND} -DFROM=${CMAKE_SOURCE_DIR}/sdk/examples
    -DTO=${CMAKE_CURRENT_BINARY_DIR}/templates.cpp -P ${CMAKE_CURRENT_SOURCE_DIR}/plugin/embed.cmake
  DEPENDS ${skep_templates} plugin/embed.cmake
  VERBATIM)

# Tools for plugin authors. They work on files and processes, without the daemon.
skep_library(skep_cli_plugin
  SOURCES plugin/console.cpp plugin/console_line.cpp plugin/file_report.cpp
    plugin/object_book.cpp plugin/project.cpp ${CMAKE_CURRENT_BINARY_DIR}/templates.cpp
  LINK skep_cli_commands skep_plugin_host_lib skep_elf_facts
    skep_driver_harness
  PRIVATE_LINK nlohmann_json::nlohmann_json)

target_sources(skep PRIVATE linux_tools.cpp)
target_link_libraries(skep PRIVATE skep_cli_plugin skep_playground)
