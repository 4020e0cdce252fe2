# The bridge to Docker volume plugins: needs the SDK, nlohmann_json and libcurl.
find_package(nlohmann_json REQUIRED)
find_package(CURL 7.84 REQUIRED)  # its initialisation is thread-safe

set(SKEP_HEADERS plugin)
skep_add_plugin(volume-rexray client.cpp driver.cpp mount_point.cpp records.cpp request.cpp)
target_include_directories(volume-rexray PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(volume-rexray PRIVATE CURL::libcurl)
skep_warnings(volume-rexray)
