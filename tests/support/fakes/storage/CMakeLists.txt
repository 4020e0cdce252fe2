# An in-memory disk with realistic failures, for durability tests.
find_package(SQLite3 REQUIRED GLOBAL)
add_library(skep_faulty_disk STATIC faulty_disk.cpp faulty_vfs.cpp)
target_link_libraries(skep_faulty_disk PUBLIC skep_storage PRIVATE SQLite::SQLite3)
skep_warnings(skep_faulty_disk)
