# The skep-archive program, which reads and writes the files of a volume for skepd.
find_package(LibArchive REQUIRED)
find_library(SKEP_ZSTD zstd REQUIRED)
find_library(SKEP_XXHASH xxhash REQUIRED)
set(SKEP_HEADERS std)

add_executable(skep-archive main.cpp pack.cpp staging.cpp streams.cpp unpack.cpp)
target_link_libraries(skep-archive PRIVATE skep_model LibArchive::LibArchive ${SKEP_ZSTD} ${SKEP_XXHASH})
target_link_options(skep-archive PRIVATE -Wl,--as-needed)
skep_warnings(skep-archive)
