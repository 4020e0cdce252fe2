# Runs drivers in and out of process, without the daemon.
skep_test_program(plugin_host_small small_host.cpp
  LINK skep_plugin_host_lib
  DEFINE SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>")

skep_suite(plugin_host_test death_test.cpp fault_test.cpp helper_test.cpp instance_test.cpp
  output_test.cpp refusal_words_test.cpp wire_test.cpp worker_pool_test.cpp
  LINK skep_plugin_process
  DEFINE SKEP_TEST_PLUGINS="$<TARGET_FILE_DIR:fake-behaviour>"
    SKEP_TEST_PLUGIN_HOST="$<TARGET_FILE:skep-plugin-host>" SKEP_TEST_SOURCES="${CMAKE_SOURCE_DIR}"
    SKEP_TEST_SMALL_HOST="$<TARGET_FILE:plugin_host_small>"
  NEEDS skep-plugin-host plugin_host_small fake-behaviour fake-crashes fake-differs fake-undefined
    fake-new-host fake-sdk fake-throws
  TEST plugin_host)
# Short runs of the fuzzers for driver messages and files.
foreach(fuzzer note wire)
  add_executable(fuzz_smoke_${fuzzer} fuzz_smoke.cpp ${CMAKE_SOURCE_DIR}/tests/fuzz/${fuzzer}_fuzz.cpp)
  target_include_directories(fuzz_smoke_${fuzzer} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(fuzz_smoke_${fuzzer} PRIVATE skep_plugin_host_lib skep_elf_facts)
  skep_warnings(fuzz_smoke_${fuzzer})
  add_test(NAME plugin_fuzz_${fuzzer} COMMAND fuzz_smoke_${fuzzer} $<TARGET_FILE:fake-behaviour>)
endforeach()
# Address space limits don't work with sanitizers, which reserve terabytes.
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  target_compile_definitions(plugin_host_test PRIVATE SKEP_SANITIZED)
endif()
