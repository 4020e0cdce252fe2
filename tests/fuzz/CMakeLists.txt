# libFuzzer targets for parsers of untrusted input. Built on demand, with clang. NAME_fuzz.cpp becomes fuzz_NAME, which
# `./dev fuzz NAME` runs. The code under test (FILES, relative to the root) is recompiled so that the sanitizers
# instrument it. A fuzzer starts from the inputs in seeds/NAME, if there are any.
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  return()
endif()
find_package(OpenSSL REQUIRED)
pkg_check_modules(SKEP_LIBELF REQUIRED IMPORTED_TARGET libelf)

function(skep_fuzzer name file)
  cmake_parse_arguments(ARG "" "" "FILES;LINK" ${ARGN})
  list(TRANSFORM ARG_FILES PREPEND ${CMAKE_SOURCE_DIR}/)
  add_executable(fuzz_${name} EXCLUDE_FROM_ALL ${file} ${ARG_FILES})
  # The JSON library casts a number such as 1e99 to an integer. Any result is one that the peer could have sent.
  target_compile_options(fuzz_${name} PRIVATE -fsanitize=fuzzer,address,undefined -fno-sanitize=float-cast-overflow
    -fno-sanitize-recover=all)
  # A library may define the same functions again. The fuzzer's own come first.
  target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer,address,undefined -Wl,--allow-multiple-definition)
  target_include_directories(fuzz_${name} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(fuzz_${name} PRIVATE ${ARG_LINK} skep_os)
endfunction()

# The node protocol.
skep_fuzzer(frame frame_fuzz.cpp
  FILES core/raft/codec/message_codec.cpp daemon/transport/frame_reader.cpp daemon/transport/bounded_message.cpp
    daemon/transport/address.cpp daemon/transport/topic_pages.cpp daemon/agent/session/assignment_state.cpp
  LINK skep_pki skep_rpc_proto skep_raft_proto skep_raft skep_codec skep_model)
# Inspection of a plugin file before it is loaded.
skep_fuzzer(note note_fuzz.cpp
  FILES lib/host/elf_facts.cpp lib/host/note.cpp
  LINK skep_sdk skep_model fmt::fmt OpenSSL::Crypto PkgConfig::SKEP_LIBELF)
# The protocol between a helper process and its host.
skep_fuzzer(wire wire_fuzz.cpp
  FILES lib/host/catalog.cpp lib/host/utf8.cpp lib/host/wire.cpp
  LINK skep_sdk skep_model)
# A container's DNS queries.
skep_fuzzer(dns dns_fuzz.cpp
  FILES daemon/dns/answer.cpp daemon/dns/name_table.cpp
  LINK skep_model PkgConfig::SKEP_LDNS)
# The {{...}} in specs, secrets and configs.
skep_fuzzer(template template_fuzz.cpp
  FILES core/templates/functions.cpp core/templates/syntax.cpp core/templates/template.cpp
    core/templates/value.cpp
  LINK skep_model)
# The label skep.schedule.
skep_fuzzer(schedule schedule_fuzz.cpp FILES core/base/schedule.cpp LINK skep_model)
# Compose files. Give it some to start from: ./dev fuzz compose out/corpus/compose tests/nodes/clients/compose_project
file(GLOB compose_files RELATIVE ${CMAKE_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/compose/*.cpp)
skep_fuzzer(compose compose_fuzz.cpp FILES ${compose_files} LINK skep_model ${SKEP_YAML})
# A node's answers to a manager's requests.
set(readers logs/task_line.cpp engine/events.cpp remote/node_client.cpp skep/net.cpp skep/service_stats.cpp
  handler/event.cpp status/watch.cpp)
list(TRANSFORM readers PREPEND daemon/api/)
skep_fuzzer(node node_fuzz.cpp FILES ${readers} features/history/daemon/charts.cpp tests/unit/api/api_world.cpp
  LINK skep_api skep_daemon_features skep_async skep_storage skep_docker_json skep_codec fmt::fmt)
# A driver's replies.
set(readers balancer_driver.cpp config_view.cpp content_driver.cpp network_driver.cpp
  runtime_driver.cpp client.cpp volume_driver.cpp)
list(TRANSFORM readers PREPEND daemon/drivers/)
skep_fuzzer(driver driver_fuzz.cpp FILES ${readers} daemon/agent/images/image_config.cpp LINK skep_drivers fmt::fmt)
# The answers of registries and of Docker's volume plugins.
find_package(CURL REQUIRED)
set(readers runtime-containerd/image_documents.cpp runtime-containerd/registry_client.cpp runtime-containerd/text.cpp
  volume-rexray/client.cpp volume-rexray/request.cpp)
list(TRANSFORM readers PREPEND plugins/)
skep_fuzzer(server server_fuzz.cpp FILES ${readers} LINK skep_sdk skep_model CURL::libcurl OpenSSL::Crypto protobuf)
target_include_directories(fuzz_server PRIVATE ${CMAKE_SOURCE_DIR}/plugins)

set_target_properties(fuzz_compose fuzz_driver fuzz_node fuzz_server PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
