# volume-local without the kernel: its options, and its folders under crashes.
skep_suite(volume_local_test options_test.cpp folders_test.cpp sweeper_test.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/options.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/folders.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/mounts.cpp
  ${CMAKE_SOURCE_DIR}/plugins/volume-local/sweeper.cpp
  LINK skep_os skep::sdk skep_model PkgConfig::SKEP_MOUNT
  TEST unit.volume_local)
target_include_directories(volume_local_test PRIVATE ${CMAKE_SOURCE_DIR}/plugins/volume-local)
