# Local volumes with snapshots: needs the SDK and nlohmann_json only. btrfs-progs are found at run time.
find_package(nlohmann_json REQUIRED)

set(SKEP_HEADERS plugin)
skep_add_plugin(volume-btrfs driver.cpp pool.cpp streams.cpp subvolumes.cpp)
target_include_directories(volume-btrfs PRIVATE ${CMAKE_SOURCE_DIR})
skep_warnings(volume-btrfs)
