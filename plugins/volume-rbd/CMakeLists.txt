# Ceph block devices: needs the SDK and nlohmann_json only. Ceph's programs are found at run time.
find_package(nlohmann_json REQUIRED)

set(SKEP_HEADERS plugin)
skep_add_plugin(volume-rbd ceph.cpp child.cpp disk.cpp driver.cpp fuse_mapping.cpp kernel_mapping.cpp)
target_include_directories(volume-rbd PRIVATE ${CMAKE_SOURCE_DIR})
skep_warnings(volume-rbd)
