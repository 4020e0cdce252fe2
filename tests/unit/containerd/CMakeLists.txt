# The containerd driver's parts that need no containerd: unanswered calls, throwing callbacks and
# volume population. Compiled from the driver's sources, because a driver exports only one symbol.
skep_suite(containerd_test rpc_test.cpp populate_test.cpp registry_hosts_test.cpp seccomp_test.cpp
  oci_runtime_test.cpp orphans_test.cpp user_test.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/config.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/oci_runtime.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/populate.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/populate_record.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/child.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/registry_hosts.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/rpc.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/seccomp.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/seccomp_default.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/orphans.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/sweep.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/text.cpp
  ${CMAKE_SOURCE_DIR}/plugins/runtime-containerd/user.cpp
  ${CMAKE_SOURCE_DIR}/lib/archive/sandbox.cpp
  LINK skep_os skep_model skep::sdk skep_containerd_messages ${SKEP_GRPC} Threads::Threads
  DEFINE SKEP_TEST_ARCHIVE="$<TARGET_FILE:skep-archive>"
  NEEDS skep-archive)
target_include_directories(containerd_test PRIVATE ${CMAKE_SOURCE_DIR}/plugins)
if(CMAKE_CXX_FLAGS MATCHES "fsanitize=thread")
  # Debian's gRPC isn't built for ThreadSanitizer, which misses its locks and reports every
  # hand-over between threads as a race.
  add_test(NAME unit.containerd COMMAND sh -c
    "echo 'SKIP: gRPC was not built for ThreadSanitizer, so all it could report here is gRPC'; exit 77")
  set_tests_properties(unit.containerd PROPERTIES SKIP_RETURN_CODE 77)
else()
  add_test(NAME unit.containerd COMMAND containerd_test)
endif()
set_tests_properties(unit.containerd PROPERTIES LABELS unit)
