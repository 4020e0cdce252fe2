# The runtime driver for containerd: one .so and the logger that containerd's shims start.
#
# Only the messages of the containerd protos are generated, for protobuf's lite runtime, and the
# calls go through gRPC's generic stub: the generated service stubs would cost minutes, and lite
# messages register nothing globally, so that two copies of the driver may live in one process. The
# protos come from Debian's golang-github-containerd-containerd-dev, which `./dev` unpacks. Options
# that protoc 3.21 cannot read are stripped on the way, which does not change the wire.
# pkg_check_modules() would run pkg-config twenty times, and each run takes seconds for gRPC's dependencies.
if(NOT SKEP_GRPC)
  execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --libs grpc++ OUTPUT_VARIABLE libraries COMMAND_ERROR_IS_FATAL ANY)
  separate_arguments(libraries UNIX_COMMAND ${libraries})
  set(SKEP_GRPC ${libraries} CACHE INTERNAL "the linker's arguments for gRPC")
endif()
pkg_check_modules(SKEP_CRYPTO REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(SKEP_MOUNT REQUIRED IMPORTED_TARGET mount)
find_package(CURL 7.85 REQUIRED)  # thread-safe initialisation, curl_easy_header, CURLOPT_PROTOCOLS_STR
find_package(LibArchive REQUIRED)
find_library(SKEP_YAML yaml REQUIRED)
find_program(SKEP_PROTOC protoc REQUIRED)

set(containerd_api github.com/containerd/containerd/api)
find_path(SKEP_CONTAINERD_PROTOS ${containerd_api}/services/tasks/v1/tasks.proto
  PATHS /usr/share/gocode/src ${CMAKE_SOURCE_DIR}/out/containerd-protos/usr/share/gocode/src NO_CACHE REQUIRED)

set(proto_out ${CMAKE_CURRENT_BINARY_DIR}/proto)
set(proto_sources)
set(proto_names)
set(proto_generated)
foreach(name
    types/descriptor types/mount types/metrics types/task/task events/task
    services/containers/v1/containers services/content/v1/content services/diff/v1/diff services/events/v1/events
    services/images/v1/images services/leases/v1/leases services/snapshots/v1/snapshots
    services/tasks/v1/tasks services/version/v1/version)
  set(proto ${containerd_api}/${name}.proto)
  get_filename_component(folder ${proto_out}/${proto} DIRECTORY)
  file(MAKE_DIRECTORY ${folder})
  add_custom_command(OUTPUT ${proto_out}/${proto}
    COMMAND sed -E -f ${CMAKE_CURRENT_SOURCE_DIR}/proto/strip.sed
      ${SKEP_CONTAINERD_PROTOS}/${proto} > ${proto_out}/${proto}
    DEPENDS ${SKEP_CONTAINERD_PROTOS}/${proto} ${CMAKE_CURRENT_SOURCE_DIR}/proto/strip.sed VERBATIM)
  list(APPEND proto_sources ${proto_out}/${proto})
  list(APPEND proto_names ${proto})
  list(APPEND proto_generated ${proto_out}/${containerd_api}/${name}.pb.cc)
endforeach()
list(APPEND proto_generated ${proto_out}/cri.pb.cc ${proto_out}/shim.pb.cc ${proto_out}/transfer.pb.cc)
string(REPLACE .pb.cc .pb.h proto_headers "${proto_generated}")
add_custom_command(OUTPUT ${proto_generated} ${proto_headers}
  COMMAND ${SKEP_PROTOC} -I${proto_out} -I${CMAKE_CURRENT_SOURCE_DIR}/proto --cpp_out=${proto_out}
    ${proto_names} cri.proto shim.proto transfer.proto
  DEPENDS ${proto_sources} proto/cri.proto proto/shim.proto proto/transfer.proto VERBATIM)

add_library(skep_containerd_messages STATIC ${proto_generated} ${proto_headers})
target_include_directories(skep_containerd_messages SYSTEM PUBLIC ${proto_out})
target_compile_options(skep_containerd_messages PRIVATE -Oz -g0 -w)
target_link_libraries(skep_containerd_messages PUBLIC protobuf)
set_target_properties(skep_containerd_messages PROPERTIES CXX_VISIBILITY_PRESET hidden UNITY_BUILD ON
  UNITY_BUILD_BATCH_SIZE 0)

# schema_fields.hpp lists the fields of each create request, as the SDK's schemas have them. A
# repeated request is compared by these: the contract says to ignore any other.
set(members "#pragma once\n#include <array>\n")
function(list_members constant schema)
  file(READ ${SKEP_GENERATED}/schema/${schema} text)
  string(JSON properties GET "${text}" ${ARGN} properties)
  string(JSON count LENGTH "${properties}")
  math(EXPR last "${count} - 1")
  foreach(at RANGE ${last})
    string(JSON name MEMBER "${properties}" ${at})
    string(APPEND names "\"${name}\", ")
  endforeach()
  set(members "${members}inline constexpr std::array ${constant}{${names}};\n" PARENT_SCOPE)
endfunction()
list_members(kRecordFields runtime.json definitions CreateContainer)
list_members(kExecFields runtime-exec.json definitions ExecRequest)
file(CONFIGURE OUTPUT ${proto_out}/schema_fields.hpp CONTENT "${members}")

set(SKEP_HEADERS plugin)
skep_add_plugin(runtime-containerd
  apparmor.cpp bind_sources.cpp cdi.cpp child.cpp container_copy.cpp container_streams.cpp
  cgroup.cpp config.cpp container_create.cpp containers.cpp driver.cpp exec.cpp image_store.cpp
  images.cpp leases.cpp monitor.cpp oci_runtime.cpp oci_spec.cpp pending.cpp populate.cpp
  populate_record.cpp record.cpp registries.cpp registry_client.cpp
  registry_hosts.cpp rpc.cpp seccomp.cpp seccomp_default.cpp orphans.cpp sweep.cpp text.cpp user.cpp
  blobs.cpp image_archive.cpp image_documents.cpp transfer_pull.cpp transfers.cpp)
skep_warnings(runtime-containerd)
target_include_directories(runtime-containerd PRIVATE ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/..)
target_link_libraries(runtime-containerd PRIVATE skep_containerd_messages ${SKEP_GRPC}
  PkgConfig::SKEP_CRYPTO PkgConfig::SKEP_MOUNT CURL::libcurl LibArchive::LibArchive ${SKEP_YAML} Threads::Threads ${CMAKE_DL_LIBS})

# One instance runs for each container's lifetime, so it is a static C program of a few hundred KiB.
add_executable(skep-log skep_log/main.c skep_log/attach.c skep_log/children.c skep_log/line.c skep_log/sink.c)
skep_warnings(skep-log)
target_compile_definitions(skep-log PRIVATE _GNU_SOURCE)
target_compile_options(skep-log PRIVATE -fno-sanitize=all)  # sanitizers don't work in a static program
target_link_options(skep-log PRIVATE -static-pie -fno-sanitize=all)
find_library(SKEP_STATIC_ZLIB libz.a REQUIRED)
target_link_libraries(skep-log PRIVATE ${SKEP_STATIC_ZLIB})
set_target_properties(skep-log PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})

# It runs only for containers that log to a server. It is linked dynamically, for name lookups and
# TLS.
find_package(OpenSSL REQUIRED)
set(SKEP_HEADERS json)
add_executable(skep-log-forward log_forward/formats.cpp log_forward/link.cpp log_forward/main.cpp log_forward/tail.cpp)
skep_warnings(skep-log-forward)
target_include_directories(skep-log-forward PRIVATE ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/..)
target_link_libraries(skep-log-forward PRIVATE skep_os OpenSSL::SSL)
set_target_properties(skep-log-forward PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
add_dependencies(runtime-containerd skep-archive skep-log skep-log-forward)
