# Precompiled headers: library headers are parsed once per kind of module instead of once per file.
#
# A module sets its kind in SKEP_HEADERS (the nearest enclosing CMakeLists.txt wins), and skep_warnings() does the rest.
# The kinds respect the layers: they contain nothing that the module may not include. Sources still include what they
# use; the g++ build has no precompiled headers and catches missing includes. Of our own headers only the store's are
# listed, for modules that nearly all include them anyway. Headers whose inclusion requires linking a library, such as
# boost/asio/ssl, are left out.
#
# A precompiled header works only for files with the same visibility, optimisation (none, speed or size) and kind of position
# independence. So plugins and tests have their own, and programs are compiled like libraries. It has no timestamp, or
# ccache would never get a hit; CMakePresets.json widens ccache's sloppiness for the same reason.
set(SKEP_HEADERS std)
set(CMAKE_CXX_COMPILE_OPTIONS_PIE -fPIC)

set(skep_std_headers algorithm array charconv chrono coroutine cstdint cstring deque exception
  functional map memory optional set sstream string string_view system_error tuple unordered_map
  utility variant vector fmt/core.h)
set(skep_store_headers ${skep_std_headers} core/store/draft.hpp core/store/store.hpp)
set(skep_system_headers ${skep_std_headers} atomic condition_variable filesystem fstream mutex
  thread)
set(skep_json_headers ${skep_system_headers} nlohmann/json.hpp)
set(skep_proto_headers ${skep_system_headers} google/protobuf/arena.h google/protobuf/descriptor.h
  google/protobuf/generated_message_reflection.h google/protobuf/message.h
  google/protobuf/reflection_ops.h google/protobuf/repeated_field.h google/protobuf/wire_format.h)
set(skep_plugin_headers ${skep_json_headers} google/protobuf/arena.h
  google/protobuf/message_lite.h google/protobuf/repeated_field.h)
set(skep_daemon_headers ${skep_json_headers} ${skep_proto_headers} boost/asio/any_io_executor.hpp
  boost/asio/as_tuple.hpp boost/asio/awaitable.hpp boost/asio/bind_cancellation_slot.hpp
  boost/asio/co_spawn.hpp boost/asio/experimental/awaitable_operators.hpp
  boost/asio/io_context.hpp boost/asio/ip/tcp.hpp boost/asio/local/stream_protocol.hpp
  boost/asio/post.hpp boost/asio/redirect_error.hpp boost/asio/steady_timer.hpp
  boost/asio/this_coro.hpp boost/asio/use_awaitable.hpp boost/asio/write.hpp ${skep_store_headers})
# The same for the code through which a leader serves its nodes. It keeps -O2.
set(skep_leader_headers ${skep_daemon_headers})
list(REMOVE_ITEM skep_leader_headers nlohmann/json.hpp)
set(skep_test_headers ${skep_daemon_headers} catch2/catch.hpp)

# Code of these kinds mostly waits for the network, the disk or containerd. It is optimised for size, which about
# halves the time to compile it. The core and the host of plugins keep -O2.
foreach(kind json plugin daemon)
  set(skep_${kind}_options -Oz)
endforeach()
set(skep_test_options -O0)

# skep_headers(target): makes a C++ target use the precompiled headers for SKEP_HEADERS.
function(skep_headers target)
  get_target_property(sources ${target} SOURCES)
  if(SKEP_HEADERS STREQUAL leader AND NOT SKEP_OPTIMIZE)
    set(SKEP_HEADERS daemon)  # they differ only in the optimiser
  endif()
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND sources MATCHES "\\.(cpp|cc)")
    target_precompile_headers(${target} REUSE_FROM skep_headers_${SKEP_HEADERS})
    target_compile_options(${target} PRIVATE ${skep_${SKEP_HEADERS}_options})
  endif()
endfunction()

# skep_for_speed(source...): these files handle each line of a log, so they keep -O2. Call it before their target is made.
function(skep_for_speed)
  if(SKEP_OPTIMIZE)
    set_source_files_properties(${ARGN} PROPERTIES SKIP_PRECOMPILE_HEADERS ON COMPILE_OPTIONS -O2)
  endif()
endfunction()

# skep_write(name text): writes a file in out/build/headers, touching it only if its text changes.
function(skep_write name text)
  set(file ${CMAKE_BINARY_DIR}/headers/${name})
  file(WRITE ${file}.new "${text}")
  file(COPY_FILE ${file}.new ${file} ONLY_IF_DIFFERENT)
endfunction()

if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  skep_write(empty.cpp "")
  # An upgraded package's headers keep their packaging date, which predates our build. Timestamps alone would trigger no
  # rebuild, and the compiler rejects a stale precompiled header. Only the libstdc++ in use counts: a later command
  # may install an older one for g++ 12.
  string(REGEX MATCH "/c\\+\\+/([0-9]+)" folder "${CMAKE_CXX_IMPLICIT_INCLUDE_DIRECTORIES}")
  execute_process(COMMAND dpkg-query -W "-f=// \${Package} \${Version}\n" libc6-dev linux-libc-dev
    libstdc++-${CMAKE_MATCH_1}-dev libboost*-dev libfmt-dev libprotobuf-dev nlohmann-json3-dev catch2
    OUTPUT_VARIABLE packages ERROR_QUIET)
  if(CMAKE_SYSROOT)
    file(MD5 ${CMAKE_SYSROOT}/../unpacked digest)  # the versions that tools/sysroot.sh has unpacked
    set(packages "// ${digest}\n")
  endif()
  skep_write(packages.hpp "${packages}")
  foreach(kind std store json proto plugin daemon leader test)
    list(REMOVE_DUPLICATES skep_${kind}_headers)
    list(TRANSFORM skep_${kind}_headers REPLACE "(.+)" "<\\1>")
    add_library(skep_headers_${kind} OBJECT EXCLUDE_FROM_ALL ${CMAKE_BINARY_DIR}/headers/empty.cpp)
    target_include_directories(skep_headers_${kind} PRIVATE ${CMAKE_SOURCE_DIR})
    target_precompile_headers(skep_headers_${kind} PRIVATE ${skep_${kind}_headers}
      ${CMAKE_BINARY_DIR}/headers/packages.hpp)
    if(skep_${kind}_headers MATCHES nlohmann)
      target_precompile_headers(skep_headers_${kind} PRIVATE cmake/common_templates.hpp)
    endif()
    # ccache doesn't notice a changed list of headers, so its digest becomes an argument that has no other effect.
    get_target_property(listed skep_headers_${kind} PRECOMPILE_HEADERS)
    string(MD5 digest "${listed}")
    target_compile_options(skep_headers_${kind} PRIVATE -frandom-seed=${digest} "SHELL:-Xclang -fno-pch-timestamp"
      ${skep_${kind}_options})
  endforeach()
  set_target_properties(skep_headers_plugin PROPERTIES CXX_VISIBILITY_PRESET hidden)
endif()
