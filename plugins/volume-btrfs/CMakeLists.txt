# Local volumes with snapshots: needs the SDK, nlohmann_json and zstd. btrfs-progs are found at run time.
find_package(nlohmann_json REQUIRED)
find_library(SKEP_ZSTD zstd REQUIRED)

set(SKEP_HEADERS plugin)
skep_add_plugin(volume-btrfs commands.cpp driver.cpp file_flags.cpp pool.cpp receiver.cpp streams.cpp subvolumes.cpp)
target_include_directories(volume-btrfs PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(volume-btrfs PRIVATE ${SKEP_ZSTD})
skep_warnings(volume-btrfs)
