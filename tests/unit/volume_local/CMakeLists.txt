# volume-local without the kernel: its options, and its folders under crashes.
find_package(nlohmann_json REQUIRED)
set(driver ${CMAKE_SOURCE_DIR}/plugins/volume-local)
add_executable(volume_local_test options_test.cpp folders_test.cpp sweeper_test.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/options.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/folders.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/mounts.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/sweeper.cpp)
target_include_directories(volume_local_test PRIVATE ${CMAKE_SOURCE_DIR} ${driver})
target_link_libraries(volume_local_test PRIVATE skep_os skep::sdk nlohmann_json::nlohmann_json
  skep_model skep_test_main)
skep_warnings(volume_local_test)
add_test(NAME unit.volume_local COMMAND volume_local_test)
