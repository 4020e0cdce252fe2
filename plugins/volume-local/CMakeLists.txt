# The volumes of one node: needs the SDK and nlohmann_json only.
find_package(nlohmann_json REQUIRED)

set(SKEP_HEADERS plugin)
skep_add_plugin(volume-local driver.cpp folders.cpp mounts.cpp options.cpp quota.cpp sweeper.cpp)
target_include_directories(volume-local PRIVATE ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR})
skep_warnings(volume-local)
