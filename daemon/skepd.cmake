# The daemon: rooms assembled.
add_executable(skepd main.cpp)
target_compile_definitions(skepd PRIVATE SKEP_VERSION="${PROJECT_VERSION}")
target_link_libraries(skepd PRIVATE skep_membership skep_api)
skep_warnings(skepd)
find_library(SKEP_SYSTEMD systemd REQUIRED)
target_link_libraries(skepd PRIVATE ${SKEP_SYSTEMD})
# These lie beside it and are started by it.
add_dependencies(skepd skep-dns skep-plugin-host)
