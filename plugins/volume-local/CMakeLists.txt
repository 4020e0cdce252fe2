# The volumes of one node: needs the SDK, nlohmann_json and libmount.
find_package(nlohmann_json REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(SKEP_MOUNT REQUIRED IMPORTED_TARGET mount)

set(SKEP_HEADERS plugin)
skep_add_plugin(volume-local driver.cpp folders.cpp mounts.cpp options.cpp quota.cpp sweeper.cpp)
target_include_directories(volume-local PRIVATE ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(volume-local PRIVATE PkgConfig::SKEP_MOUNT)
skep_warnings(volume-local)
