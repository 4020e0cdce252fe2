# The program skep-archive, which copies trees of files for skepd and for the runtime driver. It is installed beside the
# drivers, and isn't part of the contract with them.
find_package(LibArchive REQUIRED)
find_package(Threads REQUIRED)
find_library(SKEP_ZSTD zstd REQUIRED)
find_library(SKEP_XXHASH xxhash REQUIRED)
set(SKEP_HEADERS json)

add_executable(skep-archive container.cpp disk.cpp edits.cpp main.cpp read_tree.cpp sandbox.cpp spool.cpp staging.cpp tar.cpp
  uploads.cpp volume.cpp write_tree.cpp)
target_link_libraries(skep-archive PRIVATE skep_model LibArchive::LibArchive ${SKEP_ZSTD} ${SKEP_XXHASH} Threads::Threads)
target_link_options(skep-archive PRIVATE -Wl,--as-needed)
set_target_properties(skep-archive PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
skep_warnings(skep-archive)
