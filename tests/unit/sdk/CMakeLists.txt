# Tests the SDK's C++ wrapper through its tables, and the C header through its example.
pkg_check_modules(SKEP_CJSON REQUIRED IMPORTED_TARGET libcjson)
add_library(sdk_c_header STATIC c_header.c c_header_ask.c)
target_link_libraries(sdk_c_header PUBLIC skep::sdk PkgConfig::SKEP_CJSON)
target_include_directories(sdk_c_header PUBLIC ${CMAKE_SOURCE_DIR})
set_target_properties(sdk_c_header PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
skep_suite(sdk_test c_driver_test.cpp wrapper_test.cpp volume_test.cpp lb_test.cpp network_test.cpp
  LINK skep::sdk sdk_c_header skep_model ${CMAKE_DL_LIBS}
  DEFINE SKEP_TEST_VOLUME_DIR_C="$<TARGET_FILE:volume-dir-c>"
  NEEDS volume-dir-c
  TEST unit.sdk)
