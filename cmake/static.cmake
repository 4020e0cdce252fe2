# Links the client statically, for Alpine and other systems without a recent glibc. It finds hosts only in /etc/hosts and DNS.
set(CMAKE_FIND_LIBRARY_SUFFIXES .a)
add_link_options(-static-pie -Wl,--gc-sections)  # the unused formats of libarchive would need libxml2
# What libarchive needs, of which CMake knows nothing.
string(APPEND CMAKE_CXX_STANDARD_LIBRARIES " -lacl -lbz2 -llz4 -llzma -lnettle -lz -lzstd")
# Debian has no static fmt.
add_library(fmt::fmt INTERFACE IMPORTED)
target_compile_definitions(fmt::fmt INTERFACE FMT_HEADER_ONLY)
